#!/usr/bin/env bash
# Tests exactly-once processing under faults, with the harness of ../shared/exactlyonce. Workers copy records with
# transactions through kcoord in front of a real Kafka, while requests arrive late, connections break and processes are
# killed.
#
#   scripts/exactlyonce.sh sidecar PROBE...     plays scripted sequences; the harness's README lists them
#   scripts/exactlyonce.sh gateway PROBE...     the same with kcoord as the gateway of three brokers
#   scripts/exactlyonce.sh sidecar|gateway -seconds 60 -faults cut,kcoord-kill     random faults
#
# With QUORUM=1, random faults hit a quorum of three kcoords in front of three brokers, and the leader is killed every
# few seconds (test/quorumsoak). kcoord-kill then kills all nodes at once, and kcoord-stop has no effect.
#
# Needs Java 17 and Maven. If ../shared is elsewhere, set SHARED to its path.
set -euo pipefail
cd "$(dirname "$0")/.."
shared=${SHARED:-../shared}
. scripts/skip.sh
needs java mvn "$shared/exactlyonce/run.sh"
mode=$1
shift

tmp=$(mktemp -d "${TMPDIR:-/tmp}/kcoord-exactlyonce-XXXXXX")
set -m # a process group for each run, so that none outlives this script
running=''
cleanup() {
  local status=$?
  [ -z "$running" ] || kill -9 -- "-$running" 2>/dev/null || true
  [ "$status" != 0 ] || rm -rf "$tmp" # after a failure, the harness names the folder with its logs
}
trap cleanup EXIT
trap 'exit 130' INT TERM

cp -R "$shared/exactlyonce" "$tmp/harness" # ../shared may be read-only
chmod -R u+w "$tmp/harness"
mkdir "$tmp/runs"
go build -o "$tmp/kcoord" ./cmd/kcoord
export KCOORD=$tmp/kcoord
if [ -n "${QUORUM:-}" ]; then
  go build -o "$tmp/quorumsoak" ./test/quorumsoak
  export SOAK_KCOORD=$tmp/kcoord KCOORD=$tmp/quorumsoak
fi

# check_quorum fails if a node exited by itself, or if no leader was killed.
check_quorum() {
  printf 'leaders killed: '
  cat "$tmp"/runs/*/kcoord.log | grep -c 'killed the leader' && ! grep FAILED "$tmp"/runs/*/kcoord.log
}

# harness FLAGS... runs the harness once, and shows its log if there was a failure. After a probe, the harness always
# exits with 0, so this function searches the output for the result.
harness() {
  [ "$mode" != gateway ] || set -- -brokers 3 "$@"
  [ -z "${QUORUM:-}" ] || set -- -brokers 3 -keep "$@"
  TMPDIR=$tmp/runs "$tmp/harness/run.sh" -mode "$mode" "$@" >"$tmp/out" 2>&1 &
  running=$!
  local ok=yes
  wait "$running" || ok=''
  running=''
  [ -z "${QUORUM:-}" ] || check_quorum || ok=''
  if [ -z "$ok" ] || ! grep -qE 'PROBE .* OK|RESULT OK' "$tmp/out"; then
    tail -n 60 "$tmp/out"
    return 1
  fi
  grep -E 'PROBE|RESULT|fed' "$tmp/out"
}

if [ "${1#-}" != "$1" ]; then
  harness "$@"
  exit
fi
failed=0
for probe; do
  if [ "$probe" = late-produce-rdkafka ] && [ ! -d "$tmp/python" ]; then
    if ! python3 -m pip -q --disable-pip-version-check install --target "$tmp/python" confluent-kafka==2.16.1 >"$tmp/pip.log" 2>&1; then
      skip 'pip cannot install confluent-kafka'
      continue
    fi
    export PYTHONPATH=$tmp/python
  fi
  harness -probe "$probe" || failed=$((failed + 1))
done
echo "exactlyonce: $mode: $(($# - failed)) passed, $failed failed"
[ "$failed" = 0 ]
