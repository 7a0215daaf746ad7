#!/usr/bin/env bash
# Measures a quorum of three kcoords on loopback (test/quorumsoak). Nothing else may run on the machine.
#
#   scripts/quorum-bench.sh failover [-kills 100] [-handovers 20] [-offsets 1000000]
#       the time from SIGKILL or SIGTERM for the leader to the next leader's first acknowledged commit
#   scripts/quorum-bench.sh compare [-rounds 5] [-warmup 1m] [-before EARLIER_KCOORD]
#       commits per second and CPU per commit of three Kafka brokers, the quorum, and a single kcoord
#
# Each takes about three minutes. compare needs Java 17, Maven and ../shared (or SHARED).
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/skip.sh
. scripts/brokers.sh
. scripts/free-port.sh
mode=${1:?use failover or compare}
shift

tmp=$(mktemp -d "${TMPDIR:-/tmp}/kcoord-quorum-bench-XXXXXX")
cleanup() {
  [ $? = 0 ] || tail -n 10 "$tmp"/*.log || true
  kill -9 $(cat "$tmp"/*.pid 2>/dev/null) 2>/dev/null || true
  rm -rf "$tmp"
}
trap cleanup EXIT
trap 'exit 130' INT TERM
go build -o "$tmp/" ./cmd/kcoord ./test/quorumsoak

if [ "$mode" = compare ]; then
  shared=${SHARED:-../shared}
  needs java mvn "$shared/kafka/kafka.sh" "$shared/coordbench"
  go build -C "$shared/coordbench" -buildvcs=false -o "$tmp/coordbench" .
  kafka=$(realpath "$shared/kafka/kafka.sh")
  ln -s "$("$kafka" fetch)" "$tmp/"
  export KAFKA_HOME=$tmp
  port=$(free_port) controller=$(free_port)
  start_broker 1 "$port" "$controller"
  start_broker 2 "$(free_port)" "$controller"
  start_broker 3 "$(free_port)" "$controller"
  set -- -coordbench "$tmp/coordbench" -broker "127.0.0.1:$port" -broker-pids "$(cat "$tmp"/*.pid)" "$@"
fi
SOAK_KCOORD=$tmp/kcoord "$tmp/quorumsoak" "$mode" -dir "$tmp" "$@"
