# Sourced by .ci/run and .ci/full. STEPS is a regular expression that selects steps by name.
[ $# = 0 ] || { echo "ci: $0 takes no arguments: CONTRIBUTING.md lists its variables" >&2; exit 2; }
[[ ${RAPID_SEED:-0} =~ ^(0|[1-9][0-9]*)$ ]] || { echo "ci: RAPID_SEED is $RAPID_SEED: use a whole number" >&2; exit 2; }
began=$SECONDS
tools=${CI_TOOLS:-${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/kcoord-tools}
tmp=$(mktemp -d)
trap 'rm -r "$tmp"' EXIT
trap 'trap - TERM; kill 0' INT # background steps ignore Ctrl-C
names=()                       # of the selected steps; step N writes $tmp/N.log and $tmp/N.result
unselected=()
lanes=3 # more than the cores, because most suites also wait for timers

# step NAME COMMAND... waits for all earlier steps, and runs a command. The status 77 means that it was skipped.
step() {
  select_step "$1" || return 0
  wait
  printf '\n== %s\n' "$1"
  run_step "$@" | tee "$files.log"
}

# parallel_step is like step, but starts as soon as fewer than $lanes steps run. It prints the output at its end.
parallel_step() {
  select_step "$1" || return 0
  while [ "$(jobs -pr | wc -l)" -ge "$lanes" ]; do sleep 1; done
  echo "ci: starting $1"
  {
    run_step "$@" >"$files.log"
    printf '\n== %s\n%s\n' "$1" "$(<"$files.log")"
  } &
}

select_step() {
  [[ $1 =~ ${STEPS:-.} ]] || { unselected+=("$1"); return 1; }
  files=$tmp/${#names[@]}
  names+=("$1")
}

run_step() {
  local name=$1 at=$SECONDS result
  shift
  ("$@") </dev/null 2>&1
  case $? in
  0) result=ok ;;
  77) result=skipped ;;
  *) result=FAILED ;;
  esac
  echo "$result $((SECONDS - at))" >"$files.result"
  echo "== $name: $result ($((SECONDS - at)) s)"
}

# needs PROGRAM... skips a step if a program is missing, or fails it in CI.
needs() { hash "$@" || { [ "${CI:-}" = true ] && return 1 || return 77; }; }

# tests_tagged TAG PACKAGE prints a pattern for the tests that exist only with a build tag.
tests_tagged() {
  echo "^($(grep -lE "^//go:build (.* )?$1( |$)" "$2"/*_test.go | xargs sed -n 's/^func \(Test[^(]*\)(.*/\1/p' | paste -sd '|' -))\$"
}

# apt_install PROGRAM PACKAGE installs a missing program in CI.
apt_install() {
  [ "${CI:-}" != true ] || hash "$1" 2>/dev/null || flock "$tmp/apt" sh -c "apt-get -qq update && apt-get -qq install -y $2"
}

# conda_install NAME PACKAGE... installs packages from conda-forge into a folder of their own in CI, and adds that folder
# to PATH. To install other versions, change NAME.
conda_install() {
  local prefix=$tools/$1
  shift
  [ "${CI:-}" = true ] || return 0
  [ -e "$prefix/installed" ] || { micromamba create -q -y -p "$prefix" -c conda-forge "$@" && touch "$prefix/installed"; }
  PATH=$prefix/bin:$PATH
}

# apt_unpack PROGRAM PACKAGE is like apt_install for a package that would start a service. It only unpacks the package,
# and adds its programs to PATH. If the program lacks a library, it installs the package's dependencies.
apt_unpack() {
  local prefix=$tools/$2
  if [ "${CI:-}" != true ] || hash "$1" 2>/dev/null; then return 0; fi
  PATH=$prefix/usr/bin:$prefix/usr/sbin:$PATH
  hash "$1" 2>/dev/null || (mkdir -p "$prefix" && cd "$tmp" && flock apt apt-get -qq update && apt-get -qq download "$2" &&
    dpkg -f "$2"_*.deb Depends >"$prefix/depends" && dpkg -x "$2"_*.deb "$prefix")
  [[ $(ldd "$(command -v "$1")" 2>&1) != *'not found'* ]] ||
    flock "$tmp/apt" sh -c "apt-get -qq update && apt-get -qq satisfy -y '$(<"$prefix/depends")'"
}

