#!/usr/bin/env bash
# Sends the same random sequences of requests to a real Kafka and to kcoord in front of another one, and compares the
# responses (test/difftest).
#
#   scripts/difftest.sh [FLAGS OF test/difftest]     for example -sequences 2000 -weird
#
# Needs Java 17, Maven and ../shared. If ../shared is elsewhere, set SHARED to its path.
set -euo pipefail
cd "$(dirname "$0")/.."
shared=${SHARED:-../shared}
. scripts/skip.sh
needs java mvn "$shared/kafka/kafka.sh" "$shared/conform"
. scripts/free-port.sh
kafka=$(realpath "$shared/kafka/kafka.sh")
libs=$("$kafka" fetch)

tmp=$(mktemp -d "${TMPDIR:-/tmp}/kcoord-difftest-XXXXXX")
cleanup() {
  local f
  for f in "$tmp"/*.pid; do
    [ ! -f "$f" ] || kill -9 "$(cat "$f")" 2>/dev/null || true
  done
  wait 2>/dev/null || true
  rm -rf "$tmp"
}
trap cleanup EXIT
trap 'exit 130' INT TERM
ln -s "$libs" "$tmp/$(basename "$libs")"
export KAFKA_HOME=$tmp

# broker NAME PORT ADVERTISED-PORT [SETTING...] starts a Kafka with the settings of ../shared/conform. Empty groups do
# not expire there, because they would expire at different times in the two coordinators.
broker() {
  local name=$1 port=$2 advertised=$3 controller
  controller=$(free_port)
  sed -e "s/19292/$port/g; s/19293/$controller/g" -e "s#^log.dirs=.*#log.dirs=data-$name#" \
    -e "s#^advertised.listeners=.*#advertised.listeners=PLAINTEXT://127.0.0.1:$advertised,CONTROLLER://127.0.0.1:$controller#" \
    -e '/^offsets.retention.check.interval.ms=/d' "$shared/conform/kafka.properties" >"$tmp/$name.properties"
  printf '%s\n' offsets.retention.check.interval.ms=86400000 "${@:4}" >>"$tmp/$name.properties"
  "$kafka" start "$tmp/$name.properties" >/dev/null
}

plain=$(free_port) behind=$(free_port) front=$(free_port)
broker plain "$plain" "$plain"
broker behind "$behind" "$front" transaction.partition.verification.enable=false
go build -o "$tmp/kcoord-bin" ./cmd/kcoord
"$tmp/kcoord-bin" serve --listen "127.0.0.1:$front" --upstream "127.0.0.1:$behind" --data "$tmp/kcoord" --log-format json \
  --properties "$shared/conform/server.properties" --set offsets.retention.check.interval.ms=86400000 \
  --set offsets.topic.num.partitions=4 >"$tmp/kcoord.log" 2>&1 </dev/null &
echo $! >"$tmp/kcoord.pid"
for _ in $(seq 100); do
  (exec 3<>"/dev/tcp/127.0.0.1/$front") 2>/dev/null && break
  sleep 0.1
done
go test -tags kafka -count 1 -timeout 30m ./test/difftest -run 'TestDifferences' \
  -kafka "127.0.0.1:$plain" -kcoord "127.0.0.1:$front" "$@"
