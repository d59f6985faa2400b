# shellcheck shell=bash
# Finds the changed files, by which .ci/run chooses rotating suites. Sourced by that script, in the top directory.

# Prints the commit to compare with if the user names none, or nothing if there is no commit.
default_base() {
  local head base
  head=$(git rev-parse --quiet --verify HEAD) || return 0
  if ! base=$(git merge-base HEAD '@{upstream}' 2>/dev/null) || [[ $base == "$head" ]]; then
    # The commit before the last 10 that change code. In a shorter history, as that of a shallow clone, it is the oldest one.
    base=$(git rev-list --first-parent --max-count=11 HEAD -- ':!*.md' | tail -n 1)
  fi
  echo "${base:-$head}"
}

# Sets `changed` to the files that were changed, added or deleted since the commit $1, whether that is committed or not. If $1 is
# empty, it uses the default.
find_changes() {
  local base=$1 note=''
  changed=()
  # Not `git rev-parse`, because a source archive may be unpacked inside another repository.
  if [[ ! -e .git ]]; then
    echo "changed files: unknown, because this is not a git repository"
    return
  fi
  : "${base:=$(default_base)}"
  # The later commits of another branch are not changes of this one.
  base=$(git merge-base HEAD "$base" 2>/dev/null || echo "$base")
  # A pipe, so that a failure of git ends the script, and does not look like a tree without changes.
  shopt -s lastpipe
  {
    if [[ -n $base ]]; then git diff -z --name-only --no-renames "$base" --; else git ls-files -z; fi &&
      git ls-files -z --others --exclude-standard
  } | mapfile -d '' changed
  if [[ $(git rev-parse --is-shallow-repository) == true ]]; then note=", in a shallow clone"; fi
  echo "changed files: ${#changed[@]}${base:+ since ${base:0:8}}$note"
}

# Prints the first file of `changed` that one of the paths in $1 matches, and fails if there is none. Spaces separate the paths.
first_change_in() {
  local patterns pattern file
  read -r -a patterns <<<"$1"
  for pattern in "${patterns[@]}"; do
    for file in "${changed[@]}"; do
      if [[ $file/ == $pattern/* ]]; then
        echo "$file"
        return
      fi
    done
  done
  return 1
}
