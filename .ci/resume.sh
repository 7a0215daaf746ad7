# Lets .ci/full continue where earlier runs have stopped, also on another machine.
#
# Each step appends a line to the file of results: the date, the commit, the result, the seconds and the name. The lines
# give the order of the runs, because the clocks of machines differ. A step is pending unless its latest result is a pass,
# on a commit of this branch since the latest release.
[[ ${MINUTES:-1} =~ ^[1-9][0-9]*$ ]] || { echo "ci: MINUTES is $MINUTES: use a whole number above 0" >&2; exit 2; }

# These tables have an entry for each step that has a line, by its name.
declare -A latest_line latest_date latest_commit latest_result
declare -A duration # in seconds
declare -A verdict  # the latest result on a commit that counts: ok or FAILED

read_results() {
  local date commit result seconds name line=0 release commits
  release=$(latest_release) || exit
  commits=$(git rev-list "$release..HEAD")
  [ -e $results ] || return 0
  while IFS=$'\t' read -r date commit result seconds name; do
    line=$((line + 1))
    [ -n "$date" ] || continue
    [[ $seconds =~ ^(0|[1-9][0-9]*)$ && -n $name ]] || { echo "ci: line $line of $results is damaged: delete that line" >&2; exit 2; }
    latest_line[$name]=$line latest_date[$name]=$date latest_commit[$name]=$commit latest_result[$name]=$result
    if [ "$result" = ok ] || ((seconds >= ${duration[$name]:-0})); then # a step that fails can end early
      duration[$name]=$seconds
    fi
    if [[ $result != skipped && $commits == *"$commit"* ]]; then
      verdict[$name]=$result
    fi
  done < <(tr -d '\r' <$results && echo)
}

# is_pending NAME
is_pending() { [ "${verdict[$1]:-}" != ok ]; }

# order_by_wait puts the pending steps first. Then older attempts come before newer ones, so a step that keeps failing
# does not hold up the steps that have never run.
order_by_wait() {
  local i rank
  mapfile -t selected < <(
    for i in "${selected[@]}"; do
      if is_pending "${names[i]}"; then rank=1; else rank=2; fi
      echo "$i $rank ${latest_line[${names[i]}]:-0}"
    done | sort -s -n -k 2,2 -k 3,3 | cut -d ' ' -f 1
  )
}

# may_start NAME reports whether the step's previous duration fits into the remaining time. No step is cut short, so a
# step that has never run can end late.
may_start() {
  [ -z "${MINUTES:-}" ] || ((SECONDS - began + ${duration[$1]:-0} < MINUTES * 60))
}

after_step() {
  local commit=$first_commit
  [ "$(tested_commit)" = "$first_commit" ] || commit=${first_commit%+modified}+modified
  printf '%s\t%s\t%s\t%s\t%s\n' "$(date -u +%FT%TZ)" "$commit" "$2" "$3" "$1" >>$results
}

# resume_steps runs the selected steps, and exits.
resume_steps() {
  local i
  read_results
  first_commit=$(tested_commit)
  [[ $first_commit != *+modified ]] || echo 'ci: the results will not count, because the checkout has changes or KCOORD_BIN is set'
  [ ! -s $results ] || [ -z "$(tail -c 1 $results)" ] || echo >>$results # an editor may have dropped the last line break
  order_by_wait
  for i in "${selected[@]}"; do
    may_start "${names[i]}" || echo "ci: leaving out ${names[i]}, because it took ${duration[${names[i]}]} s: raise MINUTES to run it"
  done
  run_steps
}

# list_pending prints the pending steps in the order in which they would run, and exits. Its status is 1 if there are any.
list_pending() {
  local i name count=0 row='%-48s %-8s %7s  %-21s %s\n'
  expect_selection
  read_results
  order_by_wait
  for i in "${selected[@]}"; do
    name=${names[i]}
    is_pending "$name" || continue
    [ $count != 0 ] || printf "$row" STEP RESULT SECONDS COMMIT DATE
    printf "$row" "$name" "${latest_result[$name]:-not run}" "${duration[$name]:--}" "${latest_commit[$name]:--}" "${latest_date[$name]:--}"
    count=$((count + 1))
  done
  echo "ci: $count of ${#selected[@]} steps have not passed since the release $(latest_release)"
  exit $((count > 0))
}
