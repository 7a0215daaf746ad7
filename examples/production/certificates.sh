#!/bin/sh
# Writes an authority for kcoord's quorum, and a certificate for each host: certificates.sh HOST...
#
# kafka1.example.com gets kafka1.pem, which contains its key. An existing authority is used again, so the same command
# renews a certificate, or issues one for a new machine. The name urn:kcoord:node marks it as a node's. It needs OpenSSL 3.
set -eu
[ $# -gt 0 ] || { echo 'certificates.sh: give the full name of each host' >&2; exit 2; }
umask 077

create() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc "$@"; }

if [ ! -e quorum-ca.pem ] && [ ! -e quorum-ca.key ]; then
  create -days 3650 -subj /CN=kcoord-quorum -keyout quorum-ca.key -out quorum-ca.pem
  echo 'Created a new authority. For a quorum that exists, run this script in the folder with its quorum-ca.key instead.'
elif [ ! -e quorum-ca.pem ] || [ ! -e quorum-ca.key ]; then
  echo 'certificates.sh: the authority needs both quorum-ca.pem and quorum-ca.key: put them into this folder' >&2
  exit 1
fi
for host; do
  name=${host%%.*}
  create -days 365 -subj "/CN=$host" -CA quorum-ca.pem -CAkey quorum-ca.key -keyout "$name.key" -out "$name.crt" \
    -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth,clientAuth \
    -addext "subjectAltName=DNS:$host,URI:urn:kcoord:node"
  cat "$name.key" "$name.crt" >"$name.pem"
  rm "$name.key" "$name.crt"
  echo "Wrote $name.pem for $host."
done
