#!/usr/bin/env bash
# Tests a quorum of three kcoords under load, in front of a real Kafka (test/quorumsoak). It replaces every node,
# and then injects faults into processes, disks and the network for DURATION, by default 10m. Each fault runs at least
# once. Forced downgrades and upgrades run during the faults. At the end, the quorum is restored from a backup.
#
#   scripts/soak.sh quorum [DURATION [-faults kill,pause] [-seed N] [-replace=false]]
#
# Needs root on Linux, Java 17, Maven and ../shared/kafka (or SHARED). The test runs in namespaces of its own, so no
# packet leaves them, and the kernel removes its processes, mounts and links. The logs stay after a failure, or with
# KEEP=1.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/skip.sh
. scripts/brokers.sh

if [ "${1:-}" = in-namespaces ]; then
  router=10.17.0.254
  mount -t tmpfs tmpfs /run
  ip link set lo up
  ip address add "$router/32" dev lo
  # Java's optimizing compiler would take one of two cores.
  JAVA_TOOL_OPTIONS='-XX:TieredStopAtLevel=1 -XX:-UsePerfData' start_broker 1 9092 9093 "$router:9094"
  exec "$tmp/quorumsoak" soak -dir "$tmp" -broker "$router:9094" -duration "${2:-10m}" "${@:3}"
fi

kafka=${SHARED:-../shared}/kafka/kafka.sh
needs java mvn unshare nsenter "$kafka" /dev/loop-control
unshare --net --mount true 2>/dev/null || { skip 'only root can create namespaces'; exit 0; }
if [ "${CI:-}" = true ] && ! hash ip mkfs.ext4 openssl 2>/dev/null; then
  apt-get -qq update && apt-get -qq install -y iproute2 e2fsprogs openssl
fi
needs ip mkfs.ext4 openssl

tmp=$(mktemp -d "${TMPDIR:-/tmp}/kcoord-quorum-soak-XXXXXX")
cleanup() {
  if [ $? = 0 ] && [ -z "${KEEP:-}" ]; then
    rm -rf "$tmp"
  else
    find "$tmp" -mindepth 1 ! -path "$tmp/node?.log" ! -path "$tmp/worker?.log" ! -name broker1.log -delete
    tail -n 5 "$tmp"/node?.log || true
    echo "quorum-soak: the logs are in $tmp"
  fi
}
trap cleanup EXIT
trap 'exit 130' INT TERM
ln -s "$("$kafka" fetch)" "$tmp/"
go build -o "$tmp/" ./cmd/kcoord ./test/quorumsoak
export tmp kafka KAFKA_HOME=$tmp SOAK_KCOORD=$tmp/kcoord
unshare --net --mount --pid --fork --kill-child=TERM --mount-proc scripts/quorum-soak.sh in-namespaces "$@"
