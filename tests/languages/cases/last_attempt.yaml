# A last attempt runs only once the broker has recorded its start. Otherwise a crash could give the task one start too many.

- rule: a last attempt waits for the acknowledgement of its start
  given: &start_held
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as first}}
    - {event: run, task_id: $first}  # the broker has the worker's credit
    - network: {w: hold requests}
    - {do: enqueue, task: &once {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - {task: $task, until: {state: running}}
    - {do: wait, task_id: $task, timeout: 0.2, fails: DEADLINE_EXCEEDED}
    - {none: {event: run, task_id: $task}}
  when:
    - network: {w: flow}
  then: &runs_once
    - {event: run, task_id: $task, attempt: 1, run: !as run}
    - {do: end, run: $run, outcome: done}
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1}}
    - {none: {event: run, task_id: $task}}

- rule: a last attempt runs once if the $each about its start is lost
  each: [request, answer]
  broker: {sessions.grace: 60s, sessions.lease-default: 5m}
  given: *start_held
  when:
    - network: {w: lose $each}
    - network: {w: flow}
    - network: {w: lost}
  then: *runs_once

- rule: a last attempt runs once if the broker restarts before it has the start
  slow: true
  given: *start_held
  when:
    - broker: stop
    - network: {w: cut}
    - network: {w: flow}
    - broker: start
  then: *runs_once

- rule: a last attempt whose start never arrived runs only on the next worker
  broker: {sessions.grace: 100ms}
  given: *start_held
  when:
    - network: {w: refuse}
    - {do: work, worker: other}
    - {call: AdminService.ListWorkers, until: {workers: [{name: $name.other, started: 2}]}}
    - network: {w: flow}
    - network: {w: accept}
    - {event: cancelled, reason: lease_lost}
  then: *runs_once

- rule: a batch with a last attempt waits for the acknowledgement of its start
  given:
    - {do: work, types: [{type: work, batch: 2, batch_wait: 10}]}
    - {do: enqueue_many, tasks: [{}, {}]}
    - {event: batch}
    - network: {w: hold requests}
  when:
    - {do: enqueue_many, tasks: [{}, *once], ok: [{task_id: !as other}, {task_id: !as task}]}
    - {do: wait, task_id: $task, timeout: 0.2, fails: DEADLINE_EXCEEDED}
    - {none: {event: batch}}
    - network: {w: flow}
  then:
    - {event: batch, runs: !any-order [{task_id: $other}, {task_id: $task}]}

- rule: a task with one attempt does not start again after its process was killed
  slow: true
  broker: {sessions.grace: 100ms}
  given:
    - driver: {}
    - {do: work}
    - {do: enqueue, task: *once, ok: {task_id: !as task}}
    - {event: run, task_id: $task}
  when:
    - driver: {}
    - {do: work}
  then:
    - {do: wait, task_id: $task, ok: {state: dead, attempt: 1}}
    - {none: {event: run}}

- rule: a single attempt that a shutdown interrupts is dead
  given:
    - {do: work, drain_grace: 0.1}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: stop, later: stop}
    - {event: cancelled, run: $run, reason: shutdown}
    - {do: end, run: $run, outcome: raise, error: {message: stopped}}
    - {answer: stop}
  then:
    - {do: wait, task_id: $task, ok: {state: dead, error: {type: interrupted}}}

- rule: a single attempt that snoozes during a drain runs again
  given:
    - {do: work, drain_grace: 60}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: drain}
    - {do: end, run: $run, outcome: snooze, delay: 0.001}
    - {do: work, worker: other}
  then:
    - {event: run, worker: other, task_id: $task, attempt: 1}
