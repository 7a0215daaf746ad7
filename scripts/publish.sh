#!/usr/bin/env bash
# Pushes the image and the chart that scripts/release.sh has built. Log in with skopeo and helm first.
#
#   scripts/publish.sh VERSION FOLDER [REGISTRY]
#
# The chart's default image is in the default REGISTRY.
set -euo pipefail
version=${1:?give a version} folder=${2:?give the folder of the release} registry=${3:-ghcr.io/kcoord}
chart=$folder/kcoord-chart.tgz
described=$(helm show chart "$chart")
grep -qxF "version: $version" <<<"$described" || { echo "publish: $chart is not of version $version: give the version of its release" >&2; exit 1; }
# The image goes first, so that no published chart lacks it.
skopeo copy --all "oci-archive:$folder/kcoord-image.tar" "docker://$registry/kcoord:$version"
helm push "$chart" "oci://$registry/charts"
