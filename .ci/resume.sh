# Lets .ci/full continue where earlier runs have stopped, also on another machine.
#
# Each step appends a line to the file of results: the date, the commit, the result, the seconds and the name. A step is
# pending unless its latest line is a pass on one of this branch's commits since the latest release.
results=.ci/results.tsv
[[ ${MINUTES:-1} =~ ^[1-9][0-9]*$ ]] || { echo "ci: MINUTES is $MINUTES: use a whole number above 0" >&2; exit 2; }

# The latest line of each step, by name.
declare -A latest_date latest_commit latest_result latest_seconds

read_results() {
  local date commit result seconds name line=0 release
  release=$(latest_release)
  git rev-list "${release:?the changelog names no release}..HEAD" -- >"$tmp/commits-since-release" 2>/dev/null ||
    { echo "ci: git's history lacks the release $release: in a shallow clone, run git fetch --unshallow" >&2; exit 2; }
  [ -e $results ] || return 0
  while IFS=$'\t' read -r date commit result seconds name || [ -n "$date" ]; do
    line=$((line + 1))
    [ -n "${date%$'\r'}" ] || continue
    [[ $seconds =~ ^(0|[1-9][0-9]*)$ && -n $name ]] || { echo "ci: line $line of $results is damaged: delete that line" >&2; exit 2; }
    name=${name%$'\r'}
    [[ ! $date < ${latest_date[$name]:-} ]] || continue # a merge can put an older line last
    latest_date[$name]=$date latest_commit[$name]=$commit latest_result[$name]=$result latest_seconds[$name]=$seconds
  done <$results
}

# tested_commit prints the checkout's commit. It adds "+modified" if the tests run other code, so that a pass does not count.
tested_commit() {
  local commit
  commit=$(git rev-parse --short=12 HEAD)
  [ -z "$(git status --porcelain -- . ":!$results")${KCOORD_BIN:-}" ] || commit+=+modified
  echo "$commit"
}

# is_pending NAME
is_pending() {
  [ "${latest_result[$1]:-}" != ok ] || ! grep -qF -- "${latest_commit[$1]}" "$tmp/commits-since-release"
}

# order_by_wait puts the pending steps first. Then older attempts come before newer ones, so a step that keeps failing
# does not hold up the steps that have never run.
order_by_wait() {
  local i rank
  mapfile -t selected < <(
    for i in "${selected[@]}"; do
      if is_pending "${names[i]}"; then rank=1; else rank=2; fi
      echo "$i $rank ${latest_date[${names[i]}]:-0}"
    done | LC_ALL=C sort -s -k 2 | cut -d ' ' -f 1
  )
}

# may_start NAME reports whether the time that is left exceeds the step's latest time. No step is cut short, so a step
# that has never run can end late.
may_start() {
  [ -z "${MINUTES:-}" ] || ((SECONDS - began + ${latest_seconds[$1]:-0} < MINUTES * 60))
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
  [[ $first_commit != *+modified ]] || echo 'ci: passes will not count, because the checkout has changes or KCOORD_BIN is set'
  [ ! -s $results ] || [ -z "$(tail -c 1 $results)" ] || echo >>$results # an editor may have dropped the last line break
  order_by_wait
  for i in "${selected[@]}"; do
    may_start "${names[i]}" || echo "ci: leaving out ${names[i]}, because it took ${latest_seconds[${names[i]}]} s: raise MINUTES to run it"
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
    printf "$row" "$name" "${latest_result[$name]:-not run}" "${latest_seconds[$name]:--}" "${latest_commit[$name]:--}" "${latest_date[$name]:--}"
    count=$((count + 1))
  done
  echo "ci: $count of ${#selected[@]} steps have not passed since the release $(latest_release)"
  exit $((count > 0))
}
