#!/usr/bin/env bash
# Builds the container image millstream:VERSION for the architecture of this machine, and saves it with its checksum as a file for
# `docker load`. Needs Docker.
#
# Usage: deploy/image.sh [DIRECTORY]    [default: target/packages]
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
if (($# > 1)) || [[ ${1:-} == -* ]]; then
  echo "error: usage: deploy/image.sh [DIRECTORY]" >&2
  exit 2
fi
output=${1:-$root/target/packages}
mkdir -p "$output"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

docker build --file "$root/deploy/Containerfile" --iidfile "$work/id" "$root" >&2
image=$(<"$work/id")
version=$(docker run --rm --network none --entrypoint millstream "$image" --version)
version=${version##* }
# For Docker, this is the same as the short name, to which Podman would add "localhost/".
tag=docker.io/library/millstream:$version
docker tag "$image" "$tag"

# The name must not match millstream-*.tar.gz, which the installation guide unpacks.
name=image-millstream-$version-linux-$(uname -m).tar.gz
docker save "$tag" | gzip -n >"$work/$name"
(cd "$work" && sha256sum "$name" >"$name.sha256")
mv "$work/$name" "$work/$name.sha256" "$output"
cat "$output/$name.sha256"
