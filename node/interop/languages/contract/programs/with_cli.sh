#!/bin/sh
# The command line in the suite for the contract of workers; see ../trial.py. The role `handle` is the command of `consume`.
set -eu

# Performs the job $3... in delivery $1, whose body has $2 bytes.
perform() {
  name=$3
  echo "start $name $1 $2"
  shift 3
  for step; do
    case $step in
      sleep=*) sleep "${step#*=}" ;;
      # A command outlives a consumer that is killed.
      wait=*) while [ ! -e "${step#*=}" ]; do kill -0 "$WORKER" 2>/dev/null || exit; sleep 0.5; done ;;
      watch) while kill -0 "$WORKER" 2>/dev/null; do sleep 0.5; done ;;
      need=*) [ -e "${step#*=}" ] ;;
      crash) kill -KILL "$WORKER"; exit ;;
      *) exit 65 ;;
    esac
  done
  echo "done $name"
}

# Prints the delivery count, the size of the body and the job of each line of JSON.
parse() {
  awk -F '"' '{
    size = 0
    for (i = 1; i < NF; i++) {
      if ($i == "job") job = $(i + 2)
      if ($i == "body") size = length($(i + 2))
      if ($i == "delivery_count") count = substr($(i + 1), 2) + 0
    }
    print count + 0, size, job
  }'
}

case $1 in
  handle)
    # shellcheck disable=SC2046 # one argument for each word
    perform $(parse)
    ;;
  work)
    limit=--exec-timeout=$5s
    [ "$5" != 0 ] || limit=
    export WORKER=$$ PROGRAM="$0"
    # shellcheck disable=SC2016 # for the shell of the command
    exec millstream consume "$2" billing --concurrency="$3" ${limit:+"$limit"} --exec='sh "$PROGRAM" handle'
    ;;
  send)
    body=$(head -c "$4" /dev/zero | tr '\0' x)
    for _ in $(seq "$3"); do printf '{"job":"sent","body":"%s"}\n' "$body"; done | millstream append "$2" --jsonl=- --timeout="$5s"
    ;;
  read) millstream range "$2" --output=json --timeout="$3s" | parse | cut -d ' ' -f 2 ;;
  policy) millstream policy set "$2" billing --max-deliveries=5 --dead-letter-stream="$2:dead" ;;
esac
