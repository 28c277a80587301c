# Tokens and rights. Clients that are refused have an hour for a call: one that repeated the call would never answer.

- rule: every call and stream shows the token
  access:
    rules:
      - {who: [ann], queues: [$queue], rights: [enqueue, read, read-payloads]}
      - {who: [wim], queues: [$queue], rights: [work]}
    tokens: {ann: {who: ann}, wim: {who: wim}}
  given:
    - {do: open, token: $ann}
    - {do: enqueue, task: {payload: hello}, ok: {task_id: !as task}}
    - {do: watch, task_id: $task}
    - {event: watched, task: {state: available}}
    - {do: subscribe, queue: $queue}
    - {event: told, error: null}
  when:
    - token_file: $wim
    - {do: work, token_file: $token_file}
    - {event: run, run: !as run, spec: {payload: hello}}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: bye}}
    - {do: get, task_id: $task, ok: {result: bye, withheld: false}}
    - {event: told, tasks: [{task_id: $task}]}

- rule: a client without a good token is told so at once
  access:
    rules: [{who: [ann], queues: [$queue], rights: [all]}]
    tokens: {ann: {who: ann}, ended: {who: ann, ends: 2020-01-01T00:00:00Z}}
  given:
    - {do: open, token: $ann}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: open, client: none, timeout: 3600}
    - {do: open, client: unknown, token: $unknown_token, timeout: 3600}
    - {do: open, client: ended, token: $ended, fail_fast: true}
  when:
    - {do: enqueue, client: none, task: {}, fails: UNAUTHENTICATED}
    - {do: get, client: none, task_id: $task, fails: UNAUTHENTICATED}
    - {do: enqueue, client: unknown, task: {}, repeat: 20, fails: UNAUTHENTICATED}
    - {do: wait, client: unknown, task_id: $task, timeout: 3600, fails: UNAUTHENTICATED}
    - {do: watch, client: unknown, task_id: $task}
    - {event: watched, error: {code: UNAUTHENTICATED}}
    # A refusal is no broker that is away: the second call is not failed for the sake of the first.
    - {do: enqueue, client: ended, task: {}, fails: UNAUTHENTICATED}
    - {do: enqueue, client: ended, task: {}, fails: UNAUTHENTICATED}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 1}}}}

- rule: a call without the right fails alone, and names the right
  access:
    rules: [{who: [ann], queues: [$queue], rights: [enqueue]}]
    tokens: {ann: {who: ann}}
  given:
    - {do: open, token: $ann, timeout: 3600}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  when:
    - {do: enqueue, task: {}, repeat: 20, later: before}
    - {do: enqueue, task: {queue: forbidden}, later: forbidden}
    - {do: enqueue, task: {}, repeat: 20, later: after}
    - {do: enqueue_many, tasks: [{}, {queue: forbidden}], fails: PERMISSION_DENIED}
    - {do: cancel, task_id: $task, fails: {code: PERMISSION_DENIED, message: !has operate}}
  then:
    - {answer: forbidden, fails: {code: PERMISSION_DENIED, message: !has enqueue}}
    - {answer: before}
    - {answer: after}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 41}}}}

- rule: a producer may wait for its own task, but not for that of another producer
  access:
    rules:
      - {who: [ann, bob], queues: [$queue], rights: [enqueue]}
      - {who: [wim], queues: [$queue], rights: [work]}
    tokens: {ann: {who: ann}, bob: {who: bob}, wim: {who: wim}}
  given:
    - {do: open, token: $ann}
    - {do: open, client: other, token: $bob}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: wait, task_id: $task, later: waiting}
  when:
    - {do: work, token: $wim}
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {answer: waiting, ok: {state: completed, result: bye}}
    - {do: wait, client: other, task_id: $task, fails: PERMISSION_DENIED}

- rule: a task says that its payload and result are withheld
  access:
    rules:
      - {who: [ann], queues: [$queue], rights: [all]}
      - {who: [rita], queues: [$queue], rights: [read]}
    tokens: {ann: {who: ann}, rita: {who: rita}}
  given:
    - {do: open, token: $ann}
    - handlers: {outcome: done, result: secret}
    - {do: work, token: $ann}
    - {do: enqueue, task: {payload: secret, keep_input: true}, ok: {task_id: !as task}}
    - {task: $task, until: {state: completed}}
  when:
    - {do: open, client: reader, token: $rita, timeout: 3600}
    - {do: watch, client: reader, task_id: $task}
  then:
    - {event: watched, task: {state: completed, withheld: true, result: ''}}
    - {do: get, client: reader, task_id: $task, ok: {state: completed, withheld: true, result: '', spec: {payload: ''}}}
    - {do: get, client: reader, task_id: $task, include_payload: true, fails: PERMISSION_DENIED}
    - {do: wait, client: reader, task_id: $task, timeout: 3600, fails: {code: PERMISSION_DENIED, message: !has read-payloads}}

