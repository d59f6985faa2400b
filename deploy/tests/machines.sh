# shellcheck shell=bash disable=SC2154
# Three Debian machines with systemd in the sandbox, stream-1.example.net to stream-3.example.net. Their files survive a restart, and
# they see the folder `share` of `work` as /share. Needs install_debian.

create_machines() {
  local n machine
  mkdir -p "$work/share"
  ip link add machines type bridge
  ip address add 10.77.0.100/24 dev machines
  ip link set machines up
  for n in 1 2 3; do echo "10.77.0.$n stream-$n.example.net" >>/etc/hosts; done
  for n in 1 2 3; do
    machine=$work/machine-$n
    mkdir -p "$machine"/{upper,work,root}
    mount -t overlay -o "lowerdir=$debian,upperdir=$machine/upper,workdir=$machine/work" overlay "$machine/root"
    cp /etc/hosts "$machine/root/etc/hosts"
    echo "stream-$n" >"$machine/root/etc/hostname"
    tr -d - </proc/sys/kernel/random/uuid >"$machine/root/etc/machine-id"
    ip netns add "machine-$n"
    ip link add "machine-$n" type veth peer eth0 netns "machine-$n"
    ip link set "machine-$n" master machines up
    ip -n "machine-$n" address add "10.77.0.$n/24" dev eth0
    ip -n "machine-$n" link set eth0 up
    ip -n "machine-$n" link set lo up
  done
}

# Starts the machines $@, and waits until their systemd starts the ordinary services.
power_on() {
  local n
  for n; do
    (
      # With --keep-unit, each machine needs a control group of its own.
      for group in /sys/fs/cgroup{,/systemd,/unified}; do
        if [[ -f $group/cgroup.procs ]]; then mkdir -p "$group/machine-$n" && echo "$BASHPID" >"$group/machine-$n/cgroup.procs"; fi
      done
      exec systemd-nspawn --quiet --directory="$work/machine-$n/root" --machine="stream-$n" --register=no --keep-unit \
        --network-namespace-path="/run/netns/machine-$n" --console=passive --resolv-conf=off --bind="$work/share:/share" --boot
    ) </dev/null >>"$work/machines.log" 2>&1 &
    echo $! >"$work/machine-$n/pid"
  done
  for n; do wait_for on "$n" systemctl is-active basic.target; done
}

systemd_of() { pgrep --parent "$(<"$work/machine-$1/pid")" --exact systemd; }

# Ends all processes of the machines $@ at once.
cut_power() {
  local n processes=()
  for n; do processes+=("$(systemd_of "$n")"); done
  kill -KILL "${processes[@]}"
  for n; do wait "$(<"$work/machine-$n/pid")" || true; done
}

# Runs the command $2... as root on machine $1.
on() {
  local systemd
  systemd=$(systemd_of "$1") || return
  nsenter --target "$systemd" --mount --uts --ipc --net --pid --root --wdns=/ env -i PATH=/usr/sbin:/usr/bin HOME=/root "${@:2}"
}