# with_kafka ARGS... runs go_test on packages that start Kafka and its clients. Without their programs the step is
# skipped, or fails in CI.
with_kafka() {
  apt_install strace strace
  needs java mvn python3 npm strace && go_test "$@"
}

# with_helm ARGS... is like with_kafka, for the tests of the Helm chart. Its pods need root.
with_helm() (
  conda_install kubernetes-1.34 kubernetes-helm=4.2.0 kubernetes-server=1.34.3 etcd=3.4.16
  apt_install ip iproute2
  { hash helm kube-apiserver etcd ip unshare && [ $EUID = 0 ]; } || { [ "${CI:-}" = true ] && return 1 || return 77; }
  go_test "$@"
)

# go_test ARGS... runs go test, and hides the output of tests that pass. It shows their retries. A skipped test is a
# failure, and so is a flag -run that selects nothing. go vet has its own step. No result comes from Go's cache, which
# does not notice changes in the programs that a test builds.
go_test() {
  local selects=0
  [[ " $* " != *' -run '* ]] || selects=1
  go test -v -vet=off -count 1 "$@" 2>&1 | awk -v selects=$selects '
    function release(i) { for (i = 0; i < n; i++) if (!(owner[i] in passed)) print held[i]; forget() }
    function forget() { n = 0; test = ""; split("", passed); fflush() }
    BEGIN { forget() }
    /RETRY:/ || isRetry && /^        / { print; isRetry = 1; next }
    { isRetry = 0 }
    /^=== (RUN|PAUSE|CONT|NAME)/ { test = $3; next }
    /^ *--- PASS/ { passed[$3]; test = ""; next }
    /^ *--- SKIP/ { print; hasSkipped = 1; next }
    /^ok  .*no tests to run/ && selects { hasSkipped = 1 }
    /^\? / { next }
    /^ok  \t/ { print; forget(); next }
    /^( *--- FAIL|FAIL|panic|WARNING: DATA RACE)/ { test = "" }
    { owner[n] = test; held[n++] = $0 }
    /^FAIL\t/ { release() }
    END { release(); exit hasSkipped }'
}

# without_server_logs drops the logs that a failed test prints at its end, because they would hide its reason.
without_server_logs() {
  awk '
    /^ +[^ ]+\.go:[0-9]+: the log of / { isLog = 1; next }
    isLog && /^        / { next }
    { isLog = 0 }
    !/^ok  |^ *\{"level"/'
}

# finish prints the results, and exits. It repeats the last lines of each failed step, because some CI systems keep only
# the end of the output.
finish() {
  local i result seconds passed=0 failed=() list=
  wait
  printf '\n%-40s %-8s %7s\n' STEP RESULT SECONDS
  for i in "${!names[@]}"; do
    read -r result seconds <"$tmp/$i.result" || { result=FAILED seconds='?'; }
    printf '%-40s %-8s %7s\n' "${names[i]}" "$result" "$seconds"
    case $result in
    ok) passed=$((passed + 1)) ;;
    FAILED) failed+=("$i") ;;
    esac
  done
  printf '\n'
  if [ ${#failed[@]} -gt 0 ]; then
    for i in "${failed[@]}"; do
      without_server_logs <"$tmp/$i.log" | tail -n 40
      list+="; ${names[i]}"
    done
    echo "ci: FAILED after $((SECONDS - began)) s: ${list:2}"
    exit 1
  elif [ $passed = 0 ]; then
    echo 'ci: FAILED: no step has run'
    [ ${#names[@]} -gt 0 ] || printf '%s\n' 'STEPS must match one of these names:' "${unselected[@]}"
    exit 1
  elif [ $passed -lt $((${#names[@]} + ${#unselected[@]})) ]; then
    echo "ci: $passed steps passed in $((SECONDS - began)) s, but $((${#names[@]} + ${#unselected[@]} - passed)) did not run"
  else
    echo "ci: all passed in $((SECONDS - began)) s"
  fi
  exit 0
}
