import type { Command } from 'commander'
import type { Io } from './io.js'
import type { Choose, WithCommon } from './command-types.js'

const withEncoding = (command: Command): Command =>
  command
    .option('--hex', 'KEY and VALUE are hexadecimal, in arguments and output')
    .option('--base64', 'KEY and VALUE are base64, in arguments and output')

const withSelection = (command: Command): Command =>
  command
    .option('--prefix', 'select all keys that start with KEY')
    .option('--from', 'select all keys from KEY onwards')
    .option('--to <end>', 'select the keys from KEY up to, but not including, END')

/** Declares the commands for keys, values and leases. */
export function addData(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  addReads(program, io, choose, withCommon)
  addWrites(program, io, choose, withCommon)
  addTransactions(program, io, choose, withCommon)
  addBulk(program, io, choose, withCommon)
  addLeases(program, io, choose, withCommon)
}

function addReads(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  withCommon(withSelection(withEncoding(program.command('get'))), [
    { does: 'read the current value', line: 'balsactl get greeting' },
    { does: 'list keys and values under a prefix', line: 'balsactl get --prefix config/' },
    { does: 'count all keys', line: "balsactl get --prefix --count ''" },
    { does: 'show when a key expires', line: 'balsactl get --ttl greeting' },
    { does: 'read at an earlier revision', line: 'balsactl get --rev 42 greeting' },
    { does: "read one member's local state, without a quorum", line: 'balsactl get --stale greeting' },
    { does: 'limit how old that state may be', line: 'balsactl get --consistency stale --max-stale 200ms greeting' },
    { does: 'save a binary value', line: 'balsactl get --base64 picture | base64 -d > picture.png' },
  ])
    .description('Read a key or a range of keys. Reads are linearizable unless --stale is given.')
    .argument('<key>')
    .option('--rev <revision>', 'read at this revision')
    .option('--limit <number>', 'return at most this many keys')
    .option('--descending', 'sort keys in descending order')
    .option('--keys-only', 'omit the values')
    .option('--count', 'print only the number of keys')
    .option('--ttl', 'print the time until KEY expires')
    .option('--consistency <mode>', 'linearizable (default), lease (needs balsad --lease-reads) or stale')
    .option('--stale', "read the member's local state, which may be out of date")
    .option('--max-stale <duration>', 'fail if the state may be older than this, such as 200ms')
    .action(choose('get', async (flags, [key = '']) => (await import('./commands/get.js')).get(key, flags, io)))
  withCommon(withSelection(withEncoding(program.command('watch'))), [
    { does: 'follow a prefix until Ctrl-C', line: 'balsactl watch --prefix config/' },
    { does: 'replay all changes from revision 42', line: "balsactl watch --prefix --rev 42 ''" },
    { does: 'run a command for each change', line: 'balsactl watch config -- systemctl reload my-service' },
    { does: 'wait for one change', line: 'balsactl watch --limit 1 -o json config' },
  ])
    .description('Stream changes to keys. Each line shows revision, event type, key and value.')
    .argument('<key>')
    .argument(
      '[command...]',
      'after --; runs for each change, with the new value on standard input and BALSA_WATCH_TYPE, _KEY, _VALUE and _REVISION set',
    )
    .option('--rev <revision>', 'start at this revision (default: now)')
    .option('--prev', 'also print the previous value')
    .option('--only <type>', 'puts or deletes')
    .option('--limit <number>', 'exit after this many changes')
    .action(choose('watch', async (flags, [key = '', ...command]) => (await import('./commands/watch.js')).watch(key, command, flags, io)))
}

function addWrites(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  withCommon(withEncoding(program.command('put')), [
    { does: 'store a value', line: 'balsactl put greeting hello' },
    { does: 'read the value from a file', line: 'balsactl put config - < config.json' },
    { does: 'create the key only if it does not exist', line: 'balsactl put --if-absent lock me' },
    { does: 'compare-and-swap', line: 'balsactl put --if-revision 42 counter 7' },
    { does: 'a key that expires', line: 'balsactl put --ttl 30s present/me here' },
  ])
    .description('Store a value. The write is applied exactly once, even if it is retried.')
    .argument('<key>')
    .argument('<value>', 'the value, or - for standard input')
    .option('--if-absent', 'write only when the key does not exist')
    .option('--if-revision <revision>', 'write only if the key was last modified at this revision')
    .option('--ttl <duration>', 'delete the key after this time, such as 30s or 7d')
    .option('--lease <lease>', 'attach the key to this lease')
    .option('--keep-lease', "keep the key's current lease; the key must exist")
    .option('--prev', 'also print the previous key and value')
    .action(choose('put', async (flags, [key = '', value = '']) => (await import('./commands/write.js')).put(key, value, flags, io)))
  withCommon(withEncoding(program.command('append')), [{ does: 'add to the end of a value', line: "balsactl append log 'one more line'" }])
    .description('Append to a value. Creates the key if it does not exist.')
    .argument('<key>')
    .argument('<value>', 'the text to append, or - for standard input')
    .action(choose('append', async (flags, [key = '', value = '']) => (await import('./commands/write.js')).append(key, value, flags, io)))
  withCommon(withSelection(withEncoding(program.command('del'))), [
    { does: 'delete a key; prints how many were deleted', line: 'balsactl del greeting' },
    { does: 'delete all keys under a prefix, and show them', line: 'balsactl del --prefix --prev config/old/' },
    { does: 'delete millions of keys without blocking other writes', line: 'balsactl del --prefix --in-pieces sessions/' },
  ])
    .description('Delete a key or a range of keys.')
    .argument('<key>')
    .option('--prev', 'also print the deleted keys and values')
    .option('--in-pieces', 'delete in batches instead of atomically; needed for very large ranges')
    .action(choose('del', async (flags, [key = '']) => (await import('./commands/write.js')).del(key, flags, io)))
}

