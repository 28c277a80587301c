#!/usr/bin/env bash
# disk_check_test.sh SOURCE_DIR: the check for free disk space works while another process deletes files in build/.
set -euo pipefail

root=$1
directory=$(mktemp -d)
trap 'rm -rf -- "$directory"' EXIT
mkdir -- "$directory/build" "$directory/bin"

# 100 MB are free, and build/ holds 50 MB. After a file has vanished, du prints its total and exits with code 1.
printf '#!/bin/sh\necho 102400\n' >"$directory/bin/df"
printf '#!/bin/sh\necho 50\nexit 1\n' >"$directory/bin/du"
chmod +x -- "$directory"/bin/*

check() {
  PATH=$directory/bin:$PATH bash -euo pipefail -s -- "$root" "$directory" "$1" <<'SCRIPT'
script_name=test
source "$1/deploy/lib/say.sh"
source "$1/deploy/lib/machine.sh"
check_disk "$2" "$3"
SCRIPT
}

for needed in 100 150; do
  if ! check "$needed"; then
    echo "the check for $needed MB failed" >&2
    exit 1
  fi
done
if output=$(check 151 2>&1) || [[ $output != *'has 100 MB free, but the build needs about 101 MB'* ]]; then
  echo "the check for 151 MB did not report the shortage: $output" >&2
  exit 1
fi
