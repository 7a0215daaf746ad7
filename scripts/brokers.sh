# Scripts that need Kafka brokers with their own settings source this file. They set $kafka to the path of kafka.sh,
# and $KAFKA_HOME to a temporary folder with a link to Kafka's jars.

# start_broker ID PORT CONTROLLER_PORT [ADDRESS] starts a broker. Broker 1 is also the controller. The broker also
# listens at ADDRESS.
start_broker() {
  local file=$KAFKA_HOME/broker$1.properties roles=broker listeners=PLAINTEXT://127.0.0.1:$2${4:+,ROUTED://$4}
  [ "$1" != 1 ] || roles+=,controller listeners+=,CONTROLLER://127.0.0.1:$3
  cat >"$file" <<PROPERTIES
process.roles=$roles
node.id=$1
controller.quorum.bootstrap.servers=127.0.0.1:$3
listeners=$listeners
advertised.listeners=$listeners
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,ROUTED:PLAINTEXT
log.dirs=broker$1
transaction.partition.verification.enable=false
PROPERTIES
  run_broker "$1"
}

# run_broker ID formats and starts a broker with the settings in $KAFKA_HOME/brokerID.properties.
run_broker() {
  local file=$KAFKA_HOME/broker$1.properties
  # kafka.sh would format each broker as a controller.
  [ "$1" = 1 ] || (cd "$KAFKA_HOME" &&
    "$kafka" run kafka.tools.StorageTool format --no-initial-controllers -t AAAAAAAAAAAAAAAAAAAAAQ -c "$file" >/dev/null)
  "$kafka" start "$file" | sed "/^[0-9]*$/d" # hides the pid, but not errors
}
