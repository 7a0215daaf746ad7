#!/usr/bin/env bash
# Tests kcoord in front of real Apache Kafka 4.4.0 brokers with SASL, TLS and an authorizer (test/securitytest).
#
#   scripts/security-test.sh [all | PART...]
#
#   basic     one broker with ACLs: four client libraries, rights, sessions, strangers. This is the default
#   custom    one broker with an authorizer that has no ACLs
#   old       one broker: clients of Kafka 0.10 and 0.11, and a restart of the broker
#   cluster   three brokers: a gateway, a quorum of gateways, and a quorum of sidecars
#
# Needs Java 17, Maven, Python and OpenSSL 3. The clients are installed once, into the user's cache folder. Variables:
#
#   RUN       regular expression that selects tests; by default those of the part
#   SHARED    path of ../shared, if it is elsewhere
#   GOFLAGS   for example -v, or -count=10
set -euo pipefail
cd "$(dirname "$0")/.."
parts=${*:-basic}
[ "$parts" != all ] || parts='basic custom old cluster'
[[ "$parts " =~ ^((basic|custom|old|cluster) )+$ ]] || { sed -n '4,9s/^# \?//p' "$0" >&2; exit 2; }
shared=${SHARED:-../shared}
. scripts/skip.sh
. scripts/free-port.sh
. scripts/brokers.sh
. scripts/secured-brokers.sh
needs java javac jar mvn python3 openssl "$shared/kafka/kafka.sh" "$shared/security" "$shared/legacy-clients"
shared=$(cd "$shared" && pwd)
kafka=$shared/kafka/kafka.sh
libs=$("$kafka" fetch)
cache=${XDG_CACHE_HOME:-$HOME/.cache}
librdkafka=2.16.1
venv=$cache/kcoord-confluent-kafka-$librdkafka

tmp=$(mktemp -d "${TMPDIR:-/tmp}/kcoord-security-XXXXXX")
stop_brokers() {
  kill -9 $(cat "$tmp"/*/broker*.pid 2>/dev/null) 2>/dev/null || true
  rm -f "$tmp"/*/broker*.pid
}
trap 'wait; stop_brokers; rm -rf "$tmp"' EXIT
trap 'exit 130' INT TERM
export SHARED=$shared KCOORD=$tmp/kcoord PYTHON=$venv/bin/python CLIENTS_CACHE=${CLIENTS_CACHE:-$cache/kcoord-old-clients}
export LL=error # the log level of kafka.sh
export JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 # the JVMs run too briefly to gain from the optimizing compiler
GOFLAGS="-count=1 $(go env GOFLAGS)"
export GOFLAGS

install_librdkafka() {
  ! "$PYTHON" -c 'import confluent_kafka' 2>/dev/null || return 0
  python3 -m venv --clear "$venv"
  for _ in 1 2 3; do
    "$PYTHON" -m pip -q --disable-pip-version-check install "confluent-kafka==$librdkafka" && return
  done
  return 1
}

# start_part PART starts the brokers of a part, and selects its tests.
start_part() {
  export KAFKA_HOME=$tmp/$1
  local jars=$KAFKA_HOME/${libs##*/}
  mkdir -p "$jars"
  ln -s "$libs"/*.jar "$jars"
  skipped=''
  case $1 in
  basic)
    tests=. skipped='^Test(OldClients|BrokerRestart|QuorumOfGateways|QuorumOfSidecars)$'
    start_secured_brokers 1 ;;
  custom)
    tests='^Test(Gateway|Sidecar)$'
    javac -proc:none -cp "$libs/*" -d "$tmp/classes" test/securitytest/testdata/NameAuthorizer.java
    jar -cf "$jars/authorizer.jar" -C "$tmp/classes" .
    start_secured_brokers 1 authorizer.class.name=NameAuthorizer ;;
  old)
    tests='^Test(OldClients|BrokerRestart)$'
    start_secured_brokers 1 auto.create.topics.enable=true ;;
  cluster)
    tests='^Test(Gateway|QuorumOfGateways|QuorumOfSidecars)$'
    start_secured_brokers 3 broker.session.timeout.ms=60000 ;; # a busy machine must not fence a broker
  esac
}

(install_librdkafka && go build -o "$KCOORD" ./cmd/kcoord) &
preparing=$!
failed=''
for part in $parts; do
  start_part "$part"
  [ -z "$preparing" ] || wait "$preparing"
  preparing=''
  go test -tags kafka -timeout 10m -parallel 4 -run "${RUN:-$tests}" -skip "$skipped" ./test/securitytest ||
    { failed+=" $part"; tail -n 10 "$KAFKA_HOME"/broker?.log; }
  stop_brokers
done
[ -z "$failed" ] || { echo "security-test: failed:$failed"; exit 1; }
echo "security-test: $parts: passed in $SECONDS s"
