# shellcheck shell=bash
# Lets the nodes of `millstream dev`, and all that connect to them, use TLS and a user, as docs/operations/security.md
# describes. Sourced by the scripts of the clients.

# Creates certificates and a password in the folder $1. Nodes and clients find them by the variables. Further arguments
# are options of `millstream certs`.
secure_begin() {
  "$(cluster_binary millstream)" certs "$1" --hosts "$CLUSTER_HOST" "${@:2}" >/dev/null
  # As strict as the newest clients.
  openssl verify -x509_strict -purpose sslserver -CAfile "$1/ca.pem" "$1/$CLUSTER_HOST.pem" >/dev/null
  MILLSTREAM_PASSWORD=$(od -An -N 24 -tx1 /dev/urandom | tr -d ' \n')
  printf 'admin:%s\n' "$MILLSTREAM_PASSWORD" >"$1/admin"
  export MILLSTREAM_PASSWORD
  export MILLSTREAM_USER=admin
  export MILLSTREAM_ADMIN_FILE=$1/admin
  export MILLSTREAM_TLS_CA=$1/ca.pem
  export MILLSTREAM_TLS_CERT=$1/$CLUSTER_HOST.pem
  export MILLSTREAM_TLS_KEY=$1/$CLUSTER_HOST-key.pem
}
