#!/usr/bin/env bash
# Writes a deb, an rpm, or both, for a binary. `make deb` and scripts/release.sh call it in the root of the checkout.
#
#   scripts/package-linux.sh VERSION FOLDER/kcoord-linux-ARCH FILE.deb|FILE.rpm...
#
# NATIVE_KCOORD  a kcoord that runs on this machine, if the binary does not. It prints the shell completions
set -euo pipefail
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1
[ "$(uname)" = Linux ] || { echo 'package-linux: build packages on Linux' >&2; exit 1; }
version=${1:?give a version} binary=${2:?give a binary}
: "${3:?give the file of a package}"
native=${NATIVE_KCOORD:-$binary}
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

cp -r packaging/linux/* LICENSE packaging/kcoord.socket packaging/sidecar docs/alerts.yaml docs/grafana-dashboard.json "$stage"
cp "$binary" "$stage/kcoord"
sed -f packaging/linux/unit.sed packaging/kcoord.service >"$stage/kcoord.service"
sed -f packaging/linux/watch.sed "$stage/kcoord.service" >"$stage/kcoord-watch.service"
"$native" completion bash >"$stage/completion.bash"
"$native" completion fish >"$stage/completion.fish"
# zsh runs this file at the first Tab, so the file must also complete that word.
printf '%s\n' '#compdef kcoord' "$("$native" completion zsh)" "eval \"\$_comps[kcoord]\"" >"$stage/completion.zsh"

# dpkg and rpm sort 1.2.3~rc.1 before 1.2.3. A hyphen would begin the revision of the package.
sortable=${version/-/'~'}
time=$(git log -1 --no-show-signature --format=%ct)
for file in "${@:3}"; do
  env -C "$stage" ARCH="${binary##*-}" VERSION="${sortable//-/.}" SOURCE_DATE_EPOCH="$time" CGO_ENABLED=0 \
    go run "$nfpm" package --packager "${file##*.}" --target "$(realpath "$file")" >/dev/null
done
