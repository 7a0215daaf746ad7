#!/usr/bin/env bash
# Repeats tests with 1, 2 and 4 threads, to find those that fail only sometimes.
#
#   scripts/stress.sh SECONDS PACKAGE...   spends about SECONDS on the repetitions of each package
#   RACE=1 scripts/stress.sh 30 ./api/...  adds -race -short; the race detector also randomizes the scheduler
#   RUN=TestDial scripts/stress.sh ...     chooses tests, as go test -run does; SKIP works like -skip
#
# A first run measures the tests. Then all get the same share of the time. A slower test is not repeated.
set -uo pipefail
cd "$(dirname "$0")/.."
[ $# -ge 2 ] || { echo "usage: scripts/stress.sh SECONDS PACKAGE..." >&2; exit 2; }
seconds=$1
shift
folders=$(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}' "$@") || exit 1
work=$(mktemp -d)
failures=0

# run FOLDER FLAG... runs the test binary, and keeps its output if it fails.
run() {
  (cd "$1" && nice "$work/test" ${RACE:+-test.short} -test.timeout "$((2 * seconds + 180))s" "${@:2}") \
    >"$work/out" 2>&1 </dev/null && return
  cp "$work/out" "$work/failure-$((++failures)).log"
  echo "FAILED: ${*:2}: see $work/failure-$failures.log"
}

# plan reads the output of -test.v, and prints each test with the count that fills its share.
plan() {
  awk -v seconds="$seconds" '/^--- PASS: Test/ { name = $3; took[name] = substr($4, 2) + 0.004; n++; subtests = 0 }
    # The time of a test does not include its parallel subtests.
    /^    --- PASS/ && (subtests += substr($4, 2)) > took[name] { took[name] = subtests }
    END { for (name in took) print name, int(seconds / n / took[name] / 3 + 0.5) }' | sort
}

export GORACE=atexit_sleep_ms=0
for folder in $folders; do
  go test ${RACE:+-race} -vet=off -c -o "$work/test" "$folder" || exit 1
  run "$folder" -test.v -test.run "${RUN:-^Test}" -test.skip "${SKIP:-}"
  plan <"$work/out" >"$work/plan"
  runs=0 slow=
  while read -r name count; do
    [ "$count" -gt 0 ] || { slow+=" $name"; continue; }
    run "$folder" -test.run "^$name\$" -test.count "$count" -test.cpu 1,2,4 -test.failfast
    runs=$((runs + 3 * count))
  done <"$work/plan"
  echo "${folder#"$PWD"/}: $runs runs${slow:+; too slow to repeat:$slow}"
done
rm -f "$work"/{test,out,plan}
[ "$failures" = 0 ] && rmdir "$work"
