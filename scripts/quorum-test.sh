#!/usr/bin/env bash
# Tests the quorum port of real kcoord processes.
#
#   scripts/quorum-test.sh           both of the following
#   scripts/quorum-test.sh conform   the quorum/ scenarios of ../shared/conform; RUN selects some of them
#   scripts/quorum-test.sh tool      Kafka's own kafka-metadata-quorum; needs Java and Maven
set -euo pipefail
cd "$(dirname "$0")/.."
shared=${SHARED:-../shared}
. scripts/skip.sh
needs "$shared/conform"
shared=$(cd "$shared" && pwd)

tmp=$(mktemp -d "${TMPDIR:-/tmp}/kcoord-quorum-XXXXXX")
cluster=$PWD/.ci/cluster
export KCOORD=$tmp/kcoord CLUSTER=$tmp/quorum-of-tool
cleanup() {
  for CLUSTER in "$tmp"/quorum*; do "$cluster" end; done
  rm -rf "$tmp"
}
trap cleanup EXIT
trap 'exit 130' INT TERM
go build -o "$KCOORD" ./cmd/kcoord

conform() {
  cp -R "$shared/conform" "$tmp/conform" # ../shared may be read-only
  chmod -R u+w "$tmp/conform"
  (cd "$tmp/conform" && TMPDIR=$tmp go run . -cluster "$cluster" -run "${RUN:-^quorum/}" -parallel 8 -timeout 150s)
}

address() { cat "$CLUSTER/address-$1"; }
directory() { sed -n 's/^directory.id=//p' "$CLUSTER/$1/data/meta.properties"; }

# expect PATTERN NODE ARGS… runs Kafka's tool against a node until the output matches. It tries again because a node may
# still be catching up.
expect() {
  local deadline=$((SECONDS + 120))
  while ((SECONDS < deadline)); do
    timeout 90 java -Xmx128m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$libs/*" -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
      org.apache.kafka.tools.MetadataQuorumCommand --bootstrap-controller "$(address "$2")" "${@:3}" >"$tmp/out" 2>&1 || true
    if grep -qE "$1" "$tmp/out"; then
      echo "ok   kafka-metadata-quorum ${*:3}"
      return
    fi
  done
  echo "FAIL kafka-metadata-quorum ${*:3}: the output does not match $1"
  tail -n 20 "$tmp/out" "$CLUSTER"/*/log
  return 1
}

tool() {
  needs java mvn
  local libs leader
  libs=$("$shared/kafka/kafka.sh" fetch)
  "$cluster" start 3 >/dev/null
  "$cluster" observer 4 >/dev/null
  printf '%s\n' process.roles=controller node.id=4 "log.dirs=$CLUSTER/4/data" controller.listener.names=CONTROLLER \
    "listeners=CONTROLLER://$(address 4)" >"$tmp/4.properties"
  expect "^4\s+$(directory 4)\s.* ms ago\s+Observer" 4 describe --replication --human-readable
  expect '^Added controller 4' 1 --command-config "$tmp/4.properties" add-controller
  expect DuplicateVoterException 2 --command-config "$tmp/4.properties" add-controller
  expect "^CurrentVoters:.*CONTROLLER://$(address 4)" 3 describe --status
  leader=$(sed -n 's/^LeaderId: *//p' "$tmp/out")
  "$cluster" kill "$leader" # the tool must wait for the election
  expect "^Removed .*controller $leader" $((leader % 4 + 1)) remove-controller -i "$leader" "--controller-directory-id=$(directory "$leader")"
}

[ "${1:-conform}" != conform ] || conform
[ "${1:-tool}" != tool ] || tool
