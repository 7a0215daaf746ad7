# Sourced by .ci/run and .ci/full.
began=$SECONDS
failures=()

# step NAME COMMAND... runs a command and remembers whether it failed.
step() {
  local name=$1 at=$SECONDS
  shift
  printf '\n== %s\n' "$name"
  if "$@" </dev/null; then
    echo "== $name: ok ($((SECONDS - at)) s)"
  else
    echo "== $name: FAILED ($((SECONDS - at)) s)"
    failures+=("$name")
  fi
}

# begin COMMAND... starts a command in the background. `step NAME collect` waits for it and shows its output.
begin() {
  background_log=$(mktemp)
  "$@" >"$background_log" 2>&1 </dev/null &
  background=$!
}

collect() {
  local status=0
  wait "$background" || status=$?
  cat "$background_log"
  rm "$background_log"
  return $status
}

# finish reports the failed steps, and exits.
finish() {
  printf '\n'
  if [ ${#failures[@]} -gt 0 ]; then
    printf -v failed ', %s' "${failures[@]}"
    echo "ci: FAILED after $((SECONDS - began)) s: ${failed:2}"
    exit 1
  fi
  echo "ci: all passed in $((SECONDS - began)) s"
  exit 0
}
