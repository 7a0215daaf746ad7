# Scripts that need brokers with SASL, TLS and an authorizer source this file, after brokers.sh and free-port.sh.
# They set $shared to the path of ../shared. test/securitytest/doc.go describes the listeners, users and files.

# make_certificate NAME [FLAGS...] writes NAME.crt, NAME.key, and NAME.pem with both.
make_certificate() {
  local file=$KAFKA_HOME/$1 out
  out=$(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj "/CN=$1" \
    -keyout "$file.key" -out "$file.crt" "${@:2}" 2>&1) || { echo "$out"; return 1; }
  cat "$file.key" "$file.crt" >"$file.pem"
}

make_certificates() {
  local name
  make_certificate ca
  make_certificate issuer
  for name in server admin alice none kcoord tried limited; do
    make_certificate "$name" -CA "$KAFKA_HOME/ca.crt" -CAkey "$KAFKA_HOME/ca.key" \
      -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1,DNS:localhost
  done
  cat "$KAFKA_HOME"/{ca,issuer}.crt >"$KAFKA_HOME/trust.pem"
}

# secured_properties ID CONTROLLER_PORT prints ../shared/security/broker.properties with free ports and more listeners.
secured_properties() {
  local name roles=broker listeners='' base
  for name in PLAINTEXT CLIENT REAUTH TLS SECURE; do listeners+=$name://127.0.0.1:$(free_port),; done
  [ "$1" != 1 ] || roles+=,controller listeners+=CONTROLLER://127.0.0.1:$2,
  base=$(sed "/^listeners=/d; /^log.dirs=/d; s|SERVER_PEM|server.pem|; s|TRUST_PEM|trust.pem|" "$shared/security/broker.properties")
  # The last line for a key wins.
  cat <<PROPERTIES
$base
$(sed -En 's/^listener.name.(client|tls(.ssl.keystore))/listener.name.secure\2/p' <<<"$base")
$(sed -n 's/^listener.name.client/listener.name.sidecar/p' <<<"$base")
$(sed -n 's/^listener.name.tls/listener.name.sidecartls/p' <<<"$base")
process.roles=$roles
node.id=$1
controller.quorum.bootstrap.servers=127.0.0.1:$2
listeners=${listeners}SIDECAR://127.0.0.1:$(free_port),SIDECARTLS://127.0.0.1:$(free_port)
advertised.listeners=${listeners}SIDECAR://127.0.0.1:$(free_port),SIDECARTLS://127.0.0.1:$(free_port)
$(grep ^listener.security.protocol.map= <<<"$base"),PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL,SIDECAR:SASL_PLAINTEXT,SIDECARTLS:SSL
ssl.principal.mapping.rules=RULE:^CN=([^,]*)\$/\$1/,DEFAULT
log.dirs=broker$1
log.cleaner.dedupe.buffer.size=8388608
num.network.threads=1
transaction.partition.verification.enable=false
PROPERTIES
}

# start_secured_brokers COUNT [SETTING...]
start_secured_brokers() {
  local id controller starting=()
  controller=$(free_port)
  make_certificates
  for id in $(seq "$1"); do
    { secured_properties "$id" "$controller"; printf '%s\n' "${@:2}"; } >"$KAFKA_HOME/broker$id.properties"
    run_broker "$id" &
    starting+=($!)
  done
  for id in "${starting[@]}"; do wait "$id"; done
}
