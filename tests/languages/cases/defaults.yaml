# Rules that keep ordinary handlers and producers from losing or repeating work.

- rule: 'defaults: a retry keeps exactly the follow-up tasks before its checkpoint, after $each'
  each: [progress, emit]
  given:
    - {do: work}
    - &enqueue {do: enqueue, task: {}, ok: {task_id: !as task}}
    - &run {event: run, task_id: $task, run: !as run}
    - {do: $each, run: $run, percent: 1, json: 1}
  when:
    - &page_1 {do: follow_up, run: $run, task: {type: page1, delay: 3600}}
    - {do: checkpoint, run: $run, checkpoint: '2'}
    - &page_2 {do: follow_up, run: $run, task: {type: page2, delay: 3600}}
    - &retry {do: end, run: $run, outcome: retry, delay: 0.001, error: {message: again}}
    - {event: run, task_id: $task, run: !as run, checkpoint: '2'}
    - *page_2
    - {do: checkpoint, run: $run, checkpoint: '3'}
    - {do: end, run: $run, outcome: snooze, delay: 0.001}
    - {event: run, task_id: $task, run: !as run, checkpoint: '3'}
    - {do: list, filter: {queue: $queue, states: [scheduled]}, ok: {tasks: []}}
    - {do: end, run: $run, outcome: done, enqueue: [{type: page3, delay: 3600}]}
  then:
    - &completed {do: wait, task_id: $task, ok: {state: completed}}
    - do: list
      filter: {queue: $queue, states: [scheduled]}
      ok: {tasks: !any-order [{spec: {type: page1}}, {spec: {type: page2}}, {spec: {type: page3}}]}

- rule: 'defaults: a checkpoint that is sent again after a disconnect has its follow-up tasks'
  given: &running
    - {do: work}
    - *enqueue
    - *run
  when:
    - network: {w: hold requests}
    - *page_1
    - {do: checkpoint, run: $run, checkpoint: '2'}
    - network: {w: reconnect}
    - network: {w: flow}
    - *retry
    - {event: run, task_id: $task, run: !as run, checkpoint: '2'}
    - &done {do: end, run: $run, outcome: done}
  then:
    - *completed
    - {do: list, filter: {queue: $queue, states: [scheduled]}, ok: {tasks: [{spec: {type: page1}}]}}

- rule: 'defaults: a checkpoint fails if its follow-up tasks are too large to store'
  given: *running
  when:
    - {do: checkpoint, run: $run, checkpoint: kept}
    - {do: follow_up, run: $run, task: {type: large, payload: {text: x, times: 600000}}, repeat: 2}
    - {do: checkpoint, run: $run, checkpoint: refused, fails: {message: !has follow-up}}
    - *retry
  then:
    - {event: run, task_id: $task, checkpoint: kept}

- rule: 'defaults: a handler that ends with $each after a shutdown has asked it to stop is released'
  each: [done, reject]
  given:
    - {do: work, drain_grace: 0.1}
    - *enqueue
    - *run
    - {do: checkpoint, run: $run, checkpoint: item 31}
  when: &stopped
    - {do: stop, later: stop}
    - {event: cancelled, run: $run, reason: shutdown}
    - {do: end, run: $run, outcome: $each, error: {message: stopped}}
    - {answer: stop}
  then:
    - {do: work, worker: other}
    - {event: run, worker: other, task_id: $task, attempt: 1, checkpoint: item 31}

- rule: 'defaults: a single attempt that ends with $each after a shutdown has asked it to stop is dead'
  each: [done]
  given:
    - {do: work, drain_grace: 0.1}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - *run
  when: *stopped
  then:
    - {do: wait, task_id: $task, ok: {state: dead, error: {type: interrupted}}}

- rule: 'defaults: a worker that is stopped before it runs takes no task'
  given:
    - *enqueue
  when:
    - {do: work, stop_first: true}
  then:
    - {task: $task, is: {state: available}}
    - {none: {event: run}}

- rule: 'defaults: a worker logs an attempt that ends with $each'
  each: [raise, retry, reject]
  given: *running
  when:
    - {do: end, run: $run, outcome: $each, error: {message: the card was declined}}
  then:
    - logged: $task.*the card was declined

- rule: 'defaults: a worker logs a result that is too large'
  given: *running
  when:
    - {do: end, run: $run, outcome: done, result: {text: x, times: 1100000}}
  then:
    - {do: wait, task_id: $task, ok: {state: dead}}
    - logged: $task.*result

- rule: 'defaults: a definition with parameters cannot have a cache key'
  then:
    - {do: define, task: {cache: {ttl: 300}}}
    - {do: define, task: {cache: {ttl: 300, key: statement}}, fails: {message: !has key}}

- rule: 'defaults: more watchers than one connection allows delay no other call'
  given:
    - *enqueue
    - {do: watch, task_id: $task, repeat: 1100}
  when:
    - {do: watch, task_id: $task, as: last}
  then:
    - {event: watched, of: $last, task: {state: available}}
    - {do: enqueue, task: {type: other}, timeout: 10}
    - {do: get, task_id: $task, ok: {state: available}}

- rule: 'defaults: a token is not sent in plaintext to another machine'
  when:
    - {do: open, endpoint: 'broker.invalid:7420', token: secret, fails: &plaintext {message: !has PENSTOCK_TLS=0}}
    - {do: open, endpoint: 'localhost:7420,broker.invalid:7420', token: secret, fails: *plaintext}
  then:
    - {do: work, endpoint: 'broker.invalid:7420', token: secret, fails: *plaintext}

