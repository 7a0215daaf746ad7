#!/usr/bin/env bash
# Tests kcoord as a gateway in front of a real Apache Kafka 4.4.0 cluster of three brokers (test/gatewaytest):
# Kafka's own tools, Java and Go groups, and brokers that are killed and restarted.
#
# It needs Java 17, Maven and ../shared/kafka, and is skipped without them. If ../shared is elsewhere, set SHARED to its
# path. RUN is a regular expression that selects tests. By default all tests run.
set -euo pipefail
cd "$(dirname "$0")/.."
shared=${SHARED:-../shared}
. scripts/skip.sh
needs java mvn "$shared/kafka/kafka.sh"
KAFKA_SH=$(realpath "$shared/kafka/kafka.sh")
export KAFKA_SH
libs=$("$KAFKA_SH" fetch)

home=$(mktemp -d "${TMPDIR:-/tmp}/kcoord-cluster-XXXXXX")
cleanup() {
  local f
  for f in "$home"/*.pid; do # brokers that interrupted tests have left
    [ ! -f "$f" ] || kill -9 "$(cat "$f")" 2>/dev/null || true
  done
  rm -rf "$home"
}
trap cleanup EXIT
trap 'exit 130' INT TERM
ln -s "$libs" "$home/$(basename "$libs")"
go build -o "$home/kcoord-bin" ./cmd/kcoord
export KAFKA_HOME=$home KCOORD=$home/kcoord-bin
go test -tags kafka -count 1 -timeout 8m ${RUN:+-run "$RUN"} ./test/gatewaytest
