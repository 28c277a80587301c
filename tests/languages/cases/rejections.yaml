# A worker that was accepted once survives a rejection. access.yaml covers workers that were never accepted.

- rule: a rejected worker and producer recover when a typo in the access file is fixed
  broker: {sessions.grace: 25s}
  access: &valid
    rules: [{who: [ann], queues: [$queue], rights: [all]}]
    tokens: {ann: {who: ann}}
  given:
    - {do: open, token: $ann}
    - {do: work, token: $ann}
    - {do: enqueue, task: {}, ok: {task_id: !as finished}}
    - {event: run, task_id: $finished, run: !as first}
    - {do: enqueue, task: {}, ok: {task_id: !as running}}
    - {event: run, task_id: $running, run: !as second}
  when:
    - access: &typo
        rules: [{who: [ann], queues: [typo], rights: [all]}]
        tokens: {ann: {who: ann}}
    - logged: &retrying rejected this worker.*retrying
    - {do: health, ok: {connected: false}}
    - {do: enqueue, task: {}, fails: PERMISSION_DENIED}
    - {do: end, run: $first, outcome: done, result: kept}
    - access: *valid
  then:
    - {do: wait, task_id: $finished, ok: {state: completed, attempt: 1, result: kept}}
    - {do: end, run: $second, outcome: done}
    - {do: wait, task_id: $running, ok: {state: completed, attempt: 1}}
    # An open stream keeps its old permissions for up to a second.
    - {do: enqueue, task: {}, despite: PERMISSION_DENIED, ok: {task_id: !as next}}
    - {event: run, task_id: $next}
    - {do: health, ok: {connected: true}}
    - {none: {event: cancelled}}
    - {none: {event: stopped}}

- rule: a rejected worker and producer reread their token file, also after the session has expired
  broker: {sessions.grace: 0s}
  access: *valid
  given:
    - token_file: $ann
    - {do: open, token_file: $token_file}
    - {do: work, token_file: $token_file}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, task_id: $task, run: !as run}
  when:
    - access:
        rules: [{who: [ann], queues: [$queue], rights: [all]}]
        tokens: {new: {who: ann}}
    - logged: *retrying
    - {do: enqueue, task: {}, fails: UNAUTHENTICATED}
    - token_file: $new
  then:
    - {event: cancelled, run: $run, reason: lease_lost}
    - {event: run, task_id: $task}
    - {do: enqueue, task: {}, despite: UNAUTHENTICATED}
    - {none: {event: stopped}}

- rule: a rejected worker can be stopped
  access: *valid
  given:
    - handlers: {outcome: done}
    - {do: open, token: $ann}
    - {do: work, token: $ann}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {task: $task, until: {state: completed}}
  when:
    - access: *typo
    - logged: *retrying
  then:
    - {do: stop}

- rule: a worker that is rejected by a proxy with $each backs off and recovers
  each: [HTTP 401, HTTP 403, HTTP 404]
  slow: {except: [HTTP 403]}
  broker: {sessions.grace: 25s}
  given:
    - proxy: {w: forward}
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - proxy: {w: $each}
    - proxy: {w: check backoff}
    - {do: end, run: $run, outcome: done}
    - proxy: {w: forward}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1}}
    - {none: {event: stopped}}
