#!/usr/bin/env bash
# Runs a job of a consumer group with each of these client libraries: franz-go, sarama, confluent-kafka-python, aiokafka
# and kafkajs (test/groupjob, scripts/clients). They connect to kcoord, which runs as a sidecar of a real Apache
# Kafka 4.4.0. With the argument "quorum", they connect to a follower of three gateways, and the leader is killed while
# they run.
#
# The script installs the libraries into a temporary folder. It needs Java 17, Maven and ../shared/kafka, and is skipped
# without them. The jobs for Python and Node are skipped if these are missing. If ../shared is elsewhere, set SHARED to
# its path.
set -euo pipefail
cd "$(dirname "$0")/.."
shared=${SHARED:-../shared}
. scripts/skip.sh
needs java mvn "$shared/kafka/kafka.sh"
kafka=$(realpath "$shared/kafka/kafka.sh")
libs=$("$kafka" fetch)

tmp=$(mktemp -d "${TMPDIR:-/tmp}/kcoord-clients-XXXXXX")
cleanup() {
  [ ! -f "$tmp/node.pid" ] || kill -9 "$(cat "$tmp/node.pid")" 2>/dev/null || true
  kill -9 $(jobs -p) 2>/dev/null || true
  wait 2>/dev/null
  rm -rf "$tmp"
}
trap cleanup EXIT
trap 'exit 130' INT TERM

. scripts/free-port.sh
. scripts/gateway-quorum.sh

ln -s "$libs" "$tmp/$(basename "$libs")"
export KAFKA_HOME=$tmp
broker=$(free_port) controller=$(free_port) sidecar=$(free_port)
mode=${1:-sidecar} advertised=$sidecar
[ "$mode" != quorum ] || advertised=$broker
cat >"$tmp/node.properties" <<END
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=127.0.0.1:$controller
listeners=PLAINTEXT://127.0.0.1:$broker,CONTROLLER://127.0.0.1:$controller
advertised.listeners=PLAINTEXT://127.0.0.1:$advertised,CONTROLLER://127.0.0.1:$controller
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
log.dirs=data
offsets.topic.replication.factor=1
transaction.partition.verification.enable=false
END

# Install the libraries while Kafka starts.
python='' node=''
if command -v python3 >/dev/null && python3 -m venv "$tmp/python" >/dev/null 2>&1; then
  "$tmp/python/bin/pip" -q --disable-pip-version-check install confluent-kafka==2.16.1 aiokafka==0.14.0 >"$tmp/pip.log" 2>&1 &
  python=$!
else
  skip 'confluent-kafka and aiokafka need python3 with venv'
fi
if command -v node >/dev/null && command -v npm >/dev/null; then
  mkdir "$tmp/js"
  cp scripts/clients/kafkajs_job.js "$tmp/js/"
  (cd "$tmp/js" && npm install --silent --no-audit --no-fund kafkajs@2.2.4 >"$tmp/npm.log" 2>&1) &
  node=$!
else
  skip 'kafkajs needs node with npm'
fi
"$kafka" start "$tmp/node.properties" >/dev/null
go build -o "$tmp/kcoord-bin" ./cmd/kcoord
go build -o "$tmp/groupjob" ./test/groupjob
if [ "$mode" = quorum ]; then
  export QUORUM=1 # the jobs then tolerate the connection errors that docs/gateway.md describes
  start_gateways "$tmp/kcoord-bin" "$tmp" "$sidecar" --upstream "127.0.0.1:$broker"
else
  "$tmp/kcoord-bin" serve --listen "127.0.0.1:$sidecar" --upstream "127.0.0.1:$broker" --data "$tmp/kcoord" --log-format json \
    >"$tmp/kcoord.log" 2>&1 </dev/null &
fi
for _ in $(seq 100); do
  (exec 3<>"/dev/tcp/127.0.0.1/$sidecar") 2>/dev/null && break
  sleep 0.1
done
[ -z "$python" ] || wait "$python" || { cat "$tmp/pip.log"; echo 'clients-test: pip failed'; exit 1; }
[ -z "$node" ] || wait "$node" || { cat "$tmp/npm.log"; echo 'clients-test: npm failed'; exit 1; }

jobs=()
job() {
  local name=$1
  shift
  "$@" "127.0.0.1:$sidecar" "job-$name" >"$tmp/$name.out" 2>&1 &
  jobs+=("$name:$!")
}
job franz "$tmp/groupjob" franz
job sarama "$tmp/groupjob" sarama
[ -z "$python" ] || job confluent "$tmp/python/bin/python" scripts/clients/confluent_job.py
[ -z "$python" ] || job aiokafka "$tmp/python/bin/python" scripts/clients/aiokafka_job.py
[ -z "$node" ] || job kafkajs node "$tmp/js/kafkajs_job.js"
if [ "$mode" = quorum ]; then
  for _ in $(seq 300); do # until every job has a group
    [ "$("$tmp/kcoord-bin" groups list --admin "$follower_admin" | grep -c job-)" -lt ${#jobs[@]} ] || break
    sleep 0.2
  done
  kill -9 "$leader_pid"
fi
failed=0
for j in "${jobs[@]}"; do
  wait "${j#*:}" || failed=$((failed + 1))
  tail -n 20 "$tmp/${j%:*}.out"
done
if [ "$failed" -gt 0 ]; then
  echo "kcoord's log:"
  tail -n 20 "$tmp/kcoord.log"
fi
echo "clients-test: $((${#jobs[@]} - failed)) passed, $failed failed"
[ "$failed" -eq 0 ]
