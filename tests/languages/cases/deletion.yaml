# Deletion of finished tasks, and limits on what a queue stores.

- rule: a deletion by key removes all its retained tasks, and a dry run only counts them
  given: &two_with_one_key
    - handlers: {outcome: done}
    - {do: work}
    - {do: enqueue, task: {unique_key: {key: k}}, ok: {task_id: !as first}}
    - {do: wait, task_id: $first}
    - {do: enqueue, task: {unique_key: {key: k}, delay: 3600}, ok: {task_id: !as second}}
    - {do: enqueue, task: {unique_key: {key: other}, delay: 3600}, ok: {task_id: !as other}}
  when:
    - {do: delete, task_id: $first, dry_run: true, ok: {deleted: 1}}
    - {do: delete, queue: $queue, unique_key: k, dry_run: true, ok: {deleted: 2}}
    - {do: delete, queue: $queue, unique_key: k, ok: {deleted: 2}}
  then: &only_the_other_stays
    - {do: get, task_id: $first, fails: NOT_FOUND}
    - {do: get, task_id: $second, fails: NOT_FOUND}
    - {task: $other, is: {state: scheduled}}

- rule: a bulk deletion by key includes completed tasks only on request
  given: *two_with_one_key
  when:
    - {do: bulk.start, spec: {action: delete, filter: {queue: $queue, unique_key: k}}, ok: {job_id: !as job}}
    - {do: bulk.wait, job_id: $job, ok: {state: done, changed: 1}}
    - {task: $first, is: {state: completed}}
    - {do: bulk.start, spec: {action: delete, filter: {queue: $queue, unique_key: k, states: [completed]}}, ok: {job_id: !as erasure}}
    - {do: bulk.wait, job_id: $erasure, ok: {state: done, changed: 1}}
  then: *only_the_other_stays

- rule: a deletion whose response is lost succeeds
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - network: {c: lose answer}
  then:
    - {do: delete, task_id: $task, ok: {deleted: 1}}

- rule: a deletion includes the children of a finished workflow, and is refused if one would stay
  access:
    rules:
      - {who: [ann], queues: [$queue], rights: [all]}
      - {who: [wim], queues: ['*'], rights: [all]}
    tokens: {ann: {who: ann}, wim: {who: wim}}
  given:
    - {do: open, token: $ann}
    - {handlers: {outcome: done, json: 1}, type: child}
    - {handlers: {outcome: steps, steps: [{call: a, task: {type: child}}, {call: b, task: {type: child, queue: other}}]}, type: work}
    - {do: work, token: $wim, queues: [$queue, other], types: [{type: work}, {type: child}]}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: wait, task_id: $task, ok: {state: completed}}
    - {do: list, filter: {queue: $queue, parent: $task}, ok: {tasks: [{task_id: !as child, spec: {parent: {task_id: $task, step: a}}}]}}
  when:
    - {do: delete, task_id: $task, fails: PERMISSION_DENIED}
    - {do: open, client: admin, token: $wim}
    - {do: delete, client: admin, task_id: $task, ok: {deleted: 1, related: {deleted: 2}}}
  then:
    - {do: get, task_id: $child, fails: NOT_FOUND}

- rule: a deletion makes room in a queue that is at its limit of stored bytes
  given:
    - {do: open, fail_fast: true}
    - {do: queue.create, queue: $queue, settings: &limits {max_stored_bytes: 15000, max_retention: 3600}, ok: {settings: *limits}}
    - {do: enqueue, task: &large {payload: {text: x, times: 10000}}, ok: {task_id: !as task}}
    - {do: queue.get, queue: $queue, ok: {stats: {stored_bytes: !over 9999}}}
    - {do: enqueue, task: *large, timeout: 0.5, fails: {code: RESOURCE_EXHAUSTED, limit: max_stored_bytes}}
  when:
    - {do: delete, task_id: $task}
  then:
    - {do: enqueue, task: *large}
    - do: queue.update
      queue: $queue
      settings: {max_stored_bytes: 0, max_retention: 0}
      ok: {settings: {max_stored_bytes: null, max_retention: null}}
