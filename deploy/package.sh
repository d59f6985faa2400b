#!/usr/bin/env bash
# Builds packages of both programs for the architecture of this machine: a tarball, a Debian package, a Python wheel, and
# their checksums; also the client libraries for Python and Node.js. Needs binutils, cargo, dpkg-deb, and python3 with venv.
# The build tools of the libraries, and Node.js if it is missing, are installed into the user's cache folder.
# The programs have the cargo profile `dist`.
#
# Usage: deploy/package.sh [DIRECTORY]    [default: target/packages]
#
# MILLSTREAM_NODE: the node to package instead, such as the result of bench/pgo.sh.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/local/cluster.sh
source "$here/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../client/python/tools.sh
source "$here/../client/python/tools.sh"
# shellcheck source=SCRIPTDIR/../client/node/tools.sh
source "$here/../client/node/tools.sh"
# shellcheck source=SCRIPTDIR/../node/interop/redis/install.sh
source "$here/../node/interop/redis/install.sh"

if (($# > 1)) || [[ ${1:-} == -* ]]; then
  cluster_fail "usage: deploy/package.sh [DIRECTORY]" || exit 2
fi
output=$(realpath --canonicalize-missing "${1:-$CLUSTER_ROOT/target/packages}")

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022

CLUSTER_PROFILE=dist
if [[ -n ${MILLSTREAM_NODE:-} ]]; then
  cluster_build_clients
else
  # shellcheck disable=SC2119 # no further packages
  cluster_build
fi
version=$("$(cluster_binary millstream)" --version)
version=${version##* }
machine=$(uname -m)
# The time of all files, so that the same programs give the same packages. A source archive has no commits.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$CLUSTER_ROOT" log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

# The contents of all packages, in the layout of /usr and /usr/local.
name=millstream-$version-linux-$machine
tree=$work/$name
doc=$tree/share/doc/millstream
mkdir -p "$work/packages" "$doc" "$tree/share/man/man1" \
  "$tree"/share/{bash-completion/completions,fish/vendor_completions.d,zsh/vendor-completions}
install -D --strip "$(cluster_binary millstream)" "$tree/bin/millstream"
install --strip "${MILLSTREAM_NODE:-$(cluster_binary millstream-node)}" "$tree/bin/millstream-node"
[[ $("$tree/bin/millstream-node" --version) == "millstream-node $version" ]] ||
  cluster_fail "MILLSTREAM_NODE is not an optimised node of version $version"
for program in millstream millstream-node; do
  "$tree/bin/$program" man-pages "$tree/share/man/man1"
  "$tree/bin/$program" completions bash >"$tree/share/bash-completion/completions/$program"
  "$tree/bin/$program" completions fish >"$tree/share/fish/vendor_completions.d/$program.fish"
  "$tree/bin/$program" completions zsh >"$tree/share/zsh/vendor-completions/_$program"
done
gzip -9n "$tree"/share/man/man1/*
cp "$here/package/node.toml" "$doc"
# The manual, with its pages outside docs/ and the files that its tasks need. The layout of the repository keeps the links valid.
mapfile -t pages < <(sed -n 's|.*](\.\./\(.*\))$|\1|p' "$CLUSTER_ROOT/docs/SUMMARY.md")
tar --create --directory="$CLUSTER_ROOT" --exclude=docs/site docs "${pages[@]}" proto/{millstream/{v1,admin},service_config.json} \
  deploy/{prometheus/{alerts.yaml,grafana.json},haproxy/{haproxy,grpc}.cfg,nginx/grpc.conf,helm/millstream} |
  tar --extract --no-same-owner --directory="$doc"
(cd "$CLUSTER_ROOT" && python3 "$here/package/licences.py") >"$doc/copyright"
install -D -m 644 -t "$tree/lib/systemd/system" "$here/systemd/millstream-node.service"
# The sources may be private to their owner.
chmod -R go=rX "$tree"
# The newest version of the C library whose functions the programs call.
glibc=$(objdump -T "$tree"/bin/* | grep -o 'GLIBC_[0-9.]*' | sort -V | sed -n '$s/GLIBC_//p')

tar --create --directory="$work" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner "$name" |
  gzip -n >"$work/packages/$name.tar.gz"

python3 "$here/package/wheel.py" "$tree" "$version" "manylinux_${glibc/./_}_$machine" "$work/packages"
unset MILLSTREAM_PACKAGES
build_python_wheel "$work/packages"
require_node
build_node_package "$work/packages"

# The default of some distributions is zstd, which older ones cannot read. Level 1 takes a quarter of the time of level 6.
"$here/package/deb.sh" "$tree" "$version" "$glibc" "$work/packages" -Zxz -z1

(cd "$work/packages" && sha256sum -- * >"$work/SHA256SUMS")
mkdir -p "$output"
mv "$work"/packages/* "$work/SHA256SUMS" "$output"
cat "$output/SHA256SUMS"
