#!/usr/bin/env bash
# man_page_test.sh SOURCE_FOLDER: a manual page has all commands, or there is none.
set -euo pipefail

folder=$(mktemp -d -- "${TMPDIR:-/tmp}/penstock man page.XXXXXX")
trap 'rm -rf -- "$folder"' EXIT

# Its second command fails where there is a file tool.breaks.
cat >"$folder/tool" <<'SH'
#!/bin/sh
case $* in
  --help) printf 'Does things.\n\nCommands:\n  first   one\n  second  two\n' ;;
  'first --help') printf 'One.\n' ;;
  'second --help') printf 'Two.\n'; [ ! -e "$0.breaks" ] ;;
esac
SH
chmod +x "$folder/tool"
"$1/deploy/packaging/man_page" "$folder/tool" 1 0.1 "$folder/man/tool.1"
grep -q '^\.SS tool second' "$folder/man/tool.1"
rm -- "$folder/man/tool.1"
touch "$folder/tool.breaks"
if "$1/deploy/packaging/man_page" "$folder/tool" 1 0.1 "$folder/man/tool.1" || [[ -e "$folder/man/tool.1" ]]; then
  echo 'a command whose --help fails leaves a page that looks made' >&2
  exit 1
fi
echo 'a page is made as a whole or not at all'
