#!/bin/sh
# Writes etcd.db.gz (a snapshot) and etcd.json.gz (what etcd returned at each retained revision). Made with etcd 3.5.30 on PATH.
set -eu
out=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
cd "$work"
export ETCDCTL_ENDPOINTS=unix://client:1
etcd --listen-client-urls unix://client:1 --advertise-client-urls unix://client:1 --listen-peer-urls unix://peer:1 \
  --initial-advertise-peer-urls unix://peer:1 --initial-cluster default=unix://peer:1 --bcrypt-cost 4 2>/dev/null &
trap 'kill $!; wait; rm -r "$work"' EXIT
{
  etcdctl --command-timeout 30s put app/a 1
  etcdctl put app/a 2
  etcdctl put gone early
  etcdctl del gone
  { echo; seq -f 'put many/%03g a-value-long-enough-to-need-branch-pages' 120; echo; echo; } | etcdctl txn
  etcdctl compact --physical 6
  etcdctl put app/a 3
  etcdctl put large "$(printf '%020000d' 7)"
  etcdctl del --prefix many/00
  etcdctl put many/001 again
  etcdctl put app/leased x --lease "$(etcdctl lease grant 600 | cut -d' ' -f2)"
  etcdctl del many/120
} >/dev/null
for revision in 6 7 8 9 10 11 12; do etcdctl get --prefix '' --rev $revision -w json; done | gzip -n >"$out/etcd.json.gz"
etcdctl user add root:root-password
etcdctl user grant-role root root
etcdctl user add app:pässword
etcdctl user add certified --no-password
etcdctl role add app
etcdctl role grant-permission app readwrite --prefix app/
etcdctl role grant-permission app read large
etcdctl user grant-role app app
etcdctl auth enable
etcdctl --user root:root-password snapshot save etcd.db
gzip -n <etcd.db >"$out/etcd.db.gz"
