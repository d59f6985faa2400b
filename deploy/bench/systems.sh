# shellcheck shell=bash disable=SC2034,SC2154
# Starts and stops the systems that compare.sh and queue.sh measure. Only one system runs at a time, so SERVERS_PIDS has its processes.
#
# Each start_ function sets `leader` to the address for writes, `leader_pid` to that server's process, and `append` to the load of
# millstream-bench-load that appends. With several servers, it also sets `survivor` to the address of another one.

# $1 is the index of the leader among the other arguments, which are the addresses of the three servers.
note_leader() {
  local addresses=("${@:2}")
  leader=${addresses[$1]} leader_pid=${SERVERS_PIDS[$1]} survivor=${addresses[($1 + 1) % 3]}
}

# Runs the command after $1 in the background, as the server with the name $1.
spawn() {
  "${@:2}" </dev/null >"$SERVERS_DIR/$1.log" 2>&1 &
  SERVERS_PIDS+=("$!")
}

# Sets `clients` and `peers` to three free addresses each.
pick_addresses() {
  local i
  for i in 0 1 2; do
    servers_pick_port && clients[i]=$SERVERS_HOST:$SERVERS_PORT
    servers_pick_port && peers[i]=$SERVERS_HOST:$SERVERS_PORT
  done
}

# Repeats the command after $1 until it succeeds. After 300 attempts, fails with the message $1.
await() {
  local attempt
  for ((attempt = 0; attempt < 300; attempt++)); do
    ! "${@:2}" || return 0
    sleep 0.1
  done
  servers_fail "$1"
}

start_nodes() {
  local index
  servers_start_nodes nodes 3
  index=$(leader_index)
  note_leader "$index" "${SERVERS_RESP_PORTS[@]/#/$SERVERS_HOST:}"
  append=xadd
}

start_other() { SERVERS_NODE=$other_node start_nodes; }

start_redis() {
  # With the default limit, a primary disconnects a replica that falls behind, and then sends it a snapshot.
  servers_start_redis redis "${durable[@]}" --repl-diskless-sync-delay 0 --client-output-buffer-limit 'replica 0 0 0'
  leader=$SERVERS_HOST:$SERVERS_PORT leader_pid=${SERVERS_PIDS[0]} append=xadd
}

start_waitaof() {
  local i
  start_redis
  # By default, an idle Redis notices the timeout of a WAITAOF only every 100 ms.
  redis-cli -e -h "$SERVERS_HOST" -p "${leader##*:}" config set hz 500 >/dev/null
  for i in 1 2; do servers_start_redis "replica-$i" "${durable[@]}" --replicaof "$SERVERS_HOST" "${leader##*:}"; done
  [[ $(printf 'SET ready 1\nWAITAOF 1 2 30000\n' | redis-cli -h "$SERVERS_HOST" -p "${leader##*:}" | tail -n 1) == 2 ]] ||
    servers_fail "the replicas of Redis do not follow"
  append=xadd-waitaof
}

sentinel_knows_all() { [[ $(redis-cli -h "$SERVERS_HOST" -p "$1" info sentinel 2>&1) == *slaves=2,sentinels=3* ]]; }

