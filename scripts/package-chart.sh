#!/usr/bin/env bash
# Writes the Helm chart of a release, whose default image has the same version. scripts/release.sh calls it.
#
#   scripts/package-chart.sh VERSION FILE
set -euo pipefail
version=${1:?give a version} file=${2:?give a file}
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
cp -r "$(dirname "$0")/../packaging/helm/kcoord" "$tmp"
sed -i -E "s/^(version|appVersion):.*/\1: \"$version\"/" "$tmp/kcoord/Chart.yaml"
# The archive must not depend on the time, the user or the umask.
tar -C "$tmp" -c --format=ustar --sort=name --mtime=2000-01-01T00:00Z --owner=0 --group=0 --numeric-owner --mode=a=rX,u+w,a-s kcoord |
  gzip -n >"$file"
