#!/usr/bin/env bash
# Runs the tests that need a real Apache Kafka (test/kafkatest, test/quorum).
#
#   scripts/kafka-test.sh [ARGS OF go test]
#
# It fetches Kafka 4.4.0 with ../shared/kafka/kafka.sh, which needs Java 17 and Maven. It is skipped if something is
# missing. If ../shared is elsewhere, set SHARED to its path.
set -euo pipefail
cd "$(dirname "$0")/.."
shared=${SHARED:-../shared}
. scripts/skip.sh
needs java mvn "$shared/kafka/kafka.sh"
KAFKA_SH=$(cd "$shared" && pwd)/kafka/kafka.sh
export KAFKA_SH
export KAFKA_HOME=${KAFKA_HOME:-${XDG_CACHE_HOME:-$HOME/.cache}/kcoord-kafka}
KAFKA_LIBS=$("$KAFKA_SH" fetch | tail -n 1) || { skip "Kafka could not be fetched"; exit 0; }
export KAFKA_LIBS
for clients in 3.9.1 2.8.2; do # older Java clients, which the tests of transactions use, too
  KAFKA_VERSION=$clients "$KAFKA_SH" fetch >/dev/null || skip "kafka-clients $clients could not be fetched"
done
exec go test -tags kafka -count=1 -p 1 "$@" ./test/kafkatest/ ./test/quorum/
