# shellcheck shell=bash disable=SC2154
# Needs deploy/local/cluster.sh and ../frameworks/install.sh.

# Downloads SeaweedFS into the user's cache folder, and exports the path of its program for servers.py.
install_seaweedfs() {
  local seaweedfs=$cache/seaweedfs-4.18
  if [[ ! -f $seaweedfs/complete ]]; then
    command -v micromamba >/dev/null || cluster_fail "micromamba is missing, which downloads SeaweedFS"
    rm -rf "$seaweedfs"
    micromamba create --yes --quiet --prefix "$seaweedfs" --override-channels --channel conda-forge seaweedfs=4.18 </dev/null >&2
    touch "$seaweedfs/complete"
  fi
  export SEAWEEDFS=$seaweedfs/bin/weed
}
