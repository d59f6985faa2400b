#!/usr/bin/env bash
# Runs a command with its own network, mounts, processes and control groups. The sandbox has no link to the network of the machine.
# Its /etc, /opt, /usr and /var are copies on write, which include the packages of install.sh. Kernel settings are read-only, except
# those of its network. All its processes end with the command, or with this script. Needs root.
#
# Usage: sandbox.sh FOLDER COMMAND...     FOLDER must not exist. It holds the changed files until the end.
set -euo pipefail

# Prints the control groups for the sandbox. They are below those of the caller, whose limits thus still apply.
control_groups() {
  local name path
  while IFS=: read -r _ name path; do
    name=${name#name=}
    if [[ -z $name && -d /sys/fs/cgroup/unified ]]; then name=unified; fi
    echo "/sys/fs/cgroup/$name${path%/}/millstream-sandbox-$$"
  done </proc/self/cgroup
}

mount_control_groups() {
  local name
  if (($(wc -l </proc/self/cgroup) == 1)); then
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    # In version 2, only a group without processes can pass its controllers on.
    mkdir /sys/fs/cgroup/init
    echo $$ >/sys/fs/cgroup/init/cgroup.procs
    return
  fi
  mount -t tmpfs tmpfs /sys/fs/cgroup
  while IFS=: read -r _ name _; do
    case $name in
      '') mount --mkdir -t cgroup2 cgroup2 /sys/fs/cgroup/unified ;;
      name=*) mount --mkdir -t cgroup -o "none,$name" cgroup "/sys/fs/cgroup/${name#name=}" ;;
      *) mount --mkdir -t cgroup -o "$name" cgroup "/sys/fs/cgroup/$name" ;;
    esac
  done </proc/self/cgroup
}

# Prepares the namespaces, in their first process.
prepare() {
  local top lower
  for top in etc opt usr var; do
    lower=/$top
    if [[ -d $unpacked/$top ]]; then lower=$unpacked/$top:$lower; fi
    mkdir -p "$folder/$top"/{upper,work}
    mount -t overlay -o "lowerdir=$lower,upperdir=$folder/$top/upper,workdir=$folder/$top/work" overlay "/$top"
  done
  mount -t tmpfs -o mode=755 tmpfs /run
  mount -t sysfs sysfs /sys
  mount_control_groups
  mount -o remount,bind,ro /sys
  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net
  mount -o remount,bind,ro /proc/sys
  # The kubelet needs shared mounts. They are shared only within the sandbox, because unshare has made them private before.
  mount --make-rshared /
  hostname sandbox
  rm -f /etc/hosts /etc/resolv.conf
  echo '127.0.0.1 localhost sandbox' >/etc/hosts
  echo 'nameserver 127.0.0.1' >/etc/resolv.conf
  ip link set lo up
}

# shellcheck disable=SC2317,SC2329 # called by the trap
clean_up() {
  local status=$? group job deadline=$((SECONDS + 60))
  trap '' HUP INT TERM
  for job in $(jobs -pr); do kill -KILL "$job"; done
  wait 2>/dev/null
  while read -r group; do
    # A group can be removed once its processes have ended.
    until [[ ! -d $group ]] || find "$group" -depth -type d -exec rmdir {} + 2>/dev/null; do
      ((SECONDS < deadline)) || { echo "error: $group is still in use" >&2 && exit 1; }
      sleep 0.1
    done
  done <"$folder/groups"
  rm -rf "$folder"
  exit "$status"
}

case ${1:-} in
  --join)
    while read -r group; do echo $$ >"$group/cgroup.procs"; done <"$2/groups"
    exec unshare --cgroup "$0" --prepare "${@:2}"
    ;;
  --prepare)
    folder=$2 unpacked=$3
    export PATH=$PATH:/usr/sbin
    prepare
    exec catatonit -- "${@:4}"
    ;;
esac

if (($# < 2)) || [[ $1 == -* ]]; then
  echo "error: usage: sandbox.sh FOLDER COMMAND..." >&2
  exit 2
fi
# shellcheck source=SCRIPTDIR/install.sh
source "$(dirname "${BASH_SOURCE[0]}")/install.sh"
install_packages
folder=$(realpath --canonicalize-missing "$1")
mkdir "$folder"
control_groups >"$folder/groups"
trap clean_up EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM
while read -r group; do
  mkdir "$group"
  # In version 1, a new cpuset has no CPU.
  if [[ -f $group/cpuset.mems && -f $group/tasks ]]; then cp "$group"/../cpuset.{cpus,mems} "$group"; fi
  # By default, the whole group would get the CPU time of one process on a busy machine.
  if [[ -f $group/cpu.shares ]]; then echo $((8 * 1024)) >"$group/cpu.shares"; fi
  if [[ -f $group/cpu.weight ]]; then echo $((8 * 100)) >"$group/cpu.weight"; fi
done <"$folder/groups"
# In the background, because the shell delays traps until a foreground job has ended.
setpriv --pdeathsig KILL unshare --net --mount --pid --uts --ipc --fork --kill-child --mount-proc \
  "$0" --join "$folder" "$unpacked" "${@:2}" <&0 &
wait $!
