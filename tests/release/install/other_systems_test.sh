#!/usr/bin/env bash
# other_systems_test.sh SOURCE_DIR: on macOS and Windows, the scripts stop at once and say what to use.
set -euo pipefail

source_dir=$1
tools=$(mktemp -d)
trap 'rm -rf -- "$tools"' EXIT
# With no other program in PATH, a script fails in a different way if it does any work first.
for tool in bash dirname readlink; do ln -s "$(command -v "$tool")" "$tools/"; done

expect() {
  local system=$1 advice=$2 script output
  printf '#!/bin/sh\necho %s\n' "$system" >"$tools/uname"
  chmod +x "$tools/uname"
  for script in demo test package; do
    if output=$(PATH=$tools "$source_dir/deploy/$script" 2>&1) || [[ $output != "deploy/$script: "*"$advice"* ]]; then
      echo "deploy/$script on $system did not fail with \"$advice\": $output" >&2
      exit 1
    fi
  done
}

expect Darwin 'docker build'
expect MINGW64_NT-10.0 'WSL 2'
