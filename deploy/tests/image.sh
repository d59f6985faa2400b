# shellcheck shell=bash disable=SC2154
# Builds the images of deploy/Containerfile in the sandbox, without a registry and without a compiler. Sourced by common.sh.

configure_podman() {
  mkdir -p /etc/containers "$work/bin"
  ln -s /usr/bin/podman "$work/bin/docker"
  PATH=$work/bin:$PATH
  cat >/etc/containers/storage.conf <<CONF
[storage]
driver = "overlay"
runroot = "/run/containers"
graphroot = "$work/containers"
CONF
  # The sandbox has no systemd.
  cat >/etc/containers/containers.conf <<CONF
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
[containers]
log_driver = "k8s-file"
[network]
network_backend = "netavark"
CONF
}

# An image whose `cargo` copies the built programs takes the place of the base image.
import_base_image() {
  local base=$work/base tools=(/usr/bin/{bash,cp,env,grep,install,mkdir,rm,sh,sort,true,xargs})
  mkdir -p "$base"/{dist,tmp}
  cp --link "$programs"/* "$base/dist"
  { echo /usr/bin/ldd && ldd "${tools[@]}" && ldd "$programs/millstream-node"; } |
    grep -o '/[^ :]*' | sort -u | xargs cp -L --parents -t "$base"
  printf '#!/bin/sh\ninstall -D -t target/dist /dist/*\n' | install /dev/stdin "$base/usr/bin/cargo"
  # The programs are stripped already.
  ln -s true "$base/usr/bin/strip"
  # Not the bundle of this machine, which may have private CAs.
  awk 1 /usr/share/ca-certificates/mozilla/*.crt | install -D -m 644 /dev/stdin "$base/etc/ssl/certs/ca-certificates.crt"
  ln -s usr/bin "$base/bin"
  tar --create --directory="$base" --file="$base.tar" .
  podman import --quiet --change 'ENV PATH=/usr/bin' "$base.tar" "$(sed -n 's/^FROM \(.*\) AS build$/\1/p' "$tests/../Containerfile")"
  rm -r "$base" "$base.tar"
}

# Replaces the image with the name $1 by the one in MILLSTREAM_PACKAGES, if that is set.
load_packaged_image() {
  [[ -n $release_files ]] || return 0
  local version root program
  version=$("$programs/millstream" --version)
  podman image exists "$1"
  # Podman 4.3 cannot load a compressed file.
  gzip --decompress --stdout "$release_files"/image-*.tar.gz | podman load --quiet
  podman tag "docker.io/library/millstream:${version##* }" "$1"
  root=$(podman image mount "$1")
  for program in millstream millstream-node; do
    tar --extract --to-stdout --file "$release_files"/millstream-*.tar.gz --wildcards "*/bin/$program" | cmp - "$root/usr/bin/$program"
  done
  podman image unmount "$1" >/dev/null
}

# Builds localhost/millstream:latest and localhost/millstream-setup:latest.
build_image() {
  local build=(podman build --pull-never --layers --network none --file "$tests/../Containerfile")
  configure_podman
  {
    import_base_image
    "${build[@]}" --tag millstream "$CLUSTER_ROOT"
    "${build[@]}" --tag millstream-setup --target setup "$CLUSTER_ROOT"
    load_packaged_image localhost/millstream
  } >"$work/image.log" 2>&1
  rm "$work/image.log"
}

# Builds $1:previous, which is the image $1 with the node of require_old_node.
build_previous_image() {
  install -D --strip "$old_node" "$work/previous/millstream-node"
  printf 'FROM %s\nCOPY millstream-node /usr/bin/\n' "$1" >"$work/previous/Containerfile"
  podman build --quiet --pull-never --network none --tag "$1:previous" "$work/previous" >/dev/null
}
