#!/usr/bin/env bash
# demo_test.sh SOURCE_FOLDER: deploy/demo as people meet it: nothing to install and to build, a port that is taken, no
# network, a full disk, --keep and --data.
set -euo pipefail

demo=$1/deploy/demo
# shellcheck source=../../../deploy/lib/ports.sh
source "$1/deploy/lib/ports.sh"
folder=$(mktemp -d -- "${TMPDIR:-/tmp}/penstock demo.XXXXXX")
kept=()  # processes that --keep left
clean_up() {
  if ((${#kept[@]} > 0)); then kill -KILL "${kept[@]}" 2>/dev/null || true; fi
  rm -rf -- "$folder"
}
trap clean_up EXIT

port=$(free_port_pair)

# run CODE ARGUMENT...: calls the demo from another folder, which gets what it says in out and errors.
run() {
  local expected=$1 status=0
  shift
  (cd -- "$folder" && "$demo" --port "$port" "$@" >out 2>errors </dev/null) || status=$?
  if ((status != expected)); then
    printf 'deploy/demo %s ended with %d instead of %d and said:\n%s\n%s\n' "$*" "$status" "$expected" "$(<"$folder/out")" "$(<"$folder/errors")" >&2
    exit 1
  fi
}

# says FILE WORDS
says() {
  if ! grep -qF -- "$2" "$folder/$1"; then
    printf 'expected in what deploy/demo says: %s\nbut it says:\n%s\n' "$2" "$(<"$folder/$1")" >&2
    exit 1
  fi
}

# It makes a report for each suite and one for the whole run, installs nothing, and leaves nothing behind.
run 0 --out 'my reports'
says out ' are installed'
says out 'Building what changed'
says out test-report
says out 'served from the cache'
says out "$folder/my reports/The-whole-run.html"
grep -qF '</html>' "$folder/my reports/The-whole-run.html"
suites=$(find "$folder/my reports" -name '*.html' | wc -l)
((suites > 2))
[[ -z "$(port_owner "$port")" ]]

# The user's own files replace the samples. A missing file is rejected before the build, and an invalid one is named.
echo '<testsuite name="mine"><testcase name="my_own_case"><failure/></testcase></testsuite>' >"$folder/my results.xml"
run 0 --out mine 'my results.xml'
grep -qF my_own_case "$folder"/mine/*.html
(($(find "$folder/mine" -name '*.html' | wc -l) <= 2))
run 64 missing.xml
says errors '"missing.xml" is not a readable file'
echo 'not XML' >"$folder/invalid.xml"
TMPDIR=$folder run 1 --out invalid invalid.xml
says out invalid.xml

# A terminal shows `penstock status` in place while the reports are made.
(cd -- "$folder" && script --quiet --return --command "$(printf '%q ' "$demo" --port "$port")" terminal >/dev/null </dev/null)
says terminal $'\e[?7l'

# --data keeps the tasks, --keep the broker and the worker, which stop as it says.
run 0 --data 'my data' --keep
[[ -f "$folder/my data/FORMAT" && -f "$folder/reports/The-whole-run.html" ]]
[[ "$(port_owner "$port")" == 'penstock-broker '* ]]
stop=$(sed -n 's/^ *stop  *//p' "$folder/out")
read -r -a kept < <(sed -n 's/^kill \([0-9 ]*\) &&.*/\1/p' <<<"$stop")
((${#kept[@]} == 2))
look=$(sed -n 's/^ *look  *//p' "$folder/out")
status=$(bash -c "$look")
if [[ "$status" != *reports* ]]; then
  printf 'what it says to look with, %s, shows no queue "reports":\n%s\n' "$look" "$status" >&2
  exit 1
fi

# Another demo says who has the port, and how to go on.
run 69
says errors "port $port is in use by penstock-broker (process ${kept[1]}). Stop it, or choose another: deploy/demo --port "
bash -c "$stop"
for process in "${kept[@]}"; do
  while kill -0 "$process" 2>/dev/null; do sleep 0.05; done
done
kept=()
[[ -z "$(port_owner "$port")" ]]

# On the same data another time.
run 0 --data 'my data'

# Machines that lack something: one tool answers as it does there.
stub() {
  mkdir -p -- "$folder/$1"
  printf '#!/usr/bin/env bash\n%s\n' "$3" >"$folder/$1/$2"
  chmod +x -- "$folder/$1/$2"
}
# shellcheck disable=SC2016  # for the stub to expand
stub offline dpkg-query "$(command -v dpkg-query)"' "$@" | grep -v " tzdata$"'
stub offline apt-get 'echo "E: Failed to fetch http://deb.debian.org/debian/tzdata.deb  Temporary failure resolving deb.debian.org"; exit 100'
# shellcheck disable=SC2016
stub offline sudo 'while [[ "$1" == -* ]]; do shift; done; exec "$@"'
PATH="$folder/offline:$PATH" run 1
says errors 'cannot install packages: no network. Packages missing: tzdata. Install them and try again.'
stub full df 'printf "Avail\n2048\n"'
stub full du 'printf "0\t/\n"'
PATH="$folder/full:$PATH" run 1
says errors 'not enough disk space: '
says errors 'Free some space and try again.'
echo "deploy/demo made $suites reports, and says what keeps it from that"
