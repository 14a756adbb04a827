#!/usr/bin/env bash
# Makes the certificates of the three replicas in ./private, valid for a year. Run it again
# to renew them: the authorities stay. Nodes trust private/ca.pem.
set -euo pipefail
cd "$(dirname "$0")"
mkdir -p private
chmod 700 private
cd private

key=(-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes)

# certificate AUTHORITY FILE SUBJECT-ALT-NAMES
certificate() {
  [ -e "$1.pem" ] || openssl req -x509 "${key[@]}" -days 3650 -subj "/CN=slim-cp $1" -keyout "$1.key" -out "$1.pem"
  openssl req -new "${key[@]}" -subj "/CN=${2%/*}" -keyout "$2.key" |
    openssl x509 -req -days 365 -CA "$1.pem" -CAkey "$1.key" -CAcreateserial -out "$2.pem" \
      -extfile <(printf 'subjectAltName=%s\nextendedKeyUsage=serverAuth,clientAuth\n' "$3")
}

for name in cp-1 cp-2 cp-3; do
  mkdir -p "$name"
  certificate ca "$name/southbound" "DNS:$name,DNS:slim-cp,DNS:localhost,IP:127.0.0.1"
  certificate cluster-ca "$name/cluster" "DNS:$name"
  cp cluster-ca.pem "$name"
  # The container runs as another user. On this machine the mode of ./private protects the keys.
  chmod -R a+rX "$name"
done
