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
      image: golang:1.26-bookworm
      options: --init --cap-add SYS_PTRACE # the tests kill processes, and run strace
    env:
      DEBIAN_FRONTEND: noninteractive
      GOTOOLCHAIN: auto # a linter may need a newer Go than the image has
    steps:
      - name: Install Java, Maven and Python
        run: |
          apt-get -qq update
          apt-get -qq install -y openjdk-17-jdk-headless maven python3-pip python3-venv python3-dev bzip2 unzip
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests of compatibility build earlier releases from their commits
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - name: Run the checks
        # The runner's user owns the checkout and the default HOME, so git and pip would not trust them.
        run: |
          export HOME=/root
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          CI=true bash .ci/run
