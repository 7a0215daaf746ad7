name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions:
  contents: read
  packages: write

jobs:
  publish:
    runs-on: ubuntu-24.04 # it has skopeo and helm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false # nothing from other runs may enter a release
      - name: Build the release
        env:
          PLATFORMS: linux/amd64 linux/arm64
        run: scripts/release.sh "${GITHUB_REF_NAME#v}" "$RUNNER_TEMP/release"
      - name: Publish the image and the chart
        env:
          TOKEN: ${{ github.token }}
        run: |
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          scripts/publish.sh "${GITHUB_REF_NAME#v}" "$RUNNER_TEMP/release"
