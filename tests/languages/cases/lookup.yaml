# Tasks by queue and unique key, and what can be read of finished tasks and workflows.

- rule: a lookup by key finds the holder, or else the newest finished task with its identifiers
  given:
    - handlers: {outcome: done, result: shipped}
    - {do: enqueue, task: &identifiers {unique_key: {key: order/ü 1}, key: fifo, group: acme, tags: [a, b]}, ok: {task_id: !as first}}
    - {do: enqueue, task: {unique_key: {key: other}}}
    - {do: wait, queue: $queue, unique_key: order/ü 1, timeout: 0.2, fails: DEADLINE_EXCEEDED}
    - {do: wait, queue: $queue, unique_key: order/ü 1, later: wait}
    - {do: work}
    - {answer: wait, ok: {task_id: $first, result: shipped}}
    - {do: get, queue: $queue, unique_key: order/ü 1, ok: {task_id: $first, state: completed, spec: *identifiers}}
    - {do: list, filter: {queue: $queue, states: [completed], tag: b}, ok: {tasks: [{task_id: $first, spec: *identifiers}]}}
  when:
    - {do: enqueue, task: {unique_key: {key: order/ü 1}, group: acme, delay: 3600}, ok: {task_id: !as second}}
  then:
    - {do: explain, queue: $queue, unique_key: order/ü 1, ok: {state: scheduled, reasons: !with [{code: not_due}]}}
    - {do: cancel, queue: $queue, unique_key: order/ü 1, ok: {cancelled: true}}
    - {do: wait, queue: $queue, unique_key: order/ü 1, ok: {task_id: $second, state: cancelled}}
    - {do: list, filter: {queue: $queue, unique_key: order/ü 1}, ok: {tasks: !any-order [{task_id: $first}, {task_id: $second}]}}

- rule: $each by key rejects an empty key, and does not find an unknown one
  each: [get, wait, explain, cancel, delete]
  given:
    - &enqueue {do: enqueue, task: {unique_key: {key: k}}, ok: {task_id: !as first}}
  then:
    - {do: $each, queue: $queue, unique_key: '', fails: INVALID_ARGUMENT}
    - {do: $each, queue: $queue, unique_key: unknown, fails: NOT_FOUND}
    - {do: $each, queue: other-$queue, unique_key: k, fails: NOT_FOUND}

- rule: $each by key fails if tasks of several types or groups hold the key
  each: [get, wait, explain, cancel]
  given:
    - *enqueue
    - {do: enqueue, task: {unique_key: {key: k}, group: acme}, ok: {duplicate: false}}
    - {do: enqueue, task: {unique_key: {key: k}, type: other}, ok: {duplicate: false}}
  then:
    - {do: $each, queue: $queue, unique_key: k, fails: FAILED_PRECONDITION}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {available: 3}}}}

- rule: a watch by key stays on its task after a reconnect
  given:
    - *enqueue
    - {do: watch, queue: $queue, unique_key: k}
    - {event: watched, task: {task_id: $first}}
  when:
    - network: {c: refuse}
    - &cancel {call: TaskService.CancelTask, with: {task_id: $first}}
    - &reuse {call: TaskService.Enqueue, with: {task: {queue: $queue, type: work, unique_key: {key: k}}}}
    - network: {c: accept}
  then:
    - {event: watched, task: {task_id: $first, state: cancelled}}

- rule: a wait by key stays on its task after a reconnect
  given:
    - *enqueue
    - network: {c: lose request 2}
    - {do: wait, queue: $queue, unique_key: k, later: wait}
    - network: {c: lost}
  when:
    - network: {c: refuse}
    - *cancel
    - *reuse
    - network: {c: accept}
  then:
    - {answer: wait, ok: {task_id: $first, state: cancelled}}

