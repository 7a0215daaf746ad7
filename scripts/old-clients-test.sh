#!/usr/bin/env bash
# Tests the request versions that Kafka 4 removed, with kcoord in front of a real Apache Kafka 4.4.0. It runs the legacy/
# scenarios of ../shared/conform and the real clients of ../shared/legacy-clients. A skipped client is a failure.
#
#   scripts/old-clients-test.sh sidecar|gateway|quorum
#
# In a quorum, the clients know only a follower. The scenarios are left out, because they expect a single node.
#
# Needs Java 17, Maven, Python and Node. The clients are installed once, into the user's cache folder. Variables:
#
#   RUN       regular expression that selects scenarios; by default all of legacy/
#   CLIENTS   names of clients, or empty for none; by default all
#   SHARED    path of ../shared, if it is elsewhere
set -euo pipefail
cd "$(dirname "$0")/.."
mode=${1:-}
[[ $mode =~ ^(sidecar|gateway|quorum)$ ]] || { echo "usage: $0 sidecar|gateway|quorum" >&2; exit 2; }
shared=${SHARED:-../shared}
. scripts/skip.sh
. scripts/free-port.sh
. scripts/gateway-quorum.sh
needs java mvn python3 node npm "$shared/kafka/kafka.sh" "$shared/conform" "$shared/legacy-clients"
shared=$(cd "$shared" && pwd)
run_all=$shared/legacy-clients/run-all.sh
export CLIENTS_CACHE=${CLIENTS_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/kcoord-old-clients}
clients=${CLIENTS-$({ "$run_all" || true; } | grep '^names: ' | cut -d ' ' -f 2-)} # its usage text lists the names
libs=$("$shared/kafka/kafka.sh" fetch)

tmp=$(mktemp -d "${TMPDIR:-/tmp}/kcoord-old-clients-XXXXXX")
cleanup() {
  kill -9 $(jobs -p) $(cat "$tmp/node.pid" 2>/dev/null) 2>/dev/null || true
  wait 2>/dev/null
  rm -rf "$tmp"
}
trap cleanup EXIT
trap 'exit 130' INT TERM

broker=$(free_port) controller=$(free_port) port=$(free_port) admin=$(free_port) broker_front=$(free_port)
advertised=$port gateway=''
[ "$mode" = sidecar ] || advertised=$broker gateway="1=127.0.0.1:$broker_front"

start_broker() {
  ln -s "$libs" "$tmp/$(basename "$libs")"
  sed -e "/^advertised.listeners=/s/19292/$advertised/; s/19292/$broker/; s/19293/$controller/" \
    "$shared/conform/kafka.properties" - >"$tmp/node.properties" <<END
transaction.partition.verification.enable=false
log.cleaner.backoff.ms=300
log.cleaner.dedupe.buffer.size=8388608
END
  # The broker runs too briefly to gain from Java's optimizing compiler.
  JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 KAFKA_HOME=$tmp "$shared/kafka/kafka.sh" start "$tmp/node.properties" >/dev/null
}

start_kcoord() {
  "$tmp/kcoord" serve --listen "127.0.0.1:$port" --upstream "127.0.0.1:$broker" --admin "127.0.0.1:$admin" --data "$tmp/kcoord-data" \
    --set "gateway.listen=$gateway" --properties "$shared/conform/server.properties" --log-format json >"$tmp/kcoord.log" 2>&1 </dev/null &
  for _ in $(seq 600); do
    grep -qs 'the broker at .* responds' "$tmp/kcoord.log" && return
    kill -0 $! 2>/dev/null || break
    sleep 0.1
  done
  tail -n 20 "$tmp/kcoord.log"
  return 1
}

# run_library NAME... runs clients one after the other. It repeats a failed installation, but never a client that has run.
run_library() {
  local name out
  for name; do
    for _ in 1 2 3; do
      out=$("$run_all" "127.0.0.1:$port" "$name" 2>&1) || true
      [[ $out == *"SKIP $name: cannot be"* ]] || break
      sleep 2
    done
    echo "$out"
  done
}

# run_clients: runs the libraries at the same time. The versions of one library run one after the other, because they
# share their installation.
run_clients() {
  local library name running=()
  local -A versions=()
  for name in $clients; do versions[${name%%-[0-9]*}]+=" $name"; done
  for library in "${!versions[@]}"; do
    run_library ${versions[$library]} >>"$tmp/clients.out" 2>&1 &
    running+=($!)
  done
  [ ${#running[@]} = 0 ] || wait "${running[@]}" || true
  for name in $clients; do
    grep "^PASS $name " "$tmp/clients.out" && continue
    failed=yes
    grep "^SKIP $name:" "$tmp/clients.out" && continue # its log is from an earlier run
    grep "^FAIL $name:" "$tmp/clients.out" || echo "FAIL $name: no result"
    tail -n 10 "$CLIENTS_CACHE/logs/$name.log" 2>/dev/null || true
  done
}

start_broker &
starting=$!
go build -o "$tmp/kcoord" ./cmd/kcoord
go -C "$shared/conform" build -buildvcs=false -o "$tmp/conform" .
wait "$starting"

failed=''
if [ "$mode" = quorum ]; then
  start_gateways "$tmp/kcoord" "$tmp" "$port" --upstream "127.0.0.1:$broker" --properties "$shared/conform/server.properties"
  admin=${follower_admin##*:}
else
  start_kcoord
  "$tmp/conform" -target "127.0.0.1:$port" -golden "$shared/conform/golden" -run "${RUN:-^legacy/}" || failed=yes
fi
run_clients
"$tmp/kcoord" clients list --old --admin "127.0.0.1:$admin" || failed=yes
if [ -n "$failed" ]; then
  echo "kcoord's log:"
  grep -v '"level":"info"' "$tmp/kcoord.log" | tail -n 20 || true
  echo "old-clients-test: $mode: failed"
  exit 1
fi
echo "old-clients-test: $mode: passed in $SECONDS s"
