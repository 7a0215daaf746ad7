#!/usr/bin/env bash
# Runs each fuzz target for FUZZTIME, which is 60s by default. Two targets run at the same time. FUZZ is a regular
# expression that selects targets by "PACKAGE TARGET". By default all targets run.
set -uo pipefail
cd "$(dirname "$0")/.."
time=${FUZZTIME:-60s}
out=$(mktemp -d "${TMPDIR:-/tmp}/kcoord-fuzz-XXXXXX")
trap 'rm -rf "$out"' EXIT

# Find the targets in the source. Building all test binaries to list them would take longer than the fuzzing.
grep -rnoE --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | sed -E 's#^\./(.*)/[^/]*:[0-9]+:func (Fuzz.*)#./\1 \2#' |
  grep -E "${FUZZ:-.}" | sort >"$out/targets"
echo "fuzz: $(wc -l <"$out/targets") targets, $time each"

# ended_on_time LOG: succeeds if the only failure in LOG is the end of -fuzztime. Go's fuzzer sometimes reports its own
# deadline as an error, because it races with the cancellation of its workers. A real finding names a failing input.
ended_on_time() {
  [ "$(sed -n '/^--- FAIL/,/^FAIL$/{//!p}' "$1")" = '    context deadline exceeded' ]
}

# one PACKAGE TARGET FOLDER TIME fuzzes a target. The fuzzer first replays its known inputs, and also passes if that takes
# all its time. Then it gets more.
one() {
  log=$3/$(echo "$1.$2" | tr '/' '_').log
  for time in "$4" 20s 2m; do
    go test -vet=off "$1" -run '^$' -fuzz "^$2\$" -fuzztime "$time" -fuzzminimizetime 1s -parallel 1 >"$log" 2>&1 ||
      ended_on_time "$log" || break
    known=$(sed -n 's#.*baseline coverage: [0-9]*/\([0-9]*\) .*#\1#p' "$log" | tail -1)
    execs=$(sed -n 's/.*execs: \([0-9]*\).*/\1/p' "$log" | tail -1) # they include the known inputs
    ((execs <= known)) || { echo "ok    $1 $2 ($((execs - known)) new inputs in $time)"; return; }
  done
  echo "FAIL  $1 $2"
  tail -40 "$log"
  touch "$3/failed"
}
export -f one ended_on_time
set -m # start a separate process group, so that no process survives this script
xargs -a "$out/targets" -n 2 -P 2 bash -c 'one "$0" "$1" '"'$out' '$time'" &
trap 'kill -- -$!; exit 130' INT TERM
wait $!
[ ! -e "$out/failed" ]
