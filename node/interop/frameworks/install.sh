# shellcheck shell=bash disable=SC2034,SC2154
# Installs a framework into the user's cache folder, with the functions of ../redis/install.sh. Each framework has its own
# packages, because they need different versions of the Redis clients. The caller sets `work` to a temporary folder.

frameworks=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../redis/install.sh
source "$frameworks/../redis/install.sh"

# Prints the name $1 without the suffix of a backlog case, which has the packages of its framework.
framework_of() { printf '%s' "${1%-backlog*}"; }

# Prints the file with the packages of the program $1. faststream-request has those of faststream.
python_requirements() { printf '%s/python/requirements/%s.txt' "$frameworks" "$(framework_of "${1%-request}")"; }

# The prepare functions install the program $1 if necessary, and set the array `command` to the command that runs it.

prepare_python() {
  python_install "$(python_requirements "$1")"
  command=(env PYTHONDONTWRITEBYTECODE=1 DO_NOT_TRACK=1 "PREFECT_HOME=$work/prefect" "$python_folder/bin/python" -u
    "$frameworks/python/with_${1//-/_}.py")
}

# Creates the folder $work/$1, in which node finds the packages of the program $1.
install_node_packages() {
  require_node
  [[ -d $work/$1 ]] || node_copy "$frameworks/node/packages/$(framework_of "$1")" "$work/$1"
}

prepare_node() {
  install_node_packages "$1"
  cp "$frameworks/node/$1.mjs" "$frameworks/node/workload.mjs" "$work/$1"
  command=(node "$work/$1/$1.mjs")
}

# Unpacks the packages of Debian 12 in $1/packages.txt into the cache, and sets `folder`. $2 is the name of the language. The
# release pins their versions, because Debian removes a version when it publishes a security fix. Fails and sets `missing` on
# another system.
unpack_debian_packages() {
  local packages=$frameworks/$1/packages.txt archives=$work/archives-$1 archive
  folder=$cache/frameworks-$1-$(cache_key "$packages")
  [[ ! -f $folder/complete ]] || return 0
  if ! grep --quiet --line-regexp VERSION_CODENAME=bookworm /etc/os-release 2>/dev/null; then
    missing="$2 and its frameworks come from Debian 12, and this is another system"
    return 1
  fi
  cluster_say "installing $2 and its frameworks"
  mkdir -p "$archives" || exit
  # Without root the update fails, and the existing package lists are used.
  apt-get -qq update >/dev/null 2>&1 || true
  if ! (cd "$archives" && xargs apt-get -qq download <"$packages") 2>"$work/apt.log"; then
    cluster_fail "$2 cannot be downloaded: $(first_complaint "$work/apt.log" '^W:')" || exit
  fi
  rm -rf "$folder"
  mkdir -p "$folder" || exit
  for archive in "$archives"/*.deb; do dpkg-deb --extract "$archive" "$folder" || exit; done
  touch "$folder/complete"
}

# PHP 8.2, phpredis 5.3.7, Symfony 5.4 and Laravel 8.83.
prepare_php() {
  local folder php
  unpack_debian_packages php PHP || return
  php=(env "LD_LIBRARY_PATH=$folder/usr/lib/$(uname -m)-linux-gnu" "$folder/usr/bin/php8.2" -n
    -d "extension_dir=$folder/usr/lib/php/20220829" -d extension=posix -d extension=igbinary -d extension=redis
    -d extension=mbstring -d "include_path=$folder/usr/share/php")
  if ! "${php[@]}" --version >"$work/php.log" 2>&1; then
    cluster_fail "PHP does not start: $(first_complaint "$work/php.log" '^$')" || exit
  fi
  command=("${php[@]}" "$frameworks/php/$1.php")
}

# Ruby 3.1 and Sidekiq 6.4.
prepare_ruby() {
  local folder libraries
  unpack_debian_packages ruby Ruby || return
  libraries=$folder/usr/lib/$(uname -m)-linux-gnu
  command=(env "LD_LIBRARY_PATH=$libraries" "RUBYLIB=$folder/usr/lib/ruby/3.1.0:$libraries/ruby/3.1.0"
    "GEM_PATH=$folder/usr/share/rubygems-integration/all" "$folder/usr/bin/ruby3.1" "$frameworks/ruby/$1.rb")
}
