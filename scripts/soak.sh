#!/usr/bin/env bash
# Tests kcoord for DURATION, by default 10m, with 10,000 connections, 1,000 groups and 100,000 offsets. In every third
# phase, other clients misbehave in every known way. kcoord must not leak resources, and the good clients must not
# notice (test/soak).
#
#   scripts/soak.sh [DURATION [FLAGS OF soak]]
#   scripts/soak.sh quorum [DURATION [FLAGS]]     tests a quorum under faults instead; see quorum-soak.sh
#
# The test takes some minutes longer than DURATION. It compares latencies, so nothing else may run on the machine's two
# cores.
set -euo pipefail
cd "$(dirname "$0")/.."
[ "${1:-}" != quorum ] || exec scripts/quorum-soak.sh "${@:2}"
duration=${1:-10m}
[ $# -eq 0 ] || shift
files=$(ulimit -Hn)
[ "$files" = unlimited ] || [ "$files" -ge 13000 ] || { echo "soak: this test needs 13000 open files, but the limit is $files"; exit 1; }
ulimit -n "$files"
tmp=$(mktemp -d "${TMPDIR:-/tmp}/kcoord-soak-bin-XXXXXX")
trap 'rm -rf "$tmp"' EXIT
go build -o "$tmp/kcoord" ./cmd/kcoord
go build -o "$tmp/soak" ./test/soak
"$tmp/soak" -kcoord "$tmp/kcoord" -duration "$duration" "$@"
