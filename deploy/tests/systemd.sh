#!/usr/bin/env bash
# Installs the Debian package on three machines with systemd, with TLS and users, as the manual says. While an application works, it
# tests a rollout, a wrong configuration, a power failure with late disks, a lost disk and a lost majority. See common.sh for the
# variables. Exits with code 77 (skipped) without root or namespaces.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/machines.sh
source "$here/machines.sh"
require_sandbox
install_debian
enter_sandbox "$@"

data=/var/lib/private/millstream
config=/etc/millstream/node.toml
hosts=(stream-{1,2,3}.example.net)
# The id of the node on each machine.
ids=([1]=1 [2]=2 [3]=3)
last_id=3

on_failure() {
  local n
  for n in 1 2 3; do on "$n" journalctl --unit millstream-node --lines 20 --no-pager >"$work/node-$n.log"; done
  millstream cluster health
}

is_healthy() { millstream --output text cluster health | grep '^healthy: .*members: 3'; }

recovers() {
  wait_for is_healthy
  application_progress
}

# Sets `leader` to the number of the machine that leads, and `followers` to those of the others.
find_leader() {
  local n id
  wait_for is_healthy
  id=$(sed -E 's/^healthy: node ([0-9]+) leads.*/\1/' "$work/wait.log")
  followers=()
  for n in 1 2 3; do
    if [[ ${ids[n]} == "$id" ]]; then leader=$n; else followers+=("$n"); fi
  done
  ((${#followers[@]} == 2)) || cluster_fail "no machine has the node $id"
}

has_restarted() { (($(on "$1" systemctl show --value --property NRestarts millstream-node) >= $2)); }

# The package of the release, or else one without its manual pages that is not compressed.
build_package() {
  local tree=$work/tree version
  if [[ -n $release_files ]]; then
    cp "$release_files"/millstream_*.deb "$work/share/millstream.deb"
    return
  fi
  version=$(millstream --version)
  install -D -t "$tree/bin" "$programs"/*
  install -D -m 644 -t "$tree/lib/systemd/system" "$here/../systemd/millstream-node.service"
  install -D -m 644 -t "$tree/share/doc/millstream" "$here/../package/node.toml"
  "$here/../package/deb.sh" "$tree" "${version##* }" 2.34 "$work/share/millstream.deb" -Znone
  rm -r "$tree"
}

# A directory takes the place of the disk. It is there once /run/disk-arrived exists. Only machine 3 does not have it in /etc/fstab.
add_disk() {
  on "$1" mkdir -m 700 -p /disk /var/lib/private "$data"
  on "$1" touch /run/disk-arrived
  if (($1 == 3)); then
    on "$1" mount --bind /disk "$data"
    return
  fi
  on "$1" tee /etc/systemd/system/disk.service >/dev/null <<'UNIT'
[Unit]
DefaultDependencies=no
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'until [ -e /run/disk-arrived ]; do sleep 0.2; done'
UNIT
  on "$1" tee -a /etc/fstab >/dev/null <<<"/disk $data none bind,nofail,x-systemd.requires=disk.service 0 0"
  on "$1" systemctl daemon-reload
}

# docs/operations/install.md and docs/operations/security.md.
install_node() {
  local host=stream-$1.example.net
  on "$1" apt-get install --yes /share/millstream.deb >"$work/apt.log" 2>&1
  on "$1" install -D -m 644 -t /etc/millstream /share/certs/ca.pem "/share/certs/$host.pem"
  on "$1" install -o millstream-node -m 400 -t /etc/millstream /share/certs/{admin,cluster-secret,metrics-token} "/share/certs/$host-key.pem"
  on "$1" tee "$config" >/dev/null <<TOML
node-id = $1
initial-members = "1=stream-1.example.net:7421,2=stream-2.example.net:7421,3=stream-3.example.net:7421"
listen = "0.0.0.0:7420"
peer-listen = "0.0.0.0:7421"
resp-listen = "0.0.0.0:7379"
http-listen = "0.0.0.0:7480"
tls-cert = "/etc/millstream/$host.pem"
tls-key = "/etc/millstream/$host-key.pem"
tls-ca = "/etc/millstream/ca.pem"
admin-file = "/etc/millstream/admin"
cluster-secret-file = "/etc/millstream/cluster-secret"
metrics-token-file = "/etc/millstream/metrics-token"
TOML
  on "$1" millstream-node config check "$config" >"$work/check.log" 2>&1
  if grep -i warning "$work/check.log"; then cluster_fail "the settings of the manual should get no warning"; fi
  add_disk "$1"
  on "$1" systemctl enable --quiet --now millstream-node
}

install_cluster() {
  local n certs=$work/share/certs
  create_machines
  build_package
  power_on 1 2 3
  millstream certs "$certs" --hosts "$(cluster_join "${hosts[@]}")" >/dev/null
  MILLSTREAM_PASSWORD=$(openssl rand -hex 32)
  echo "admin:$MILLSTREAM_PASSWORD" >"$certs/admin"
  openssl rand -hex 32 >"$certs/cluster-secret"
  openssl rand -hex 32 >"$certs/metrics-token"
  for n in 1 2 3; do install_node "$n"; done

  MILLSTREAM_ENDPOINTS=$(cluster_join "${hosts[@]}")
  export MILLSTREAM_ENDPOINTS MILLSTREAM_PASSWORD MILLSTREAM_USER=admin MILLSTREAM_TLS_CA=$certs/ca.pem
  wait_for is_healthy
  wait_for has_metric "${hosts[0]}" "$(<"$certs/metrics-token")" has_leader 1.0
  # The final check of the manual, by an operator who is not root.
  wait_for on 1 runuser -u nobody -- env MILLSTREAM_TLS_CA=/etc/millstream/ca.pem MILLSTREAM_USER=admin \
    "MILLSTREAM_PASSWORD=$MILLSTREAM_PASSWORD" millstream cluster health

  openssl rand -hex 32 >"$work/shop-password"
  millstream users set --add-password-file "$work/shop-password" shop on '~orders-*' +@stream +@connection +@transaction -@dangerous \
    +info >/dev/null
  application_start --grpc "$MILLSTREAM_ENDPOINTS" --redis "$(cluster_join "${hosts[@]/%/:7379}")" --tls-ca "$certs/ca.pem" \
    --user shop --password-file "$work/shop-password"
}

# docs/operations/upgrade.md.
test_rollout() {
  local n
  find_leader
  for n in "${followers[@]}" "$leader"; do
    on "$n" apt-get install --yes --reinstall /share/millstream.deb >"$work/apt.log" 2>&1
    on "$n" systemctl restart millstream-node
    wait_for on "$n" millstream-node health 127.0.0.1:7480
    recovers
  done
}

test_wrong_configuration() {
  on 2 sed -i 's/-key.pem/-missing.pem/' "$config"
  if on 2 systemctl restart millstream-node 2>/dev/null; then cluster_fail "systemctl should report the failed start"; fi
  # More than systemd permits by default.
  wait_for has_restarted 2 6
  on 2 journalctl --unit millstream-node | grep -- -missing.pem >/dev/null
  application_progress
  on 2 sed -i 's/-missing.pem/-key.pem/' "$config"
  recovers
}

# Whether the start of machine $1 can go no further without its disk.
waits_for_disk() { [[ $(on "$1" systemctl list-jobs --no-legend | awk '$4 == "running" { print $2 }') == disk.service ]]; }

test_late_disks() {
  local n
  cut_power 1 2 3
  power_on 1 2 3
  wait_for waits_for_disk 1
  wait_for waits_for_disk 2
  wait_for has_restarted 3 1
  for n in 1 2 3; do
    if on "$n" systemctl --quiet is-active millstream-node; then cluster_fail "node $n runs without its disk"; fi
    [[ -z $(on "$n" ls -A "$data") ]] || cluster_fail "node $n has written into the mount point"
  done
  on 1 touch /run/disk-arrived
  on 2 touch /run/disk-arrived
  application_progress
  on 3 mount --bind /disk "$data"
  recovers
}

lose_disk() {
  on "$1" systemctl kill --signal KILL millstream-node
  on "$1" systemctl stop millstream-node
  on "$1" find /disk -mindepth 1 -delete
}

# docs/operations/membership.md.
join_with_new_id() {
  local address=stream-$1.example.net:7421
  ids[$1]=$((++last_id))
  on "$1" sed -i -E '/^(node-id|join|peer-advertise) /d' "$config"
  printf 'node-id = %s\njoin = true\npeer-advertise = "%s"\n' "$last_id" "$address" | on "$1" tee -a "$config" >/dev/null
  on "$1" systemctl start millstream-node
  wait_for millstream cluster add "$last_id" "$address"
  wait_for millstream cluster promote "$last_id"
}

test_lost_disk() {
  local old_id
  find_leader
  old_id=${ids[leader]}
  lose_disk "$leader"
  application_progress
  join_with_new_id "$leader"
  wait_for millstream cluster remove "$old_id" --yes
  recovers
}

# docs/operations/backup.md. The leader survives, because only it is sure to have each acknowledged write.
test_lost_majority() {
  find_leader
  lose_disk "${followers[0]}"
  lose_disk "${followers[1]}"

  on "$leader" systemctl stop millstream-node
  on "$leader" sh -euc "
    millstream-node backup /var/backups/last.backup --data-dir $data --scratch /var/tmp
    mkdir -m 700 /var/backups/millstream-old
    mv $data/* /var/backups/millstream-old
    millstream-node restore /var/backups/last.backup --data-dir $data \
      --node-id ${ids[leader]} --peer-advertise stream-$leader.example.net:7421
    chown -R --reference=/var/backups/millstream-old/identity $data" >"$work/restore.log" 2>&1
  on "$leader" systemctl start millstream-node
  wait_for millstream cluster release
  application_progress
  join_with_new_id "${followers[0]}"
  join_with_new_id "${followers[1]}"
  recovers
}

step "installing"
install_cluster
step "a rollout"
test_rollout
step "a wrong configuration, which is corrected later"
test_wrong_configuration
step "a power failure of all machines, whose disks return late"
test_late_disks
step "a lost disk"
test_lost_disk
step "a lost majority"
test_lost_majority
application_verdict
step "passed"
