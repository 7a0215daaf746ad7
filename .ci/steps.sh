# Runs the steps of .ci/run, .ci/release and .ci/full. A script first lists its steps, and then calls run_steps.
# STEPS is a regular expression that selects steps by name.
[ $# = 0 ] || { echo "ci: $0 does not take the argument $1: CONTRIBUTING.md lists its variables" >&2; exit 2; }
[[ ${RAPID_SEED:-0} =~ ^(0|[1-9][0-9]*)$ ]] || { echo "ci: RAPID_SEED is $RAPID_SEED: use a whole number" >&2; exit 2; }
began=$SECONDS
tmp=$(mktemp -d)
trap 'rm -r "$tmp"' EXIT
trap 'trap - TERM; kill 0' INT # background steps ignore Ctrl-C
lanes=3                        # more than the cores, because most suites also wait for timers
skipped_status=77              # a step's command returns it if the step cannot run on this machine

# A step's number is its index in these arrays. Step N writes $tmp/N.log and $tmp/N.result.
names=() step_commands=() runs_alone=()
selected=() # the numbers of the steps that STEPS selects, in the order in which they run
started=()

# step NAME COMMAND... adds a step that runs alone.
step() { add_step true "$@"; }

# parallel_step NAME COMMAND... adds a step that starts as soon as fewer than $lanes steps run.
parallel_step() { add_step false "$@"; }

add_step() {
  if [[ $2 =~ ${STEPS:-.} ]]; then selected+=("${#names[@]}"); fi
  runs_alone+=("$1")
  names+=("$2")
  step_commands+=("$(printf '%q ' "${@:3}")")
}

# resume.sh replaces these two functions.
may_start() { true; }  # may_start NAME
after_step() { true; } # after_step NAME RESULT SECONDS

# run_steps runs the selected steps, prints their results, and exits.
run_steps() {
  local i
  expect_selection
  for i in "${selected[@]}"; do
    may_start "${names[i]}" || continue
    await_lane "$i"
    may_start "${names[i]}" || continue # the wait has taken time
    started+=("$i")
    start_step "$i"
  done
  wait
  finish
}

expect_selection() {
  [ ${#selected[@]} = 0 ] || return 0
  printf '%s\n' 'ci: FAILED: STEPS must match one of these names:' "${names[@]}"
  exit 1
}

await_lane() {
  if ${runs_alone[$1]}; then
    wait
  else
    while [ "$(jobs -pr | wc -l)" -ge "$lanes" ]; do sleep 1; done
  fi
}

# start_step N returns at the end of a step that runs alone. A parallel step prints its output at its end.
start_step() {
  if ${runs_alone[$1]}; then
    printf '\n== %s\n' "${names[$1]}"
    run_step "$1" | tee "$tmp/$1.log"
    return
  fi
  echo "ci: starting ${names[$1]}"
  {
    run_step "$1" >"$tmp/$1.log"
    printf '\n== %s\n%s\n' "${names[$1]}" "$(<"$tmp/$1.log")"
  } &
}

run_step() {
  local at=$SECONDS result
  trap 'exit 130' INT # an interrupted step has no result
  (eval "${step_commands[$1]}") </dev/null 2>&1
  case $? in
  0) result=ok ;;
  "$skipped_status") result=skipped ;;
  *) result=FAILED ;;
  esac
  echo "$result $((SECONDS - at))" >"$tmp/$1.result"
  after_step "${names[$1]}" $result $((SECONDS - at))
  echo "== ${names[$1]}: $result ($((SECONDS - at)) s)"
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
  printf '\n%-48s %-8s %7s\n' STEP RESULT SECONDS
  for i in "${started[@]}"; do
    read -r result seconds <"$tmp/$i.result" || { result=FAILED seconds='?'; }
    printf '%-48s %-8s %7s\n' "${names[i]}" "$result" "$seconds"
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
    exit 1
  elif [ $passed -lt ${#names[@]} ]; then
    echo "ci: $passed steps passed in $((SECONDS - began)) s, but $((${#names[@]} - passed)) did not run"
  else
    echo "ci: all passed in $((SECONDS - began)) s"
  fi
  exit 0
}
