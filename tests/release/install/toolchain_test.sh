#!/usr/bin/env bash
# toolchain_test.sh SOURCE_DIR: the scripts name every missing or outdated tool in one message, before they install anything.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
cp -r -- "$1/deploy" "$work/"
mkdir "$work/bin"

stub() {
  printf '#!/bin/sh\n%s\n' "$2" >"$work/bin/$1"
  chmod +x "$work/bin/$1"
}

# expect CODE WORDS SCRIPT [ARGUMENT...]: the script exits with CODE and one line that has the words.
expect() {
  local output status=0
  output=$(env -u CXX PATH="$work/bin:$PATH" "$work/deploy/$3" "${@:4}" 2>&1) || status=$?
  output=$(grep -v 'this script targets Debian' <<<"$output")
  if ((status != $1)) || [[ $output != *"$2"* || $output == *$'\n'* ]]; then
    echo "deploy/${*:3} exited with $status; expected $1 and \"$2\": $output" >&2
    exit 1
  fi
}

stub df 'echo 99999999'
stub apt-get 'exit 100'
stub c++ 'echo 12'
stub cmake 'echo cmake version 3.25.1'
stub npm 'echo 11.0.0'
stub node 'exit 127'
stub python3 'echo Python 3.9.2'
stub go 'echo go1.26.8'
expect 1 'needs GCC 16 (found 12), CMake 4.4 (found 3.25.1), Node.js 26 (found none). Run deploy/install-toolchain' demo
expect 1 'Node.js 26 (found none), Python 3.15 (found 3.9.2). Run' test
expect 1 'needs Python 3.15 (found 3.9.2), GCC 16' package --only tarball
expect 1 'needs Go 1.27' package --only go

stub c++ 'echo 16'
stub cmake 'echo cmake version 4.10.0'
stub node 'echo v25.9.0'
expect 1 'needs Node.js 26 (found 25.9.0). Run' demo

stub micromamba 'exit 1'
expect 64 'DIR is missing' install-toolchain
expect 64 'may contain only' install-toolchain "$work/a b"
if [[ $work != *[^A-Za-z0-9/._+-]* ]]; then expect 1 'is not empty' install-toolchain "$work/bin"; fi
