// @ts-check
const LEFT = 90
const WIDTH = 470
const ROW = 24

/**
 * Returns an SVG chart with a bar and a min-max range for each ratio, and a reference line at 1.
 * @param {readonly { name: string, ratio: number, min: number, max: number }[]} rows
 */
export function ratioChart(rows) {
  const top = Math.max(1, ...rows.map(({ max }) => max))
  const x = (/** @type {number} */ ratio) => Math.round(LEFT + (WIDTH * ratio) / top)
  const height = ROW * (rows.length + 2)
  const bars = rows.map(({ name, ratio, min, max }, at) => {
    const y = ROW * (at + 1.5)
    return `<text x="${LEFT - 8}" y="${y + 4}" text-anchor="end">${name}</text>
<path d="M${LEFT} ${y}H${x(ratio)}" stroke="${ratio < 1 ? '#e08a4c' : '#5aa98c'}" stroke-width="16"/>
<path d="M${x(min)} ${y}H${x(max)}" stroke="#222"/>
<text x="${LEFT + WIDTH + 12}" y="${y + 4}">${ratio.toFixed(2)}x</text>`
  })
  return `<svg xmlns="http://www.w3.org/2000/svg" width="630" height="${height}" font-family="sans-serif" font-size="13">
<rect width="100%" height="100%" fill="#fff"/>
<text x="${LEFT}" y="16">Balsa's rate divided by etcd's</text>
${bars.join('\n')}
<path d="M${x(1)} ${ROW}V${height - ROW}" stroke="#222" stroke-dasharray="3"/>
<text x="${x(1)}" y="${height - 8}" text-anchor="middle">etcd</text>
</svg>
`
}
