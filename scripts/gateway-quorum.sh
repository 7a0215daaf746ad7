# start_gateways KCOORD DIR PORT FLAGS... starts a quorum of three gateways in front of broker 1, as jobs of this shell.
# Node 3 is a follower and listens on PORT. The function sets leader_pid, and follower_admin to node 3's admin address.
start_gateways() {
  local kcoord=$1 dir=$2 port=$3 id format=--standalone join=() listen=0
  shift 3
  for id in 1 2 3; do
    [ "$id" != 3 ] || listen=$port
    "$kcoord" storage format --data "$dir/gateway$id" --cluster-id AAAAAAAAAAAAAAAAAAAAAg --set "quorum.node.id=$id" "$format" >/dev/null
    # The long timeout keeps node 1 the leader on a busy machine.
    "$kcoord" serve --data "$dir/gateway$id" --listen "127.0.0.1:$listen" --admin 127.0.0.1:0 --http 127.0.0.1:0 --log-format json \
      --set gateway.listen=1=127.0.0.1:0 --set quorum.listen=127.0.0.1:0 --set quorum.fetch.timeout.ms=1000 "${join[@]}" "$@" \
      >>"$dir/kcoord.log" 2>&1 </dev/null &
    [ "$id" != 1 ] || leader_pid=$!
    await_voter "$dir" "$id" || { tail -n 20 "$dir/kcoord.log"; return 1; }
    format=--no-initial-controllers
    join=(--set quorum.auto.join.enable=true --set "quorum.bootstrap.servers=$(gateway_address "$dir" 1 quorum)")
  done
  follower_admin=$(gateway_address "$dir" 3 admin)
}

# gateway_address DIR NODE NAME prints an address from the line that a node logs at its start.
gateway_address() {
  sed -n "/\"node\":$2,.*kcoord has started/s/.*\"$3\":\"\([^\"]*\)\".*/\1/p" "$1/kcoord.log"
}

await_voter() {
  local http
  for _ in $(seq 600); do
    sleep 0.1
    http=$(gateway_address "$1" "$2" http)
    [[ $(curl -s --noproxy '*' "http://$http/readyz" "http://$http/metrics") == ok*"{kind=\"voter\"} $2"* ]] && return
  done
  return 1
}
