# shellcheck shell=bash
# The demo's job: reports from JUnit XML files.

job_pid=''
workflow_id=''

# write_worker_config FILE BROKER PLUGIN
write_worker_config() {
  cat >"$1" <<TEXT
broker: $2
queues: [reports]
concurrency: 2
handlers:
  - plugin: "$3"
TEXT
}

# start_report_job CLIENT BROKER OUT RUN FILE...: starts the client; returns when its workflow is enqueued.
start_report_job() {
  local log="$4/report_demo.log"
  : >"$log"
  "$1" --broker "$2" --out "$3" "${@:5}" >>"$log" 2>&1 </dev/null &
  job_pid=$!
  until workflow_id=$(grep -aoP '^workflow \K\w+(?= is enqueued)' "$log"); do
    if ! kill -0 "$job_pid" 2>/dev/null; then
      job_pid=''
      indent <"$log" >&2
      fail 'the workflow was not enqueued: see the error above.'
    fi
    sleep 0.05
  done
  tail -n 1 -- "$log" | indent
}

# show_status PENSTOCK BROKER: one screen of `penstock status`, or nothing while it cannot tell.
show_status() {
  local frame
  # It goes through a pipe, so the colours have to be asked for.
  # 1: it has something to point out, such as a type without a worker.
  frame=$("$1" --broker "$2" --timeout 2s ${say_bold:+--color always} status 2>&1) || (($? == 1)) || return 0
  printf '%s\n' "$frame" | indent
}

# watch_report_job PENSTOCK BROKER RUN: the status and the client's newest line until the client ends. A terminal shows them in
# place; elsewhere only how it ended is printed. Then the reports, as the client prints them.
watch_report_job() {
  local log="$3/report_demo.log" lines=0 frame status=0
  while kill -0 "$job_pid" 2>/dev/null; do
    if [[ -t 1 ]]; then
      frame=$(
        show_status "$1" "$2"
        printf '\n'
        tail -n 1 -- "$log" | indent
      )
      if ((lines > 0)); then printf '\e[%dA\e[J' "$lines"; fi
      # Without wrapping, so that a line of text is a line of the screen.
      printf '\e[?7l%s\e[?7h\n' "$frame"
      lines=$(wc -l <<<"$frame")
    fi
    kill -0 "$worker_pid" 2>/dev/null || explain_exit "$worker_pid" 'the worker' "$3/worker.log"
    sleep 0.1
  done
  if ((lines > 0)); then printf '\e[%dA\e[J' "$lines"; fi
  wait "$job_pid" || status=$?
  job_pid=''
  show_status "$1" "$2"
  printf '\n'
  "$1" --broker "$2" ${say_bold:+--color always} workflow get "$workflow_id" | indent || status=1
  printf '\n'
  tail -n +2 -- "$log" | indent
  ((status == 0)) || fail 'some reports were not generated: see the error above.'
}
