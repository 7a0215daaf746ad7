# Scripts that start servers source this file.

# free_port: prints an unused port. It is below the range for outgoing connections, so that it is still free when a
# server restarts. No call prints the same port again within an hour, even in another script.
free_port() {
  local p taken=${TMPDIR:-/tmp}/kcoord-ports-$UID
  mkdir -p "$taken"
  find "$taken" -mindepth 1 -type d -mmin +60 -delete 2>/dev/null || true
  for p in $(shuf -i 20000-29999 -n 50); do
    mkdir "$taken/$p" 2>/dev/null || continue
    (exec 3<>"/dev/tcp/127.0.0.1/$p") 2>/dev/null || { echo "$p"; return; }
  done
  return 1
}
