#!/bin/sh
# Writes an authority for kcoord's quorum, and a certificate for each host: certificates.sh HOST...
#
# kafka1.example.com gets kafka1.pem, which contains its key. An existing authority is used again, so the same command
# renews the certificates. It needs OpenSSL 3.
set -eu
[ $# -gt 0 ] || { echo 'certificates.sh: give the full name of each host' >&2; exit 2; }
umask 077

create() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc "$@"; }

[ -e quorum-ca.pem ] || create -days 3650 -subj /CN=kcoord-quorum -keyout quorum-ca.key -out quorum-ca.pem
for host; do
  name=${host%%.*}
  create -days 365 -subj "/CN=$host" -CA quorum-ca.pem -CAkey quorum-ca.key -keyout "$name.key" -out "$name.crt" \
    -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth,clientAuth -addext "subjectAltName=DNS:$host"
  cat "$name.key" "$name.crt" >"$name.pem"
  rm "$name.key" "$name.crt"
  echo "Wrote $name.pem for $host."
done
