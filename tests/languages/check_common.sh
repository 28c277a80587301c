# shellcheck shell=bash
# The command line shared by the `check` scripts of the libraries and the dashboard; README.md describes it.
# A script sets `root`, sources this file, defines prepare, run_lint, run_test and run_full, and calls `main "$@"`.

# The exit status of a unit test runner that selected no test, as in pytest.
readonly no_tests_selected=5
kit=${root:?}/tests/languages
PENSTOCK_BIN=$(realpath -m "${PENSTOCK_BIN:-$root/build/dev/bin}")
export PENSTOCK_BIN PENSTOCK_BROKER_PROGRAM=$PENSTOCK_BIN/penstock-broker
unset PENSTOCK_ENDPOINT PENSTOCK_TOKEN PENSTOCK_TOKEN_FILE "${!PENSTOCK_TLS@}"
filter='' full='' long='' tests_ran=''

fail() {
  echo "check: $*" >&2
  exit 2
}

say() { echo "== $*"; }

# skipped ID REASON: reports a step that did not run.
skipped() { echo "SKIPPED: $1: $2"; }

require_programs() {
  local program
  for program; do
    [[ -x $PENSTOCK_BIN/$program ]] || fail "$PENSTOCK_BIN/$program is missing: build Penstock, or set PENSTOCK_BIN"
  done
}

# Installs the tools if the lock file has changed.
install_node_modules() {
  command -v node > /dev/null || fail "node is missing: install Node.js 26 or newer"
  command -v npm > /dev/null || fail "npm is missing: it comes with Node.js"
  (($(node --print 'parseInt(process.versions.node)') >= 26)) || fail "node is $(node --version): install 26 or newer"
  if ! cmp -s package-lock.json node_modules/.installed; then
    npm ci --prefer-offline --no-audit --no-fund --ignore-scripts --loglevel error
    cp package-lock.json node_modules/.installed
  fi
}

lint_typescript() {
  node scripts/generate.mjs
  node_modules/.bin/prettier --check --log-level warn .
  node node_modules/typescript-7/bin/tsc --project .
  node_modules/.bin/eslint --max-warnings 0 .
}

# unit_tests COMMAND...: the command may select no test only if there is a filter, which may still match a shared case.
unit_tests() {
  local status=0
  "$@" || status=$?
  if ((status == 0)); then
    tests_ran=yes
  elif ((status != no_tests_selected)) || [[ -z $filter ]]; then
    exit "$status"
  fi
}

# spool_cases DRIVER...: the fault suite of the producer spool.
spool_cases() {
  local slow=$full
  if [[ -n $slow ]] && ! command -v strace > /dev/null; then
    skipped spool-faults "strace is missing"
    slow=''
  fi
  say "spool cases: $*"
  "$kit/spool_test.py" --bin "$PENSTOCK_BIN" ${slow:+--slow} -- "$@"
}

# shared_cases DRIVER...: runs the cases of this tier that match the filter.
shared_cases() {
  local matching
  if [[ -n $filter ]]; then
    matching=$("$kit/run" --list "--case=$filter")
    [[ -n $matching ]] || return 0
  fi
  say "shared cases: $*"
  "$kit/run" --bin "$PENSTOCK_BIN" ${full:+--slow} ${filter:+"--case=$filter"} -- "$@"
  [[ -n $filter ]] || spool_cases "$@"
  tests_ran=yes
}

# A library replaces this function.
build_driver() { fail "this package has no driver"; }

# soak DRIVER...
soak() {
  local seconds=10
  [[ -z $long ]] || seconds=180
  say "soak of $seconds s: $*"
  "$kit/soak" --bin "$PENSTOCK_BIN" --seconds "$seconds" -- "$@"
}

main() {
  local lint='' test=yes driver_only=''
  case $#:${1:-} in
    0:) lint=yes ;;
    1:lint) lint=yes test='' ;;
    1:driver) driver_only=yes test='' ;;
    [12]:test) filter=${2:-} ;;
    [12]:full) full=yes filter=${2:-} ;;
    1:--long) lint=yes full=yes long=yes ;;
    *) fail "usage: check [lint | driver | test [FILTER] | full [FILTER] | --long]" ;;
  esac
  [[ -z $test ]] || require_programs penstock-broker
  # Concurrent runs in one directory must not install its tools twice.
  mkdir -p build
  {
    flock 9
    prepare 9>&-
  } 9> build/prepare.lock
  [[ -z $driver_only ]] || build_driver
  [[ -z $lint ]] || run_lint
  if [[ -n $test ]]; then
    run_test
    [[ -n $tests_ran ]] || fail "no test matches '$filter'"
  fi
  [[ -z $full || -n $filter ]] || run_full
}
