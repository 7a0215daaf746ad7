name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # .ci/run installs Debian's packages as root. The runner's own user is not root, and Ubuntu's Chromium is a snap.
    container:
      image: golang:1.27-bookworm
      options: --init --cap-add SYS_PTRACE # the tests kill processes, and run strace
    env:
      DEBIAN_FRONTEND: noninteractive
      GOTOOLCHAIN: auto # a linter may need a newer Go than the image has
    steps:
      - name: Install the tools for archives
        run: |
          apt-get -qq update
          apt-get -qq install -y bzip2 unzip
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests of compatibility build earlier releases from their commits
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - name: Install Java, Maven and Python # Debian's are too old
        env:
          MAVEN: 3.10.3
        run: |
          micromamba create -q -y -p /opt/languages -c conda-forge openjdk=25 "python=$(cat .python-version)"
          curl -fsS "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$MAVEN/apache-maven-$MAVEN-bin.tar.gz" | tar xz -C /opt
          printf '%s\n' /opt/languages/bin "/opt/apache-maven-$MAVEN/bin" >>"$GITHUB_PATH"
      - name: Run the checks
        # The runner's user owns the checkout and the default HOME, so git and pip would not trust them.
        run: |
          export HOME=/root
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          CI=true bash .ci/run
