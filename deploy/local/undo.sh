#!/usr/bin/env bash
# The last part of `run.sh --demo`: deletes the stream "orders" of the cluster at MILLSTREAM_ENDPOINTS, and recovers it from the
# archive. Fails unless its entries and groups are as before. The argument is the program `millstream`.
set -euo pipefail

program=${1:?this script is a part of run.sh --demo}
: "${MILLSTREAM_ENDPOINTS:?this script is a part of run.sh --demo}"

# Prints a command and its output.
show() {
  echo "\$ millstream $*"
  "$program" --output text "$@"
}

checksum() { { "$program" range orders && "$program" group list orders; } | cksum; }

before=$(checksum)
printf '\nAn operator deletes the orders by mistake, and gets them back:\n'
show archive verify
show delete-stream orders
history=$(show history orders)
echo "$history"
show recover orders --before-index "${history##* }"
if [[ $(checksum) != "$before" ]]; then
  echo "error: the recovered stream differs from the deleted one" >&2
  exit 1
fi
echo "All entries and groups are as before."
