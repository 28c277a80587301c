# However a proxy ends a call, the library treats it as a disconnect and retries with backoff.
# Each kind of call has its own client and proxy, so that its retries are counted separately.

- rule: calls and sessions survive a proxy that ends them with $each
  each:
    - HTTP 502
    - HTTP 503
    - HTTP 504
    - RST_STREAM NO_ERROR
    - RST_STREAM PROTOCOL_ERROR
    - RST_STREAM INTERNAL_ERROR
    - RST_STREAM REFUSED_STREAM
    - RST_STREAM CANCEL
    - GOAWAY
    - no trailers
    - OK trailers
    - trailers without a status
    - half a message
  slow: {except: [HTTP 502, RST_STREAM CANCEL, OK trailers]}
  broker: &patient {sessions.grace: 60s, sessions.lease-default: 5m}
  given:
    - proxy: {w producer reader waiter watcher subscriber: forward}
    - {do: work}
    - {do: enqueue, client: producer, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: wait, client: waiter, task_id: $task, timeout: 120, later: wait}
    - {do: watch, client: watcher, task_id: $task}
    - {do: subscribe, client: subscriber, queue: $queue}
    - {event: watched}
    - {event: told, gap: false}
  when:
    - proxy: {w producer reader waiter watcher subscriber: $each}
    - {do: enqueue, client: producer, task: {}, later: enqueue}
    - {do: get, client: reader, task_id: $task, later: get}
    - {do: end, run: $run, outcome: done, result: bye}
    - proxy: {w producer reader waiter watcher subscriber: check backoff}
    - proxy: {w producer reader waiter watcher subscriber: forward}
  then: &recovered
    - {answer: enqueue, ok: {task_id: !as second, duplicate: false}}
    - {answer: get, ok: {task_id: $task}}
    - {answer: wait, ok: {state: completed, attempt: 1, result: bye}}
    - {event: watched, until: {task: {state: completed}}}
    - {event: told, gap: true}
    - {event: run, task_id: $second, attempt: 1}
    - {none: {event: cancelled}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 2, failed_total: 0}}}}

- rule: a client that fails fast reports a proxy's $each as UNAVAILABLE
  each: [HTTP 502, HTTP 503, HTTP 504]
  given:
    - proxy: {c: $each}
    - {do: open, fail_fast: true}
  then:
    - {do: enqueue, task: {}, fails: UNAVAILABLE}
    - {do: queue.list, fails: UNAVAILABLE}

- rule: calls and sessions behind nginx survive a restart of the broker
  slow: true
  broker: *patient
  given: &behind_nginx
    - proxy: {w producer reader waiter watcher subscriber: nginx}
    - {do: work}
    - {do: enqueue, client: producer, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: wait, client: waiter, task_id: $task, timeout: 120, later: wait}
    - {do: watch, client: watcher, task_id: $task}
    - {do: subscribe, client: subscriber, queue: $queue}
    - {event: watched}
    - {event: told, gap: false}
  when:
    - broker: stop
    - {do: enqueue, client: producer, task: {}, later: enqueue}
    - {do: get, client: reader, task_id: $task, later: get}
    - {do: end, run: $run, outcome: done, result: bye}
    - {do: enqueue, task: {}, timeout: 3, fails: DEADLINE_EXCEEDED}  # the length of the outage
    - proxy: {w producer reader waiter watcher subscriber: check backoff}
    - broker: start
  then: *recovered

- rule: calls and sessions survive the idle timeout of nginx
  slow: true
  broker: *patient
  given: *behind_nginx
  when:
    - proxy: {w waiter watcher subscriber: check backoff}
    - {do: enqueue, client: producer, task: {}, later: enqueue}
    - {do: get, client: reader, task_id: $task, later: get}
    - {do: end, run: $run, outcome: done, result: bye}
  then: *recovered

- rule: calls survive the GOAWAY that nginx sends after keepalive_requests
  slow: true
  given:
    - proxy: {c: nginx}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  when:
    - {do: get, task_id: $task, repeat: 100, later: get}
    - {do: enqueue, task: {}, repeat: 100, ok: {duplicate: false}}
  then:
    - {answer: get, ok: {task_id: $task}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 101}}}}