- rule: a retried delete by key spares a newer task
  given:
    - *enqueue
    - network: {c: hold answers}
    - {do: delete, queue: $queue, unique_key: k, later: delete}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {available: null}}}}
  when:
    - *reuse
    - network: {c: cut}
    - network: {c: flow}
  then:
    - {answer: delete}
    - {do: get, queue: $queue, unique_key: k, ok: {state: available}}

- rule: a cancellation by key stops the running task and its successor
  given:
    - *enqueue
    - {do: work}
    - {event: run, run: !as run}
    - {do: enqueue, task: {unique_key: {key: k, conflict: replace}}, ok: {task_id: !as successor}}
  when:
    - {do: cancel, queue: $queue, unique_key: k}
  then:
    - {event: cancelled, run: $run, reason: cancelled}
    - {task: $successor, is: {state: cancelled}}

- rule: calls by key reach the queue's partition, and a producer may wait for its own task
  cluster: true
  partitions: ['mail.* *.sms']
  access:
    rules:
      - {who: [ann], queues: ['*'], rights: [enqueue]}
      - {who: [rita], queues: ['*'], rights: [enqueue, read, read-payloads]}
      - {who: [wim], queues: ['*'], rights: [work]}
      - {who: [admin], queues: ['*'], rights: [all]}
    tokens: {ann: {who: ann}, rita: {who: rita}, wim: {who: wim}, admin: {who: admin}}
  given:
    - {do: open, token: $admin}
    - {do: open, client: producer, token: $ann}
    - {do: enqueue, client: producer, task: {queue: mail.$queue, unique_key: {key: k}}, ok: {task_id: !as task}}
    - {do: wait, client: producer, queue: mail.$queue, unique_key: k, later: wait}
  then:
    - {do: get, client: producer, queue: mail.$queue, unique_key: k, fails: PERMISSION_DENIED}
    - {do: get, queue: mail.$queue, unique_key: k, ok: {task_id: !partition 1}}
    - {do: explain, queue: mail.$queue, unique_key: k, ok: {state: available}}
    - {do: cancel, queue: mail.$queue, unique_key: k, ok: {cancelled: true}}
    - {answer: wait, ok: {task_id: $task, state: cancelled}}
    - {do: watch, queue: mail.$queue, unique_key: k}
    - {event: watched, task: {task_id: $task}}
    - {do: delete, queue: mail.$queue, unique_key: k, dry_run: true, ok: {deleted: 1}}
    - {do: delete, queue: mail.$queue, unique_key: k, ok: {deleted: 1}}

- rule: step values are readable with the permission, also after the workflow has finished
  access:
    rules:
      - {who: [ann], queues: [$queue], rights: [all]}
      - {who: [rita], queues: [$queue], rights: [read]}
    tokens: {ann: {who: ann}, rita: {who: rita}}
  given:
    - {do: open, token: $ann}
    - {do: open, client: reader, token: $rita}
    - handlers: {outcome: steps, steps: [{run: a, json: 41}, {run: large, json: $long_text}, {signal: go}]}
    - {do: work, token: $ann}
    - {do: enqueue, task: {keep_input: true}, ok: {task_id: !as task}}
    - {task: $task, until: {state: blocked}}
    - {do: get, task_id: $task, ok: {current_step: go}}
    - {do: workflow.get, task_id: $task, include_values: true, ok: {steps: [{}, {value: {extent: preview}}, {value: null}]}}
    - {do: workflow.get, task_id: $task, include_values: true, step: large, ok: {steps: [{value: {extent: complete}}]}}
  when:
    - {do: signal, task_id: $task, name: go, json: 42}
    - {do: wait, task_id: $task, ok: {state: completed}}
  then:
    - {do: workflow.get, task_id: $task, ok: {steps: [{value: null}, {}, {}]}}
    - {do: workflow.get, task_id: $task, include_values: true, ok: {steps: [{value: {data: !json 41}}, {}, {value: {data: !json 42}}]}}
    - {do: workflow.get, client: reader, task_id: $task, include_values: true, ok: {steps: [{value: {extent: withheld, data: ''}}, {}, {}]}}
