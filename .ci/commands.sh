# The commands that steps share. They install programs and run tests. .ci/run sources this file after steps.sh.
tools=${CI_TOOLS:-${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/kcoord-tools}
results=.ci/results.tsv        # of .ci/full
missing_status=$skipped_status # of a step that lacks a program
[ "${CI:-}" != true ] || missing_status=1

# needs PROGRAM... skips a step if a program is missing, or fails it in CI.
needs() { hash "$@" || return "$missing_status"; }

# latest_release prints the commit of the newest release in the changelog. It fails if git does not have that commit.
latest_release() {
  local commit
  commit=$(sed -nE 's/^## [0-9.]+ \(.*, ([0-9a-f]{7,})\)$/\1/p' CHANGELOG.md | head -n 1)
  git cat-file -e "$commit^{commit}" 2>/dev/null ||
    { echo "ci: git lacks the release '$commit' of CHANGELOG.md: in a shallow clone, run git fetch --unshallow" >&2; return 2; }
  echo "$commit"
}

# tested_commit prints the checkout's commit. It adds "+modified" if the checkout has changes or KCOORD_BIN is set.
tested_commit() {
  local commit
  commit=$(git rev-parse --short=12 HEAD)
  [ -z "$(git status --porcelain -- . ":!$results")${KCOORD_BIN:-}" ] || commit+=+modified
  echo "$commit"
}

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
  needs java mvn python3 npm micromamba strace && go_test "$@"
}

# full_tests NAME FLAGS... runs those tests of the suite NAME that .ci/run lacks. A flag -run selects others.
full_tests() {
  local package
  package=$(find test -maxdepth 2 -type d -name "$1" -not -path "test/helpers/*" -not -path "test/testdata/*")
  apt_install ip iproute2 # for the faults of networks and disks in test/faults/quorumsoak and test/faults/survival
  apt_install mkfs.ext4 e2fsprogs
  with_kafka -tags kafka,full -timeout 20m "./$package" -run "$(tests_tagged full "$package")" "${@:2}"
}

# with_helm ARGS... is like with_kafka, for the tests of the Helm chart. Its pods need root.
with_helm() (
  conda_install kubernetes-1.34 kubernetes-helm=4.2.0 kubernetes-server=1.34.3 etcd=3.4.16
  apt_install ip iproute2
  apt_install skopeo skopeo
  needs helm kube-apiserver etcd ip unshare nsenter skopeo java mvn python3 || return
  [ $EUID = 0 ] || return "$missing_status"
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