# The timeout is 1 s, like that of etcd. With the default of 30 s, the pause would show only that setting.
start_sentinel() {
  local i port ports=()
  start_waitaof
  for i in 0 1 2; do
    servers_pick_port && ports+=("$SERVERS_PORT")
    cat >"$SERVERS_DIR/sentinel-$i.conf" <<TEXT
port $SERVERS_PORT
bind $SERVERS_HOST
sentinel monitor bench $SERVERS_HOST ${leader##*:} 2
sentinel down-after-milliseconds bench 1000
sentinel failover-timeout bench 2000
TEXT
    spawn "sentinel-$i" "$SERVERS_REDIS" "$SERVERS_DIR/sentinel-$i.conf" --sentinel
  done
  for port in "${ports[@]}"; do await "the Sentinels do not find each other" sentinel_knows_all "$port"; done
  survivor=$SERVERS_HOST:${ports[0]}
}

start_nats() {
  local i clients=() peers=() name
  pick_addresses
  for i in 0 1 2; do
    cat >"$SERVERS_DIR/nats-$i.conf" <<TEXT
server_name: n$i
listen: "${clients[i]}"
jetstream { store_dir: "$SERVERS_DIR/nats-$i", sync_interval: always }
cluster { name: bench, listen: "${peers[i]}", routes: [$(cluster_join "${peers[@]/#/nats://}")] }
TEXT
    spawn "nats-$i" nats-server --config "$SERVERS_DIR/nats-$i.conf"
  done
  for i in 0 1 2; do servers_await "${clients[i]##*:}" "${SERVERS_PIDS[i]}" "$SERVERS_DIR/nats-$i.log"; done
  name=$("$generator" nats-create "${clients[0]}")
  note_leader "${name#n}" "${clients[@]}"
  append=nats
}

find_etcd_leader() {
  local i status
  for i in 0 1 2; do
    status=$(etcdctl --endpoints "${clients[i]}" --write-out json endpoint status 2>&1) || continue
    [[ $status =~ \"member_id\":([0-9]+).*\"leader\":([0-9]+) && ${BASH_REMATCH[1]} == "${BASH_REMATCH[2]}" ]] || continue
    note_leader "$i" "${clients[@]}"
    return 0
  done
  return 1
}

start_etcd() {
  local i clients=() peers=()
  pick_addresses
  for i in 0 1 2; do
    spawn "etcd-$i" etcd --name "n$i" --data-dir "$SERVERS_DIR/etcd-$i" --log-level error \
      --listen-client-urls "http://${clients[i]}" --advertise-client-urls "http://${clients[i]}" \
      --listen-peer-urls "http://${peers[i]}" --initial-advertise-peer-urls "http://${peers[i]}" \
      --initial-cluster "n0=http://${peers[0]},n1=http://${peers[1]},n2=http://${peers[2]}"
  done
  for i in 0 1 2; do servers_await "${clients[i]##*:}" "${SERVERS_PIDS[i]}" "$SERVERS_DIR/etcd-$i.log"; done
  await "no member of etcd leads" find_etcd_leader
  append=etcd
}

# It has no load in millstream-bench-load, and any node can lead a queue. So this sets only `leader`, to the first node, and `pids`.
start_rabbitmq() {
  local i clients=() peers=() folder=$SERVERS_DIR/rabbitmq deadline=$((SECONDS + 60))
  pick_addresses
  # Erlang would start its name server as a daemon, which listens on all interfaces and outlives the benchmark.
  servers_pick_port
  spawn epmd epmd -address "$SERVERS_HOST" -port "$SERVERS_PORT"
  servers_await "$SERVERS_PORT" "$!" "$SERVERS_DIR/epmd.log"
  # With RABBITMQ_ALLOW_INPUT, the start script replaces itself with the server.
  local in_erlang=(env "HOME=$folder" "ERL_EPMD_PORT=$SERVERS_PORT" RABBITMQ_ALLOW_INPUT=1 LC_ALL=C.UTF-8
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-noinput "ERL_AFLAGS=-start_epmd false -kernel inet_dist_use_interface {${SERVERS_HOST//./,}}")
  mkdir "$folder"
  (umask 277 && head -c 15 /dev/urandom | base32 >"$folder/.erlang.cookie")
  leader=${clients[0]} pids=()
  for i in 0 1 2; do
    cat >"$folder/$i.conf" <<TEXT
listeners.tcp.default = ${clients[i]}
cluster_formation.peer_discovery_backend = classic_config
cluster_formation.classic_config.nodes.0 = n0@localhost
cluster_formation.classic_config.nodes.1 = n1@localhost
cluster_formation.classic_config.nodes.2 = n2@localhost
TEXT
    spawn "rabbitmq-$i" "${in_erlang[@]}" "RABBITMQ_NODENAME=n$i@localhost" "RABBITMQ_DIST_PORT=${peers[i]##*:}" \
      "RABBITMQ_CONFIG_FILE=$folder/$i.conf" "RABBITMQ_MNESIA_BASE=$folder/data" "RABBITMQ_LOG_BASE=$folder" \
      "RABBITMQ_ENABLED_PLUGINS_FILE=$folder/plugins" rabbitmq-server
    pids+=("$!")
  done
  # On a busy machine, the start takes longer than servers_await waits.
  while ((SECONDS < deadline)) && kill -0 "${pids[0]}" && ! servers_listens "${leader##*:}"; do sleep 0.5; done
  for i in 0 1 2; do servers_await "${clients[i]##*:}" "${pids[i]}" "$SERVERS_DIR/rabbitmq-$i.log"; done
  "${in_erlang[@]}" rabbitmqctl --quiet --node n0@localhost await_online_nodes 3 --timeout 30 </dev/null >&2
}

# Kills the servers and deletes their data. The sync keeps the work of that deletion out of the next measurement.
remove_system() {
  {
    kill -KILL "${SERVERS_PIDS[@]}" || true
    servers_stop
  } 2>/dev/null
  rm -rf "${SERVERS_DIR:?}"/*
  await_quiet_disk
}

# Waits until the servers have used less than a tenth of a core for a second, so that deferred work counts. At most a minute.
await_idle() {
  local before waited
  for ((waited = 0; waited < 60; waited++)); do
    before=$(cpu_micros "${SERVERS_PIDS[@]}")
    sleep 1
    (($(cpu_micros "${SERVERS_PIDS[@]}") - before >= 100000)) || return 0
  done
}

# Prints the anonymous memory of the process $1 in bytes.
anonymous_memory() { awk '/^RssAnon/ { printf "%.0f", $2 * 1024 }' "/proc/$1/status"; }
