# Unique keys: a queue takes no second task with the key of one that is there.

- rule: a second task with a unique key is the first one
  given:
    - {do: enqueue, task: {payload: one, unique_key: {key: k}}, ok: {task_id: !as first, duplicate: false}}
  when:
    - {do: enqueue, task: {payload: two, unique_key: {key: k}}, ok: {task_id: $first, duplicate: true, replaced: false}}
  then:
    - {task: $first, is: {spec: {payload: one}}}

- rule: a duplicate is told of a batch, too
  given:
    - {do: enqueue, task: {unique_key: {key: k}}, ok: {task_id: !as first}}
  when:
    - do: enqueue_many
      tasks: [{payload: new}, {unique_key: {key: k}}]
      ok: [{task_id: !not $first, duplicate: false}, {task_id: $first, duplicate: true}]
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 2}}}}

- rule: with replace, a waiting task becomes what the second one is
  given:
    - {do: enqueue, task: {payload: one, delay: 3600, unique_key: {key: k}}, ok: {task_id: !as first}}
    - {task: $first, is: {run_time: !as due}}
  when:
    - do: enqueue
      task: {payload: two, priority: 8, unique_key: {key: k, conflict: replace}}
      ok: {task_id: $first, duplicate: true, replaced: true}
  then:
    - {task: $first, is: {state: scheduled, run_time: $due, spec: {payload: two, priority: 8}}}

- rule: with debounce, the start moves as well
  given:
    - {do: enqueue, task: {payload: one, delay: 3600, unique_key: {key: k}}, ok: {task_id: !as first}}
    - {task: $first, is: {run_time: !as due}}
  when:
    - do: enqueue
      task: {payload: two, delay: 7200, unique_key: {key: k, conflict: debounce}}
      ok: {task_id: $first, replaced: true}
  then:
    - {task: $first, is: {run_time: !not $due, spec: {payload: two}}}

- rule: a unique key for waiting tasks is free once a worker has the task
  given:
    - {do: work}
    - {do: enqueue, task: {unique_key: {key: k, scope: waiting}}, ok: {task_id: !as first}}
    - {event: run, task_id: $first}
  when:
    - {do: enqueue, task: {unique_key: {key: k, scope: waiting}}, ok: {task_id: !not $first, duplicate: false}}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 2}}}}

- rule: a unique key with a window is taken until that has passed
  given:
    - {do: enqueue, task: {unique_key: {key: k, window: 3600}}, ok: {task_id: !as first}}
    - {do: cancel, task_id: $first, ok: {cancelled: true}}
  when:
    - {do: enqueue, task: {unique_key: {key: k, window: 3600}}, ok: {task_id: $first, duplicate: true}}
    - broker: advance 3601
  then:
    - {do: enqueue, task: {unique_key: {key: k, window: 3600}}, ok: {task_id: !not $first, duplicate: false}}

- rule: a task with a unique key whose answer is lost is no duplicate of itself
  given:
    - network: {c: lose answer}
  when:
    - {do: enqueue, task: {unique_key: {key: k}}, ok: {task_id: !as task, duplicate: false}}
  then:
    - {do: enqueue, task: {unique_key: {key: k}}, ok: {task_id: $task, duplicate: true}}
