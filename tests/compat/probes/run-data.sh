#!/usr/bin/env bash
# run-data.sh BIN_DIR [FOLDER]: opens a copy of the data folder that 0.1.0 (e8a25c7) left with the penstock-broker of
# BIN_DIR, looks for all that data/expected.txt names, and runs its tasks. FOLDER: another directory like data/.
# shellcheck source=lib.sh disable=SC2154
source "$(dirname -- "${BASH_SOURCE[0]}")/lib.sh"
[[ ($# == 1 || $# == 2) && -x "$1/penstock-broker" ]] || { echo "usage: run-data.sh BIN_DIR [FOLDER]" >&2; exit 64; }
bin=$(cd -- "$1" && pwd -P)
data=$(cd -- "${2:-$here/data}" && pwd -P)
tar -C "$work" -xzf "$data"/penstock-*.tar.gz || exit 1
unset PENSTOCK_TIMEOUT PENSTOCK_OUTPUT PENSTOCK_COLOR PENSTOCK_NO_HEADERS
checks=0
failed=0
today=$(date -u +%F)
declare -A id
while IFS='=' read -r name value; do id[$name]=$value; done < <(sed -n 's/^# \([a-z0-9]*=[0-9a-z]\{13\}\)$/\1/p' "$data/expected.txt")

p() { timeout 60 "$bin/penstock" "$@"; }
fail() { ((++failed)); echo "FAILED $*" >&2; }
look() { # look asleep|awake: each line of expected.txt
  local until arguments text found
  while IFS='|' read -r until arguments text; do
    until=${until% } arguments=${arguments# } arguments=${arguments% } text=${text# }
    [[ -z "$until" || $until == \#* ]] && continue
    if [[ $1 == asleep ]]; then
      [[ $arguments == enqueue* ]] && continue
    else
      [[ $until == asleep || ! $today < $until ]] && continue
    fi
    ((++checks))
    # shellcheck disable=SC2086
    found=$(p $arguments 2>&1 </dev/null | tr -d ' \n')
    [[ "$found" == *"$text"* ]] || fail "($1): penstock $arguments: no ${text:0:100} in ${found:0:300}"
  done <"$data/expected.txt"
}
stop_broker() { kill "$broker_pid"; wait "$broker_pid" || fail "the broker ends with $?"; }

# As it is, without a change to the folder.
looks=1
if "$bin/penstock-broker" --help | grep -q -- --paused-fork; then
  looks=2
  start_broker "$bin" "$work/penstock-data" --paused-fork
  export PENSTOCK_ENDPOINT=$broker
  look asleep
  stop_broker
fi
# In earnest.
start_broker "$bin" "$work/penstock-data" --sessions.reclaim-window 1h
export PENSTOCK_ENDPOINT=$broker
look awake
stop_broker

# And its tasks run.
start_broker "$bin" "$work/penstock-data" --sessions.reclaim-window 1s
export PENSTOCK_ENDPOINT=$broker
cat >"$work/worker.yaml" <<YAML
broker: $broker
queues: [run, wait, stopped]
concurrency: 4
labels: {gpu: "yes", zone: eu}
handlers:
  - {type: echo, command: [cat]}
  - {type: fail, command: [cat]}
  - {type: later, command: [sh, -c, 'cat "\$PENSTOCK_CHECKPOINT_FILE"']}
  - {type: long, command: [sh, -c, 'cat "\$PENSTOCK_CHECKPOINT_FILE"']}
YAML
p queue resume stopped >/dev/null 2>&1 || fail "queue resume"
p queue resume drains >/dev/null 2>&1 || fail "queue resume after drain"
p task retry "${id[scheduled]}" >/dev/null 2>&1 || fail "task retry of the scheduled task"
if [[ "$(p task get "${id[retryable]}" -o json)" == *RETRYABLE* ]]; then
  p task retry "${id[retryable]}" >/dev/null 2>&1 || fail "task retry of the retryable task"
fi
if [[ $today < 2036-10-30 ]]; then p dead redrive "${id[dead]}" >/dev/null 2>&1 || fail "dead redrive"; fi
"$bin/penstock-worker" --config "$work/worker.yaml" >"$work/worker.log" 2>&1 &
pids+=($!)
runs() { # runs NAME RESULT
  local result
  ((++checks))
  result=$(p task result "${id[$1]}" --wait --timeout 30s 2>&1)
  [[ "$result" == "$2" ]] || fail "task $1: its result is \"$result\", not \"$2\""
}
runs available plain
runs fifo3 'fifo 3'
ended() { p task get "${id[$1]}" -o json | sed -n 's/^ *"end_time": "\(.*\)",*$/\1/p' | tail -1; }
((++checks))
[[ "$(ended fifo1)" < "$(ended fifo2)" && "$(ended fifo2)" < "$(ended fifo3)" ]] || fail 'the tasks of a FIFO key do not run in order'
runs labelled labelled
runs paused paused
runs running 'row 7000'
runs behind behind
runs scheduled '{"n": 3}'
runs retryable 'row 5000'
[[ $today < 2036-10-30 ]] && runs dead '{"customer": 42}'
((checks += 2))
made=$(p schedule run nightly)
[[ "$(p task result "$made" --wait --timeout 30s)" == '{"title": "night"}' ]] || fail 'schedule run'
[[ "$(p enqueue drains x y -o name)" =~ ^[0-9a-z]{13}$ ]] || fail 'a new task'
stop_broker
((++checks))
"$bin/penstock-broker" --verify --data-dir "$work/penstock-data" >"$work/verify" 2>&1 || fail "--verify: $(tail -3 "$work/verify")"
echo "data folder of 0.1.0: $checks checks in $((looks + 1)) starts, $failed failed"
((failed == 0))
