#!/usr/bin/env bash
# Measures offset commits and transactions of kcoord and Kafka with PLAINTEXT, SASL and TLS (test/securitybench).
# It takes six minutes, and needs Java 17, Maven and ../shared (or SHARED). Nothing else may run on the machine.
#
#   scripts/security-bench.sh [-rounds 161] [-turn 100ms] [-warmup 6s] [-conns 64]
#
# Two equal kcoords use PLAINTEXT without authorization: their difference shows the noise. Cached rights do not expire
# during the run. Kafka's PLAINTEXT clients are super users. kcoord syncs each commit to disk, and Kafka does not.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/skip.sh
. scripts/free-port.sh
needs java mvn openssl curl "${SHARED:=../shared}/kafka/kafka.sh"
kafka=$(realpath "$SHARED/kafka/kafka.sh")

tmp=$(mktemp -d "${TMPDIR:-/tmp}/kcoord-security-bench-XXXXXX")
cleanup() {
  [ $? = 0 ] || tail -n 5 "$tmp"/*.log || true
  kill -9 $(cat "$tmp"/*.pid 2>/dev/null) 2>/dev/null || true
  rm -rf "$tmp"
}
trap cleanup EXIT
trap 'exit 130' INT TERM
go build -o "$tmp/" ./cmd/kcoord ./test/securitybench
ln -s "$("$kafka" fetch)" "$tmp/"
cd "$tmp"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bench -addext subjectAltName=IP:127.0.0.1 \
  -keyout key.pem -out trust.pem 2>openssl.log
cat key.pem trust.pem >server.pem

protocols=(PLAINTEXT SASL_PLAINTEXT SASL_SSL) listeners= servers=()
declare -A broker
for name in "${protocols[@]}" CONTROLLER; do
  broker[$name]=127.0.0.1:$(free_port)
  listeners+=,$name://${broker[$name]}
done
users='org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="alice" user_kcoord="kcoord";'
cat >broker.properties <<PROPERTIES
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=${broker[CONTROLLER]}
controller.listener.names=CONTROLLER
listeners=${listeners#,}
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
sasl.enabled.mechanisms=PLAIN
listener.name.sasl_plaintext.plain.sasl.jaas.config=$users
listener.name.sasl_ssl.plain.sasl.jaas.config=$users
ssl.keystore.type=PEM
ssl.keystore.location=server.pem
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS;User:kcoord
log.dirs=broker
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.partition.verification.enable=false
PROPERTIES
KAFKA_HOME=$tmp "$kafka" start broker.properties >start.log

# start_kcoord PROTOCOL starts a kcoord in front of the broker's listener, and waits until it is ready.
start_kcoord() {
  local name=kcoord${#servers[@]} address=127.0.0.1:$(free_port) http=127.0.0.1:$(free_port)
  local settings=("upstream.security.protocol=$1" authorization.cache.allow.ms=600000 transaction.offset.commit.legacy=allow)
  [[ $1 != SASL* ]] || settings+=(upstream.sasl.{mechanism=PLAIN,username=kcoord,password=kcoord})
  [[ $1 != *SSL ]] || settings+=(ssl.keystore.{type=PEM,location=server.pem} upstream.ssl.truststore.{type=PEM,location=trust.pem})
  ./kcoord serve --data "$name" --listen "$address" --upstream "${broker[$1]}" --admin '' --http "$http" \
    "${settings[@]/#/--set=}" >"$name.log" 2>&1 &
  echo $! >"$name.pid"
  servers+=("kcoord,$1,$address,$!")
  disown
  curl -fs --noproxy '*' --retry 60 --retry-delay 1 --retry-all-errors "http://$http/readyz" >/dev/null
}

for protocol in PLAINTEXT "${protocols[@]}"; do start_kcoord "$protocol"; done
for protocol in "${protocols[@]}"; do servers+=("Kafka,$protocol,${broker[$protocol]},$(cat broker.pid)"); done
./securitybench -broker "${broker[PLAINTEXT]}" -trust trust.pem "$@" "${servers[@]}"
