# A broker with the smallest limits.message. Workers are disconnected while handlers report, so that the reports pile up.

- rule: results that do not fit into one message go in several
  broker: &small
    {limits.message: 128KiB, limits.payload: 48KiB, limits.result: 48KiB, limits.checkpoint: 48KiB,
     limits.log-bytes-per-task: 1MiB, sessions.grace: 25s}
  given: &four_running
    - {do: work}
    - {do: enqueue, task: {retry_policy: {initial_backoff: 0.001, max_backoff: 0.001}}, repeat: 4}
    - {event: run, run: !as one, task_id: !as task}
    - {event: run, run: !as two}
    - {event: run, run: !as three}
    - {event: run, run: !as four}
  when:
    - network: {w: refuse}
    - {do: end, run: $one, outcome: done, result: &large {text: x, times: 45000}}
    - {do: end, run: $two, outcome: done, result: *large}
    - {do: end, run: $three, outcome: done, result: *large}
    - {do: end, run: $four, outcome: done, result: *large}
    - network: {w: accept}
  then: &four_completed
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: 4, failed_total: 0}}}}
    - {task: $task, is: {attempt: 1, result: *large}}

- rule: results that are sent again respect the message limit
  broker: *small
  given: *four_running
  when:
    - network: {w: hold requests}
    - {do: end, run: $one, outcome: done, result: *large}
    - {do: end, run: $two, outcome: done, result: *large}
    - {do: end, run: $three, outcome: done, result: *large}
    - {do: end, run: $four, outcome: done, result: *large}
    - network: {w: cut}
    - network: {w: flow}
  then: *four_completed

- rule: follow-up tasks count towards the message limit
  broker: *small
  given: *four_running
  when:
    - network: {w: refuse}
    - {do: end, run: $one, outcome: done, enqueue: [{type: later, payload: *large}, {type: later, payload: *large}]}
    - {do: end, run: $two, outcome: done, enqueue: [{type: later, payload: *large}, {type: later, payload: *large}]}
    - {do: end, run: $three, outcome: done, enqueue: [{type: later, payload: *large}, {type: later, payload: *large}]}
    - {do: end, run: $four, outcome: done, enqueue: [{type: later, payload: *large}, {type: later, payload: *large}]}
    - network: {w: accept}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: 4, enqueued_total: 12, failed_total: 0}}}}

- rule: checkpoints and errors count towards the message limit
  broker: *small
  given: *four_running
  when:
    - network: {w: refuse}
    - {do: checkpoint, run: $one, checkpoint: *large}
    - {do: checkpoint, run: $two, checkpoint: *large}
    - {do: checkpoint, run: $three, checkpoint: *large}
    - {do: checkpoint, run: $four, checkpoint: *large}
    - {do: end, run: $one, outcome: retry, error: {message: $long_text}}
    - {do: end, run: $two, outcome: retry, error: {message: $long_text}}
    - {do: end, run: $three, outcome: retry, error: {message: $long_text}}
    - {do: end, run: $four, outcome: retry, error: {message: $long_text}}
    - network: {w: accept}
  then:
    - {event: run, attempt: 2, checkpoint: *large}
    - {event: run, attempt: 2, checkpoint: *large}
    - {event: run, attempt: 2, checkpoint: *large}
    - {event: run, attempt: 2, checkpoint: *large}

- rule: a log that is larger than a message arrives in full, before the outcome
  broker: *small
  given: *four_running
  when:
    # Logs are not sent twice, so the worker must have noticed the disconnect before the first line.
    - network: {w: hold answers}
    - network: {w: reconnect}
    - {do: log, run: $one, text: $long_text, repeat: 40}  # each is cut to 4 KiB
    - {do: end, run: $one, outcome: done, result: *large}
    - network: {w: flow}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1}}
    - {do: log, task_id: $task, ok: {lines: !size 40}}

- rule: an outcome that can never fit fails its task once, and no other
  broker: *small
  given: *four_running
  when:
    - {do: end, run: $one, outcome: done, result: *large, enqueue: [{type: later, payload: *large}, {type: later, payload: *large}]}
    - {do: end, run: $two, outcome: done}
  then:
    - {task: $task, until: {state: dead}}
    - {do: get, task_id: $task, ok: {attempt: 1, error: {message: !has limits.message}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: 1, enqueued_total: 4, running: 2}}}}
    - {none: {event: cancelled}}

- rule: concurrent enqueues that do not fit into one message are each stored once
  broker: *small
  given:
    - network: {c: hold answers}
  when:
    - {do: enqueue, task: {payload: *large}, repeat: 30, later: enqueue}
    - {do: queue.list, client: other}  # the driver has read all of them
    - network: {c: flow}
  then:
    - {answer: enqueue, ok: {duplicate: false}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 30}}}}

- rule: an enqueue that can never fit fails alone, without waiting for its timeout
  broker: *small
  given:
    - {do: open, timeout: 300}
  when:
    - {do: enqueue, task: {}, repeat: 10, later: before}
    - {do: enqueue_many, tasks: [{payload: *large}, {payload: *large}, {payload: *large}], later: batch}
    - {do: enqueue, task: {payload: {text: x, times: 200000}}, later: single}
    - {do: enqueue, task: {}, repeat: 10, later: after}
  then:
    - {answer: before, ok: {duplicate: false}}
    - {answer: batch, fails: {message: !has limits.message}}
    - {answer: single, fails: {message: !has limits.}}
    - {answer: after, ok: {duplicate: false}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 20}}}}
