#!/usr/bin/env bash
# Writes the stores in this folder with OpenSSL 3 and Java's keytool. The keys protect nothing.
set -euo pipefail
cd "$(dirname "$0")"
rm -f ./*.p12 ./*.jks
tmp=$(mktemp -d)
trap 'rm -r "$tmp"' EXIT
touch "$tmp/index"
printf '%s\n' '[ca]' "database=$tmp/index" rand_serial=yes policy=any copy_extensions=copy '[any]' CN=supplied >"$tmp/config"
new="openssl req -noenc -out $tmp/request"
# The dates are fixed, so that the tests also pass on a machine whose clock is behind.
sign="openssl ca -batch -config $tmp/config -name ca -in $tmp/request -outdir $tmp -keyfile $tmp/ca.key -md sha256
  -preserveDN -notext -startdate 19700101000000Z -enddate 21991231000000Z"
$new -newkey rsa:2048 -subj /CN=ca -keyout "$tmp/ca.key" -addext basicConstraints=CA:TRUE
$sign -selfsign -out ca.crt
$new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout plain.key -utf8 \
  -subj '/DC=org/O=Müller, "A" \+ B=#1 /OU=x+UID=7/CN=alice/emailAddress=a@b/serialNumber=1' \
  -addext basicConstraints=CA:FALSE -addext 'subjectAltName=IP:127.0.0.1,otherName:1.2.3;UTF8:alice'
$sign -cert ca.crt -out leaf.crt

openssl pkcs8 -topk8 -in plain.key -passout pass:key-secret -v2 aes256 -out pbes2.key
openssl pkcs8 -topk8 -in plain.key -passout pass:key-secret -v1 PBE-SHA1-3DES -out pbes1.key
openssl ec -in plain.key -passout pass:key-secret -aes128 -out traditional.key
export="openssl pkcs12 -export -inkey plain.key -in leaf.crt -certfile ca.crt -name leaf -passout pass:store-secret"
$export -out openssl.p12
$export -legacy -out legacy.p12
$export -iter 5000001 -nomaciter -certpbe NONE -out slow.p12
openssl pkcs8 -topk8 -in plain.key -passout pass:key-secret -scrypt -out scrypt.key
openssl pkcs8 -topk8 -in plain.key -passout pass:key-secret -scrypt -scrypt_p 9 -out slow-scrypt.key

copy="keytool -importkeystore -srckeystore openssl.p12 -srcstorepass store-secret -srcalias leaf -deststorepass store-secret"
trust="keytool -importcert -noprompt -alias CARoot -file ca.crt -storepass store-secret"
$trust -keystore trust.p12
$trust -keystore trust.jks -storetype JKS
$trust -keystore unprotected.p12 -J-Dkeystore.pkcs12.{certProtection,mac}Algorithm=NONE
cp trust.p12 keytool.p12
cp trust.jks keytool.jks
$copy -destkeystore keytool.p12
$copy -destkeystore keytool.jks -deststoretype JKS -destkeypass key-secret

# Key stores that serve as trust stores. keytool keeps the cipher of a store that it changes.
$copy -destkeystore chain.p12
openssl pkcs12 -export -inkey plain.key -in leaf.crt -passout pass:store-secret -certpbe PBE-SHA1-3DES -out imported-3des.p12
openssl pkcs12 -export -inkey plain.key -in leaf.crt -passout pass:store-secret -legacy -out imported-rc2.p12
$trust -keystore imported-3des.p12
$trust -keystore imported-rc2.p12
openssl req -x509 -noenc -newkey ed25519 -keyout "$tmp/other.key" -subj /CN=other -out "$tmp/other.crt"
cp chain.p12 other.p12
keytool -importcert -noprompt -alias other -file "$tmp/other.crt" -storepass store-secret -keystore other.p12
