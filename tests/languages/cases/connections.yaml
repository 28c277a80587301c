# Connections that fall silent or are slow to set up.

- rule: silent connections are replaced within 30 s, whatever they are used for
  slow: true
  broker: {sessions.grace: 60s, sessions.lease-default: 5m}
  given:
    - {do: work, lease: 300}
    - {do: work, worker: idle_worker, lease: 300, queues: [$queue.idle]}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name.idle_worker}]}}
    - {do: open, client: producer, timeout: 120}
    - {do: enqueue, client: producer, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: enqueue, client: idle_producer, task: {type: other}}
    - {do: get, client: idle, task_id: $task}
    - {do: get, client: waiter, task_id: $task}
    - {do: wait, client: waiter, task_id: $task, timeout: 120, later: wait}
    - {do: watch, client: watcher, task_id: $task}
    - {event: watched}
    # gRPC stops pinging after two pings without data, unless it is configured otherwise.
    - {do: wait, task_id: $task, timeout: 12, fails: DEADLINE_EXCEEDED}
    - {do: wait, task_id: $task, timeout: 12, fails: DEADLINE_EXCEEDED}
  when:
    - network: {w idle_worker producer waiter watcher idle_producer idle: silence}
    - {do: enqueue, client: producer, task: {queue: $queue.idle}, later: enqueue}
    - {do: end, run: $run, outcome: done, result: bye}
    - network: {w idle_worker producer waiter watcher idle_producer idle: abandoned}
  then:
    - {answer: enqueue, ok: {task_id: !as second, duplicate: false}}
    - {event: run, worker: idle_worker, task_id: $second, attempt: 1}
    - {answer: wait, ok: {state: completed, attempt: 1, result: bye}}
    - {event: watched, until: {task: {state: completed}}}
    - {do: enqueue, client: idle_producer, task: {type: other}}
    - {do: get, client: idle, task_id: $task}

- rule: silent connections with unsent bytes are replaced within 30 s, and the process survives
  slow: true
  broker: {sessions.grace: 60s, sessions.lease-default: 5m}
  given:
    - {do: work, lease: 300}
    - {do: open, timeout: 120}
    - {do: enqueue, task: {}, repeat: 4}
    - {event: run, run: !as one}
    - {event: run, run: !as two}
    - {event: run, run: !as three}
    - {event: run, run: !as four}
  when:
    - network: {c w: silence}
    - {do: enqueue, task: {type: other, payload: &large {text: x, times: 1000000}}, repeat: 8, later: enqueue}
    - {do: end, run: $one, outcome: done, result: *large}
    - {do: end, run: $two, outcome: done, result: *large}
    - {do: end, run: $three, outcome: done, result: *large}
    - {do: end, run: $four, outcome: done, result: *large}
    - network: {c w: abandoned}
  then:
    - {answer: enqueue, ok: {task_id: !as task, duplicate: false}}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {enqueued_total: 12, completed_total: 4, failed_total: 0}}}}
    - {do: wait, task_id: $task, timeout: 15, fails: DEADLINE_EXCEEDED}  # the timers of the old connections fire meanwhile

- rule: clients and workers with several addresses connect when a connect takes $each s
  each: [1.3, 2.5]
  slow: {except: [1.3]}
  given:
    - network: {a b: delay connects $each}
  when:
    - {do: work, endpoint: '$a_address,$b_address'}
    - {do: open, endpoint: '$a_address,$b_address'}
    - {do: open, client: reader, endpoint: '$a_address,$b_address'}
    - {do: queue.list, client: reader, later: list}
  then:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, task_id: $task}
    - {answer: list}

- rule: a slow connect succeeds beside an address that hangs and one that refuses
  slow: true
  given:
    - network: {a: hold answers, b: refuse, slow: delay connects 1.3}
  when:
    - {do: work, endpoint: '$a_address,$b_address,$slow_address'}
    - {do: open, endpoint: '$a_address,$b_address,$slow_address'}
  then:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, task_id: $task}
