#!/usr/bin/env bash
# Builds a release into a new folder: binaries, their SBOMs, packages, image, chart and checksums. See CONTRIBUTING.md.
#
#   scripts/release.sh VERSION FOLDER
#
# PLATFORMS  GOOS/GOARCH pairs, separated by spaces; by default linux and darwin, each with amd64 and arm64
# VULNDB     URL of the vulnerability database, or "module" for the copy that the Go module proxy has. That copy
#            can be weeks old, so do not use it for a release that you publish
set -euo pipefail
toolchain=go1.27.5
govulncheck=golang.org/x/vuln/cmd/govulncheck@v1.11.0
cyclonedx=github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0

fail() {
  echo "release: $*" >&2
  exit 1
}

[[ $# = 2 && $1 =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$ ]] || fail "give a version such as 1.2.3, and a new folder"
version=$1 folder=$(realpath "$2")
[ ! -e "$folder" ] || fail "$folder exists: choose a new folder"
cd "$(dirname "$0")/.."
commit=$(git rev-parse --short=12 HEAD)
[ -z "$(git status --porcelain)" ] || commit+=.modified

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
out=$tmp/release
mkdir "$out"
# Personal settings must not change the binaries.
export GOFLAGS='-mod=readonly -buildvcs=false' GOWORK=off GOAMD64=v1 GOARM64=v8.0
GOBIN=$tmp go install "$govulncheck"
GOBIN=$tmp go install "$cyclonedx"
export GOTOOLCHAIN=$toolchain CGO_ENABLED=0

# find_database sets $database to a URL, and $database_name to its description.
find_database() {
  database=${VULNDB:-https://vuln.go.dev}
  database_name=$database
  if [ "$database" = module ]; then
    database_name=$(go list -C "$tmp" -m -f '{{.Path}}@{{.Version}}' golang.org/x/vulndb@latest)
    go mod download -C "$tmp" "$database_name"
    database=file://$(go list -C "$tmp" -m -f '{{.Dir}}' "$database_name")/data/osv
    echo "release: warning: $database_name lacks all reports after the date in its version" >&2
  fi
  # govulncheck accepts an empty database, so ask for a release of Go with known vulnerabilities.
  "$tmp/govulncheck" -db "$database" -mode query -json stdlib@v1.17.0 >"$tmp/known" && grep -q '"osv"' "$tmp/known" ||
    fail "the scan did not run: $database_name is unreachable or empty; set VULNDB"
}

# build GOOS GOARCH scans the code of one platform, and writes its binary and SBOM.
build() {
  local binary=$out/kcoord-$1-$2 target=(env "GOOS=$1" "GOARCH=$2") flags="-s -w -X main.version=$version+$commit"
  # The linker derives the UUID of a macOS binary from the build id, and macOS expects a UUID.
  [ "$1" = darwin ] || flags+=' -buildid='
  {
    echo "$1/$2, $(go env GOVERSION), ${govulncheck##*/}, $database_name:"
    "${target[@]}" "$tmp/govulncheck" -db "$database" ./cmd/kcoord
  } | tee -a "$out/govulncheck.txt" || fail "govulncheck has failed or found vulnerabilities for $1/$2"
  "${target[@]}" go build -trimpath -ldflags "$flags" -o "$binary" ./cmd/kcoord
  "${target[@]}" "$tmp/cyclonedx-gomod" bin -json -std -noserial -version "v$version" -output "$binary.cdx.json" "$binary"
}

find_database
archs=
for platform in ${PLATFORMS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64}; do
  build "${platform%/*}" "${platform#*/}"
  [ "${platform%/*}" != linux ] || archs+=,${platform#*/}
done
if [ -n "$archs" ]; then
  go build -trimpath -o "$tmp/kcoord" ./cmd/kcoord # PLATFORMS need not include this machine
  for arch in ${archs//,/ }; do
    NATIVE_KCOORD=$tmp/kcoord scripts/package-linux.sh "$version" "$out/kcoord-linux-$arch" "$out/kcoord-linux-$arch".{deb,rpm}
  done
  go run -trimpath ./packaging/image -binaries "$out" -arch "${archs#,}" -tag "kcoord:$version" -o "$out/kcoord-image.tar"
  scripts/package-chart.sh "$version" "$out/kcoord-chart.tgz"
fi
cp LICENSE "$out"
(cd "$out" && sha256sum -- * >"$tmp/SHA256SUMS")
mv "$tmp/SHA256SUMS" "$out"
mv "$out" "$folder"
echo "release: $version+$commit is in $folder"