function addTransactions(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  withCommon(program.command('txn'), [
    { does: 'from a file', line: 'balsactl txn transaction.txt' },
    {
      does: 'move a key, if it has not changed',
      line: "printf 'if\\nmodified a = 42\\nthen\\nput b hello\\ndel a\\nelse\\nget a\\n' | balsactl txn",
    },
  ])
    .description('Run a transaction. Exit code 3 means that a condition failed and the else branch ran.')
    .argument('[file]', 'if/then/else text or JSON (default: standard input)')
    .action(choose('txn', async (flags, [file = '-']) => (await import('./commands/txn.js')).txn(file, flags, io)))
  withCommon(program.command('compact'), [{ does: 'discard the history before revision 42', line: 'balsactl compact 42' }])
    .description('Discard old revisions. Reads and watches below this revision then fail with COMPACTED.')
    .argument('<revision>')
    .action(choose('compact', async (flags, [revision = '']) => (await import('./commands/compact.js')).compact(revision, flags, io)))
}

function addBulk(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  withCommon(withSelection(withEncoding(program.command('export'))), [
    { does: 'all keys', line: 'balsactl export > keys.jsonl' },
    { does: 'copy a prefix to another cluster', line: 'balsactl export --prefix app/ | balsactl import --endpoints other:2379' },
  ])
    .description('Write keys and values as JSON Lines. All keys are read at one revision.')
    .argument('[key]', 'with --prefix, --from or --to (default: all keys)')
    .action(choose('export', async (flags, [key]) => (await import('./commands/export.js')).exportKeys(key, flags, io)))
  withCommon(program.command('import'), [{ does: 'load an export', line: 'balsactl import keys.jsonl' }])
    .description('Load keys and values from JSON Lines. Existing keys are overwritten.')
    .argument('[file]', 'one {"key":...,"value":...} object per line (default: standard input)')
    .action(choose('import', async (flags, [file = '-']) => (await import('./commands/import.js')).importKeys(file, flags, io)))
}

function addLeases(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  const lease = program.command('lease').description('Manage leases. Keys attached to a lease are deleted when it ends.')
  const commands = () => import('./commands/lease.js')
  withCommon(lease.command('grant'), [{ does: 'create a lease and print its ID', line: 'balsactl lease grant 30s' }])
    .description('Create a lease. It expires after its TTL unless it is renewed.')
    .argument('<ttl>', 'time to live, such as 30s, 5m or 24h; at least 1s')
    .action(choose('lease grant', async (flags, [ttl = '']) => (await commands()).grant(ttl, flags, io)))
  withCommon(lease.command('revoke'), [{ does: 'revoke a lease', line: 'balsactl lease revoke 0000000000000017' }])
    .description('Revoke a lease and delete its keys.')
    .argument('<lease>')
    .action(choose('lease revoke', async (flags, [id = '']) => (await commands()).revoke(id, flags, io)))
  withCommon(lease.command('keep-alive'), [{ does: 'renew until Ctrl-C', line: 'balsactl lease keep-alive 0000000000000017' }])
    .description('Keep renewing a lease. Stops when interrupted or when the lease is gone.')
    .argument('<lease>')
    .option('--once', 'renew once and exit')
    .action(choose('lease keep-alive', async (flags, [id = '']) => (await commands()).keepAlive(id, flags, io)))
  withCommon(lease.command('list'), [{ does: "show each lease's remaining time", line: 'balsactl lease list' }])
    .description('List all leases.')
    .action(choose('lease list', async (flags) => (await commands()).list(flags, io)))
  withCommon(lease.command('info'), [{ does: 'inspect a lease', line: 'balsactl lease info 0000000000000017' }])
    .description('Show a lease and its keys.')
    .argument('<lease>')
    .action(choose('lease info', async (flags, [id = '']) => (await commands()).info(id, flags, io)))
}
