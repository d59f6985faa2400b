# shellcheck shell=bash
# Downloads what the deployment tests need into the user's cache folder. The name of each folder depends on its contents, and the file
# `complete` marks a finished installation. Nothing is installed on the machine, because Debian's packages would start services.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/millstream

# Fills the folder $1 with the command $2..., which gets the folder as its last argument, unless that has been done.
install_once() {
  local folder=$1
  [[ ! -f $folder/complete ]] || return 0
  mkdir -p "$cache"
  (
    # Another test may be installing the same.
    flock 9
    [[ ! -f $folder/complete ]] || exit 0
    echo "installing $folder"
    rm -rf "$folder"
    trap 'tail -n 20 "$folder.log" >&2; echo "error: the installation has failed; see $folder.log" >&2' EXIT
    ("${@:2}" "$folder") </dev/null >"$folder.log" 2>&1
    trap - EXIT
    touch "$folder/complete"
    rm "$folder.log"
  ) 9>"$folder.lock"
}

# Sets `unpacked` to a folder with `usr` and `etc` of the Debian packages, and of those dependencies that the machine lacks.
install_packages() {
  local packages=(aardvark-dns buildah catatonit conntrack containerd containernetworking-plugins crun debootstrap iproute2 iptables jq
    netavark nftables openssl podman procps runc systemd-container)
  unpacked=$cache/deployment-packages-$(cat /etc/debian_version - <<<"${packages[*]}" | cksum | cut -d ' ' -f 1)
  install_once "$unpacked" unpack_packages "${packages[@]}"
}

unpack_packages() {
  local folder=${*: -1} name package
  mkdir -p "$folder"/{archives/partial,etc}
  for name in bin lib sbin; do
    mkdir -p "$folder/usr/$name"
    ln -s "usr/$name" "$folder/$name"
  done
  apt-get update -qq
  apt-get install -qq --yes --reinstall --no-install-recommends --download-only -o Debug::NoLocking=true \
    -o Dir::Cache::archives="$folder/archives" "${@:1:$#-1}"
  for package in "$folder"/archives/*.deb; do
    dpkg-deb --fsys-tarfile "$package" | tar --extract --keep-directory-symlink --directory="$folder"
  done
  rm -r "$folder/archives"
  # The installation of the package would create these.
  for name in ip{,6}tables{,-save,-restore}; do ln -s xtables-nft-multi "$folder/usr/sbin/$name"; done
}

# Sets `debian` to the directory of a minimal Debian with systemd. It has the release of this machine, because the programs need a
# C library that is not older.
install_debian() {
  local release
  # shellcheck source=/dev/null
  release=$(source /etc/os-release && echo "$VERSION_CODENAME")
  debian=$cache/debian-$release
  install_packages
  install_once "$debian" env "DEBOOTSTRAP_DIR=$unpacked/usr/share/debootstrap" "$unpacked/usr/sbin/debootstrap" --variant=minbase \
    --include=python3-venv,systemd "$release"
}

# Puts the programs of the conda-forge packages $2... into the PATH. $1 names their folder.
install_conda() {
  local folder
  folder=$cache/$1-$(cksum <<<"${*:2}" | cut -d ' ' -f 1)
  install_once "$folder" micromamba create --yes --quiet --override-channels --channel conda-forge "${@:2}" --prefix
  PATH=$folder/bin:$PATH
}

install_compose() { install_conda compose docker-compose=5.5.1; }

# MILLSTREAM_KUBERNETES: the version.
install_kubernetes() {
  install_conda kubernetes coredns=1.8.4 etcd=3.4.16 kubernetes-helm=4.2.0 \
    kubernetes-{client,node,server}="${MILLSTREAM_KUBERNETES:-1.34}"
}
