# shellcheck shell=bash disable=SC2034,SC2154
# Installs a framework into the user's cache folder, with the functions of ../redis/install.sh. Each framework has its own
# packages, because they need different versions of the Redis clients. The caller sets `work` to a temporary folder.

frameworks=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../redis/install.sh
source "$frameworks/../redis/install.sh"

# Prints the file with the packages of the program $1. faststream-request has those of faststream.
python_requirements() { printf '%s/python/requirements/%s.txt' "$frameworks" "${1%-request}"; }

# The prepare functions install the program $1 if necessary, and set the array `command` to the command that runs it.

prepare_python() {
  python_install "$(python_requirements "$1")"
  command=(env PYTHONDONTWRITEBYTECODE=1 DO_NOT_TRACK=1 "PREFECT_HOME=$work/prefect" "$python_folder/bin/python" -u
    "$frameworks/python/with_${1//-/_}.py")
}

# Creates the folder $work/$1, in which node finds the packages of the program $1.
install_node_packages() {
  # find_node reads requirements-node.txt in this folder.
  local here=$frameworks/../redis
  find_node
  [[ -d $work/$1 ]] || node_copy "$frameworks/node/packages/$1" "$work/$1"
}

prepare_node() {
  install_node_packages "$1"
  cp "$frameworks/node/$1.mjs" "$frameworks/node/workload.mjs" "$work/$1"
  command=(node "$work/$1/$1.mjs")
}

# Unpacks the packages of Debian 12 (PHP 8.2, phpredis 5.3.7, Symfony 5.4) into the cache. The release pins their versions,
# because Debian removes a version when it publishes a security fix. Fails and sets `missing` on another system.
prepare_php() {
  local packages=$frameworks/php/packages.txt folder archive php
  folder=$cache/frameworks-php-$(cache_key "$packages")
  if [[ ! -f $folder/complete ]]; then
    if ! grep --quiet --line-regexp VERSION_CODENAME=bookworm /etc/os-release 2>/dev/null; then
      missing="PHP and Symfony come from Debian 12, and this is another system"
      return 1
    fi
    cluster_say "installing PHP and Symfony"
    mkdir -p "$work/archives" || exit
    # Without root the update fails, and the existing package lists are used.
    apt-get -qq update >/dev/null 2>&1 || true
    if ! (cd "$work/archives" && xargs apt-get -qq download <"$packages") 2>"$work/apt.log"; then
      cluster_fail "PHP cannot be downloaded: $(first_complaint "$work/apt.log" '^W:')" || exit
    fi
    rm -rf "$folder"
    mkdir -p "$folder" || exit
    for archive in "$work"/archives/*.deb; do dpkg-deb --extract "$archive" "$folder" || exit; done
    touch "$folder/complete"
  fi
  php=(env "LD_LIBRARY_PATH=$folder/usr/lib/$(uname -m)-linux-gnu" "$folder/usr/bin/php8.2" -n
    -d "extension_dir=$folder/usr/lib/php/20220829" -d extension=posix -d extension=igbinary -d extension=redis
    -d "include_path=$folder/usr/share/php")
  if ! "${php[@]}" --version >"$work/php.log" 2>&1; then
    cluster_fail "PHP does not start: $(first_complaint "$work/php.log" '^$')" || exit
  fi
  command=("${php[@]}" "$frameworks/php/$1.php")
}