- rule: a worker without a good token, or without the right, ends and says why
  access:
    rules: [{who: [wim], queues: [$queue], rights: [work]}]
    tokens: {wim: {who: wim}}
  when:
    - {do: work, worker: unknown, token: $unknown_token}
    - {do: work, worker: greedy, token: $wim, queues: [$queue, forbidden]}
  then:
    - {event: stopped, worker: unknown, error: {code: UNAUTHENTICATED}}
    - {event: stopped, worker: greedy, error: {code: PERMISSION_DENIED}}

- rule: a completion that enqueues without the right fails its attempt, and the worker goes on
  access:
    rules: [{who: [ann], queues: [$queue], rights: [all]}]
    tokens: {ann: {who: ann}}
  given:
    - {do: open, token: $ann}
    - {do: work, token: $ann}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: end, run: $run, outcome: done, enqueue: [{queue: forbidden}]}
  then:
    - {do: wait, task_id: $task, ok: {state: dead}}
    - {call: AdminService.GetQueue, with: {name: forbidden}, fails: NOT_FOUND}
    - {do: enqueue, task: {}, ok: {task_id: !as next}}
    - {event: run, task_id: $next}

- rule: a client works again once its token file is mended
  access:
    rules:
      - {who: [ann], queues: [$queue], rights: [enqueue, read]}
      - {who: [rita], queues: [$queue], rights: [read]}
    tokens: {ann: {who: ann}, rita: {who: rita}}
  given:
    - token_file: $unknown_token
    - {do: open, token_file: $token_file, timeout: 3600}
    - {do: enqueue, task: {}, fails: UNAUTHENTICATED}
  when:
    - token_file: $rita
    - {do: enqueue, task: {}, despite: UNAUTHENTICATED, fails: PERMISSION_DENIED}
    # The broker does not end a stream that has this token, so the library has to.
    - token_file: $ann
  then:
    - {do: enqueue, task: {}, despite: PERMISSION_DENIED, ok: {task_id: !as task}}
    - {do: get, task_id: $task, ok: {state: available}}

- rule: a worker keeps its task while its token is replaced
  broker: {sessions.grace: 25s}
  access:
    rules:
      - {who: [ann], queues: [$queue], rights: [enqueue, read-payloads]}
      - {who: [wim], queues: [$queue], rights: [work]}
    tokens: {ann: {who: ann}, old: {who: wim}, new: {who: wim}}
  given:
    - token_file: $old
    - {do: work, token_file: $token_file}
    - {do: open, token: $ann}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: wait, task_id: $task, timeout: 3600, later: wait}
    - {event: run, run: !as run}
  when:
    - token_file: $new
    # The rights of the client change, too, which ends its wait and its stream.
    - access:
        rules:
          - {who: [ann], queues: [$queue], rights: [all]}
          - {who: [wim], queues: [$queue], rights: [work]}
        tokens: {ann: {who: ann}, new: {who: wim}}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {answer: wait, ok: {state: completed, attempt: 1, result: bye}}
    - {do: enqueue, task: {}, ok: {task_id: !as next}}
    - {event: run, task_id: $next}
    - {none: {event: cancelled}}

- rule: a running task, a wait and a watch outlive the expiry of a large JWT
  slow: true
  broker: {sessions.grace: 25s}
  access: {}
  given:
    - jwt: rotate
    - {do: work, token_file: $token_file}
    - {do: open, token_file: $token_file}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: wait, task_id: $task, timeout: 3600, later: wait}
    - {event: run, run: !as run}
    - {do: watch, task_id: $task}
  when:
    - jwt: expire
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {answer: wait, ok: {state: completed, attempt: 1, result: bye}}
    - {event: watched, until: {task: {state: completed}}}
    - {none: {event: run}}
    - {do: enqueue, task: {}, ok: {task_id: !as next}}
    - {event: run, task_id: $next}
    - {none: {event: cancelled}}

- rule: a token that cannot be had is refused at the start
  access:
    rules: [{who: [ann], queues: [$queue], rights: [all]}]
    tokens: {ann: {who: ann}}
  when:
    - {do: open, token_file: $token_file, fails: {code: INVALID_ARGUMENT, message: !has $token_file}}
    - token_file: two words
    - {do: open, token_file: $token_file, fails: {code: INVALID_ARGUMENT, message: !has $token_file}}
    - {do: open, token: two words, fails: INVALID_ARGUMENT}
    - token_file: $ann
    - {do: open, token: $ann, token_file: $token_file, fails: INVALID_ARGUMENT}
  then:
    - {do: open, token_file: $token_file}
    - {do: enqueue, task: {}}
