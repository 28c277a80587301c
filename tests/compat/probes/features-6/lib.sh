# shellcheck shell=bash disable=SC2154,SC2034
# What run-data-6.sh and run-features-6.sh share. Sourced after ../lib.sh, in the project's root, with BIN_DIR as $1.
source "$here/features/lib.sh"
six=$here/features-6

# Builds the programs of 8c2ac4de as $apps/LANGUAGE/6/app, with the libraries of features/lib.sh. Their commands:
#   work ERA    runs the handlers; each result names the era, old or new, in which it was computed. Some steps never end in the old era
#   begin -     starts two orders, a story and parallel steps, and prints their IDs
#   read ID     prints the items of a stream that are not obsolete, the number of restarts, and the task's state
#   api new     tries the API and prints the number of checks
build_python() { launcher "$apps/python/env/bin/python" "$six/app.py"; }
build_typescript() {
  cp "$six/app.mts" . && ../node_modules/.bin/tsc --strict --module nodenext --target es2023 --lib es2023 --types node app.mts && launcher node "$PWD/app.mjs"
}
build_go() { cp "$six/app_test.go" . && go test -mod=mod -vet=off -c -o app; }
for language in "${languages[@]}"; do
  [[ -x "$apps/$language/6/app" ]] || (mkdir -p "$apps/$language/6" && cd "$apps/$language/6" && "build_$language") >build.log 2>&1 ||
    { tail -n 25 build.log >&2; echo "the $language program of 8c2ac4de does not build"; exit 1; }
done
celery=", without Celery, which pip cannot install"
if "$apps/python/env/bin/python" -c 'import celery' 2>/dev/null || "$apps/python/env/bin/pip" -q install "$apps/src/client/python[celery]" >&2; then celery=; fi

app() { timeout 240 "$apps/$1/6/app" "${@:2}"; }
api() { curl -s -m 60 -H "Authorization: Bearer $PENSTOCK_TOKEN" --json "$2" "$web/penstock.v1.$1"; }
as() { PENSTOCK_TOKEN=$(<"$1.token") "${@:2}"; }
exits() { "${@:2}"; prints "$1" echo $?; }
ends() { check soon prints "$2" p task result "$1"; }
at() { soon shows "any(.steps[]; .name == \"$2\" and .state == \"STEP_STATE_$3\")" workflow get "$1"; }
ids() { local ids=begun_$1; read -r order undone story parallel <<<"${!ids}"; }
start_celery() { [[ -n $celery ]] || spawn celery shop -m celery -A shop worker --pool solo --hostname shop; }
crash() { kill -KILL "$@"; wait "$@" 2>/dev/null || true; }
shop() { BROKER_URL=penstock://${web#*//}/shop PYTHONPATH=$six exec "$apps/python/env/bin/python" "$@"; } # Celery; call it in a subshell
make_tokens() {
  cp "$six/access.yaml" .
  for who in root shop approver; do (umask 077; "$bin/penstock" access token create $who --file access.yaml >$who.token 2>>tokens.log); done
}
serve_with_tokens() { serve "$@" --access.file access.yaml --sessions.reclaim-window 1s; PENSTOCK_TOKEN=$(<root.token); export PENSTOCK_TOKEN; }
start_workers() { # start_workers ERA [OPTION OF penstock-worker...]
  spawn worker "$bin/penstock-worker" --config "$six/worker.yaml" "${@:2}"
  for language in "${languages[@]}"; do spawn "$language" "$apps/$language/6/app" work "$1"; done
}

# Waits until the old era can do no more for the tasks of `begin`.
half_done() {
  ids "$1"
  at "$order" decision RUNNING && at "$undone" decision RUNNING && p workflow signal "$order" note '"unread"' && p workflow signal "$order" early '"too late"' &&
    soon prints "title old1 old2 restarts=0" stored "$story" && at "$parallel" part-0 COMPLETED && at "$parallel" part-1 COMPLETED && at "$parallel" part-2 COMPLETED
}
stored() { p task stream "$1" --no-follow -o jsonl | jq -rs '[.[].value | values] + ["restarts=\(map(select(.kind == "restart")) | length)"] | join(" ")'; }
# Lets the new era finish them. A stored step that ran again would say "new".
check_finish() {
  ids "$1"
  check as approver p workflow signal --queue "$1" --unique-key order approved '"ann"'
  check p task cancel "$undone"
  ends "$order" '"old 51 box=old:box late 3000 ok=ann unread new"'
  check gives '. == "old"' p workflow get "$order" --result charge
  check soon shows '.state == "TASK_STATE_CANCELLED"' task get "$undone"
  check prints '"new:second-old""new:first-old"' results "$1" undo
  ends "$story" '"old new"'
  check prints 'title old1 new2 restarts=1 completed' app "$1" read "$story"
  check prints 'title old1 old2 new2 restarts=1' stored "$story"
  ends "$parallel" '"old0/new:0 old1/new:1 old2/new:2 new3/new:3"'
}
tokens_left() { shows ".meters[] | select(.scope == \"$1\").available | tonumber | . >= $2 and . < $2 + 50" throttle get model; } # it refills by 1 in 86 s
results() { local id; for id in $(p task list --queue "$1" --type "$2" -o name | sort); do p task result "$id"; done | tr -d '\n'; }
