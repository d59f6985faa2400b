#!/usr/bin/env bash
# The steps of `run.sh --demo`, which runs this script in `millstream dev chaos`: an order pipeline whose leader is killed, a
# partition, and a deletion that is undone. The arguments are the program `millstream` and the command of the pipeline.
set -euo pipefail

program=${1:?this script is a part of run.sh --demo}
: "${MILLSTREAM_ENDPOINTS:?this script is a part of run.sh --demo}"

# Prints a command and its output.
show() {
  echo "\$ millstream $*"
  "$program" --output text "$@"
}

checksum() { { "$program" range orders && "$program" group list orders; } | cksum; }

# Appends an entry through the Redis port of node $1, prints the reply, and succeeds if it is an id. Returns 1 for an error of the
# node, and 2 without a reply.
append_at() {
  local addresses reply status=2
  IFS=, read -r -a addresses <<<"$MILLSTREAM_REDIS_ADDRESSES"
  local address=${addresses[$1 - 1]}
  exec 3<>"/dev/tcp/${address%:*}/${address##*:}" || return 2
  printf 'XADD greetings * through node-%d\r\n' "$1" >&3
  read -r -t 30 -u 3 reply || reply="no reply"
  if [[ $reply == \$* ]]; then read -r -u 3 reply && status=0; fi
  if [[ $reply == -* ]]; then status=1; fi
  exec 3>&-
  echo "XADD at node $1: ${reply%$'\r'}"
  return "$status"
}

# Repeats a command until it succeeds, at most 30 times.
eventually() {
  for _ in {1..29}; do
    if "$@"; then return; fi
    sleep 1
  done
  "$@"
}

"${@:2}" --endpoints "$MILLSTREAM_ENDPOINTS" --cluster-dir "$MILLSTREAM_LOCAL_DIR"

# The node that the pipeline has killed must be back, because the next fault leaves no other one to spare.
eventually "$program" cluster health >/dev/null

printf '\nThe network cuts the leader off from the other nodes, while clients still write to it:\n'
echo '$ millstream dev isolate leader'
isolated=$("$program" --output text dev isolate leader)
leader=${isolated##* }
status=0
append_at "$leader" || status=$?
if ((status != 1)); then
  echo "error: a leader without a majority must answer a write with an error" >&2
  exit 1
fi
echo "Node $leader acknowledges nothing. The other two have elected a leader, and accept writes:"
eventually append_at $((leader % 3 + 1))
show dev status
echo '$ millstream dev heal'
"$program" dev heal >/dev/null
eventually append_at "$leader"
show range greetings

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