- rule: 'defaults: a token function is asked again, and its error fails only the call'
  access:
    rules: [{who: [ann], queues: [$queue], rights: [all]}]
    tokens: {ann: {who: ann}, ended: {who: ann, ends: 2020-01-01T00:00:00Z}}
  given:
    - {do: open, token_function: $token_file}
    - {do: enqueue, task: {}, fails: {code: UNAUTHENTICATED, message: !has no token}}
    - token_file: $ended
    - {do: enqueue, task: {}, fails: UNAUTHENTICATED}
  when:
    - token_file: $ann
  then:
    - {do: enqueue, task: {}, despite: UNAUTHENTICATED, ok: {task_id: !as task}}
    - {do: work, token_function: $token_file}
    - *run

- rule: 'defaults: calls and sessions outlive the tokens of a token function'
  slow: true
  broker: {sessions.grace: 25s}
  access: {}
  given:
    - jwt: rotate
    - {do: work, token_function: $token_file}
    - {do: open, token_function: $token_file}
    - *enqueue
    - {do: wait, task_id: $task, timeout: 3600, later: wait}
    - *run
  when:
    - jwt: expire
    - *done
  then:
    - {answer: wait, ok: {state: completed, attempt: 1}}
    - {do: enqueue, task: {type: other}}

- rule: 'defaults: the JWT of a token function is reused while its provider is down'
  broker: {sessions.grace: 25s}
  access: {}
  given:
    - jwt: issue
    - token_file: $lasting_jwt
    - {do: work, token_function: $token_file}
    - {do: open, token_function: $token_file}
    - *enqueue
    - *run
  when:
    - token_file: ''
    - freeze: 1.1
    - broker: stop
    - broker: start
    - *done
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1}}
    - {do: enqueue, task: {type: other}}
    - not_logged: token function

- rule: 'defaults: a token function replaces a rejected token without failing a call'
  broker: {sessions.grace: 25s}
  access:
    rules: &ann [{who: [ann], queues: [$queue], rights: [all]}]
    tokens: {old: {who: ann}, new: {who: ann}}
  given:
    - token_file: $old
    - {do: work, token_function: $token_file}
    - {do: open, token_function: $token_file}
    - {do: open, client: reader, token_function: $token_file}
    - {do: open, client: watcher, token_function: $token_file}
    - *enqueue
    - *run
    - {do: get, client: reader, task_id: $task}
    - {do: get, client: watcher, task_id: $task}
  when:
    - token_file: $new
    - freeze: 1.1
    - access: {rules: *ann, tokens: {new: {who: ann}}}
    - {do: get, client: reader, task_id: $task}
    - {do: watch, client: watcher, task_id: $task}
    - {do: enqueue, task: {type: other}}
    - *done
  then:
    - {event: watched, until: {task: {state: completed, attempt: 1}}}

- rule: 'defaults: a busy worker calls its token function before the expiry, which logs no warning'
  slow: true
  broker: {sessions.grace: 25s}
  access: {}
  given:
    - jwt: issue
    - {do: work, token_function: $token_file}
    - {do: open, token: $lasting_jwt}
    - *enqueue
    - *run
  when:
    - token_file: ''
    - logged: token function.*retrying in the background
    - token_file: $lasting_jwt
    - jwt: expire
    - *done
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1}}
    - {none: {event: cancelled}}
    - not_logged: token has expired|stopping or restarting|eyJ

- rule: 'defaults: an unknown enum name fails the attempt before the handler runs'
  given:
    - {do: work, types: [{type: work, takes: TaskFilter}]}
  when:
    - do: enqueue
      task: {json: {states: [TASK_STATE_ARCHIVED]}, retry_policy: {initial_backoff: 3600, max_backoff: 3600}}
      ok: {task_id: !as task}
  then:
    - {task: $task, until: {state: retryable, attempts: [{error: {message: !has TASK_STATE_ARCHIVED}}]}}
    - {none: {event: run}}
    - {do: enqueue, task: {json: {states: [TASK_STATE_DEAD]}}, ok: {task_id: !as task}}
    - *run

- rule: 'defaults: a batch handler sees the context of none of its tasks'
  given:
    - {do: enqueue, task: {headers: {tenant: ann}}}
    - {do: enqueue, task: {headers: {tenant: bob}}}
  when:
    - {do: work, tenant_middleware: true, types: [{type: work, batch: 2, batch_wait: 10}]}
  then:
    - {event: batch, tenant: null, runs: !any-order [{tenant: ann}, {tenant: bob}]}

- rule: 'defaults: an empty $each does not select the whole queue for a bulk job'
  each: [group, type]
  given:
    - *enqueue
  when:
    - {do: bulk.cancel_where, queue: $queue, field: $each, value: '', fails: INVALID_ARGUMENT}
  then:
    - {task: $task, is: {state: available}}

- rule: 'defaults: a follow-up task that every attempt adds before it reads its checkpoint is enqueued once'
  given:
    - {do: work, types: [{type: work, first_follow_up: {queue: $queue, type: started, delay: 3600}}]}
    - *enqueue
    - *run
  when:
    - {do: checkpoint, run: $run, checkpoint: '2'}
    - *retry
    - {event: run, task_id: $task, run: !as run, checkpoint: '2'}
    - *done
  then:
    - *completed
    - {do: list, filter: {queue: $queue, states: [scheduled]}, ok: {tasks: [{spec: {type: started}}]}}

- rule: 'defaults: a retry after an empty checkpoint starts without follow-up tasks'
  given:
    - {do: work}
    - *enqueue
    - *run
  when:
    - *page_1
    - {do: checkpoint, run: $run, checkpoint: ''}
    - *retry
    - *run
    - *page_1
    - *done
  then:
    - *completed
    - {do: list, filter: {queue: $queue, states: [scheduled]}, ok: {tasks: [{spec: {type: page1}}]}}
