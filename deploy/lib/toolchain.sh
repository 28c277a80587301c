# shellcheck shell=bash
# The tools that Debian has only in older versions. deploy/install-toolchain installs them.

declare -A tool_names=([gcc]=GCC [cmake]=CMake [node]=Node.js [python]=Python [go]=Go)
declare -A tool_versions=([gcc]=16 [cmake]=4.4 [node]=26 [python]=3.15 [go]=1.27)

# installed_version TOOL: prints the version in PATH, or nothing.
installed_version() {
  local output
  output=$(
    case $1 in
      gcc) "${CXX:-c++}" -dumpversion ;;
      cmake) cmake --version ;;
      node) npm --version >/dev/null && node --version ;;
      python) python3 --version ;;
      go) go env GOVERSION ;;
    esac 2>/dev/null
  ) || return 0
  if [[ $output =~ [0-9]+(\.[0-9]+)* ]]; then echo "${BASH_REMATCH[0]}"; fi
}

# has_tool TOOL: succeeds if it is in PATH and new enough.
has_tool() { printf '%s\n' "${tool_versions[$1]}" "$(installed_version "$1")" | sort --check=quiet --version-sort; }

# require_tools TOOL...: fails with one message that names every missing or outdated tool.
require_tools() {
  local tool found needs=''
  for tool; do
    has_tool "$tool" && continue
    found=$(installed_version "$tool")
    needs+="${needs:+, }${tool_names[$tool]} ${tool_versions[$tool]} (found ${found:-none})"
  done
  [[ -z $needs ]] ||
    fail "missing or outdated tools: needs $needs. Run deploy/install-toolchain DIR, and put DIR/bin first in PATH. See \"Build requirements\" in deploy/README.md."
}
