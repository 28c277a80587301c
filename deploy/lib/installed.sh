# shellcheck shell=bash
# Finds an installation of Penstock through PATH, for deploy/demo --installed.

install_advice='Install Penstock and add its bin directory to PATH (see deploy/README.md), or omit --installed to build it.'

# require_starts PROGRAM ARGUMENT...: fails with the program's output, such as the name of a missing library.
require_starts() {
  local output
  if ! output=$("$@" 2>&1 </dev/null); then
    indent <<<"$output" >&2
    fail "$1 does not start: see the error above."
  fi
}

# installed_program NAME: prints its path.
installed_program() {
  local path
  path=$(type -P -- "$1") || fail "$1 is not in PATH. $install_advice"
  require_starts "$path" --version
  realpath --no-symlinks -- "$path"
}

# installed_file WORKER NAME: prints the path of lib/penstock/NAME in the installation that contains the program WORKER.
installed_file() {
  local prefix directory
  prefix=$(realpath -- "$1")
  prefix=${prefix%/*/*}
  # CMake may use lib64 or a multiarch directory. pip puts only launchers in bin, and the files in a Python package.
  for directory in "$prefix"/{lib,lib64,lib/*-linux-*,{,lib*/python3*/*-packages/}penstock_bin/lib}/penstock; do
    if [[ -f "$directory/$2" ]]; then
      printf '%s\n' "$directory/$2"
      return
    fi
  done
  fail "lib/penstock/$2 is missing from $prefix, where penstock-worker is installed. That installation is older or incomplete. $install_advice"
}
