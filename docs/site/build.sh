#!/usr/bin/env bash
# Builds the manual as a static site with navigation and search. docs/SUMMARY.md lists its pages. The site needs no server and no
# network. Needs Python 3.11, npm and micromamba, which install Mermaid and mdBook into the user's cache folder.
#
# Usage: docs/site/build.sh [DIRECTORY]    [default: target/site]
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../.ci/checks/tools.sh
source "$here/../../.ci/checks/tools.sh"
# shellcheck source=SCRIPTDIR/../../client/node/tools.sh
source "$here/../../client/node/tools.sh"

if (($# > 1)) || [[ ${1:-} == -* ]]; then
  echo "usage: docs/site/build.sh [DIRECTORY]" >&2
  exit 2
fi
output=$(realpath --canonicalize-missing "${1:-$here/../../target/site}")
marker=.millstream-site
if [[ -e $output && ! -f $output/$marker && -n $(ls -A "$output") ]]; then
  echo "error: the build would delete the files in $output. Name an empty directory, or that of an earlier build" >&2
  exit 2
fi

mermaid_version=12.4.0
install_mermaid() { npm install --prefix "$1" --ignore-scripts --silent --no-audit "@mermaid-js/tiny@$mermaid_version"; }
node_cached "$tools/mermaid-$mermaid_version" install_mermaid
mermaid=$tools/mermaid-$mermaid_version/node_modules/@mermaid-js/tiny
mdbook_version=0.5.2
[[ $(mdbook --version 2>/dev/null) == "mdbook v$mdbook_version" ]] || install_conda_tool mdbook "$mdbook_version"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
(cd "$here/../.." && python3 -B "$here/stage.py" "$work/src")
cp "$here"/{book.toml,site.css,copy.js,diagrams.js} "$work"
cp "$mermaid/dist/mermaid.tiny.js" "$work/src"
cp "$mermaid/LICENSE" "$work/src/mermaid-LICENSE.txt"
touch "$work/src/$marker"
MDBOOK_LOG=warn mdbook build "$work" --dest-dir "$output" 2>&1 | tee "$work/warnings" >&2
# A warning usually means lost text, such as a <name> that was read as HTML.
[[ ! -s $work/warnings ]]
echo "open $output/index.html"
