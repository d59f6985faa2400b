#!/usr/bin/env bash
# Makes the Debian package from a folder in the layout of /usr, which has the programs, the unit and node.toml.
#
# Usage: deb.sh TREE VERSION GLIBC_VERSION DIRECTORY [OPTION_OF_DPKG_DEB...]
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
tree=$1 version=$2 glibc=$3 output=$4
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022

deb=$work/deb
mkdir -p "$deb/DEBIAN" "$deb/etc/millstream"
cp -r "$tree" "$deb/usr"
mv "$deb/usr/share/doc/millstream/node.toml" "$deb/etc/millstream"
# An installation by hand has its settings in node.env. They take precedence over node.toml.
sed -i -e 's|/usr/local/|/usr/|' \
  -e 's|^EnvironmentFile=|Environment=MILLSTREAM_CONFIG=/etc/millstream/node.toml\n&-|' \
  "$deb/usr/lib/systemd/system/millstream-node.service"
install -t "$deb/DEBIAN" "$here"/{postinst,prerm}
echo /etc/millstream/node.toml >"$deb/DEBIAN/conffiles"
(cd "$deb" && find usr -type f -print0 | sort -z | xargs -0 md5sum) >"$deb/DEBIAN/md5sums"
# A hyphen would make a pre-release newer than its release.
cat >"$deb/DEBIAN/control" <<CONTROL
Package: millstream
Version: ${version/-/\~}
Architecture: $(dpkg --print-architecture)
Maintainer: The Millstream authors
Installed-Size: $(du -sk --apparent-size "$deb/usr" | cut -f 1)
Depends: libc6 (>= $glibc), libgcc-s1, libstdc++6, passwd
Recommends: ca-certificates
Section: database
Priority: optional
Description: Replicated stream store: Redis Streams on Raft
 The server millstream-node with its systemd unit, and the command line
 millstream. The installation does not start the server.
CONTROL
dpkg-deb --root-owner-group "${@:5}" --build "$deb" "$output" >/dev/null
