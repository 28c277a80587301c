# A worker's health probes and Prometheus metrics.

- rule: metrics start at zero and count each outcome
  given:
    - {do: work, health_address: auto, types: [{type: work}, {type: 'idle:a/b'}]}
    - scrape: {/healthz: 200, /readyz: 200, /unknown: 404, slots: 4, busy_slots: 0, stuck_handlers: 0, connected: 1, draining: 0,
               reconnects_total: 0, attempts_total work failed: 0}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, repeat: 4}
    - {event: run, run: !as one}
    - {event: run, run: !as two}
    - {event: run, run: !as three}
    - {event: run, run: !as four}
    - scrape: {busy_slots: 4}
  when:
    - {do: end, run: $one, outcome: done}
    - {do: end, run: $two, outcome: raise, error: {message: broken}}
    - {do: end, run: $three, outcome: reject, error: {message: invalid}}
    - {do: end, run: $four, outcome: snooze, delay: 600}
  then:
    - scrape: {busy_slots: 0, attempts_total work completed: 1, attempts_total work failed: 2, attempts_total work snoozed: 1,
               handler_seconds_bucket work 300: 4, 'attempts_total idle:a/b completed': 0, 'handler_seconds_count idle:a/b': null}
    - {do: metrics, ok: {text: !has 'penstock_worker_attempts_total{type="work",outcome="failed"} 2'}}
    - {do: stop}
    - scrape: {listening: false}

- rule: metrics count each task of a batch
  slow: true
  given:
    - {do: work, health_address: auto, types: [{type: work, batch: 2, batch_wait: 10}]}
    - {do: enqueue_many, tasks: [{}, {}]}
    - {event: batch, runs: [{run: !as one}, {run: !as two}]}
    - scrape: {busy_slots: 2}
  when:
    - {do: end, run: $one, outcome: done}
    - {do: end, run: $two, outcome: reject, error: {message: invalid}}
  then:
    - scrape: {busy_slots: 0, attempts_total work completed: 1, attempts_total work failed: 1, handler_seconds_count work: 2}

- rule: metrics count a timeout once, while its handler is still stuck
  slow: true
  given:
    - {do: work, health_address: auto}
    - {do: enqueue, task: {run_timeout: 2, retry_policy: {max_attempts: 1}}}
    - {event: run, run: !as run}
    - scrape: {slots: 4, busy_slots: 0, stuck_handlers: 1, attempts_total work failed: 1}
  when:
    - {do: end, run: $run, outcome: done}
  then:
    - scrape: {busy_slots: 0, stuck_handlers: 0, handler_seconds_count work: 1, handler_seconds_sum work: !over 0.1,
               handler_seconds_bucket work 0.1: 0, handler_seconds_bucket work 300: 1}

- rule: metrics count a cancelled attempt, and an oversized result as failed
  slow: true
  broker: {limits.result: 48KiB}
  given:
    - {do: work, health_address: auto}
    - {do: enqueue_many, tasks: [{}, {}]}
    - {event: run, run: !as one, task_id: !as task}
    - {event: run, run: !as two}
  when:
    - {do: cancel, task_id: $task}
    - {event: cancelled, run: $one}
    - {do: end, run: $one, outcome: raise, error: {message: interrupted}}
    - {do: end, run: $two, outcome: done, result: {text: x, times: 50000}}
  then:
    - scrape: {attempts_total work cancelled: 1, attempts_total work failed: 1, handler_seconds_count work: 2}

- rule: metrics and probes show an outage, and an outcome that is resent counts once
  slow: true
  broker: {sessions.grace: 25s}
  given: &running
    - {do: work, health_address: auto, concurrency: 1, drain_grace: 60}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - network: {w: hold requests}
    - {do: end, run: $run, outcome: done}
    - scrape: {busy_slots: 0}
    - network: {w: refuse}
    - scrape: {/healthz: 200, /readyz: 503, connected: 0, reconnects_total: 0}
    - network: {w: flow}
    - network: {w: accept}
  then:
    - {task: $task, until: {state: completed}}
    - scrape: {/readyz: 200, connected: 1, reconnects_total: 1, attempts_total work completed: 1, handler_seconds_count work: 1}

- rule: metrics count a lost lease, and not the handler's late result
  slow: true
  broker: {sessions.grace: 100ms}
  given: *running
  when:
    - {do: queue.pause, queue: $queue}
    - network: {w: refuse}
    - {call: AdminService.ListWorkers, until: {workers: null}}
    - network: {w: accept}
    - scrape: {busy_slots: 1, attempts_total work lost: 1}
    - {do: end, run: $run, outcome: done}
  then:
    - scrape: {busy_slots: 0, handler_seconds_count work: 1, handler_seconds_bucket work 0.05: 0, handler_seconds_bucket work 300: 1}

- rule: metrics and probes show a drain, and returned prefetched tasks do not count
  slow: true
  given:
    - {do: work, health_address: auto, concurrency: 1, prefetch: 1, drain_grace: 60}
    - {do: enqueue_many, tasks: [{}, {}], ok: [{}, {task_id: !as prefetched}]}
    - {event: run}
    - {call: TaskService.GetTask, with: {task_id: $prefetched}, until: {task: {state: running}}}
  when:
    - {do: drain}
    - {call: TaskService.GetTask, with: {task_id: $prefetched}, until: {task: {state: available}}}
  then:
    - scrape: {/healthz: 200, /readyz: 503, draining: 1, busy_slots: 1, attempts_total work released: 0}

- rule: metrics continue across a failover
  slow: true
  cluster: true
  given:
    - {do: work, health_address: auto}
    - handlers: {outcome: done}
    - {do: enqueue, task: {}, ok: {task_id: !as before}}
    - {do: wait, task_id: $before}
  when:
    - cluster: kill the leader
    - {do: enqueue, task: {}}
  then:
    - scrape: {/readyz: 200, reconnects_total: !over 0, attempts_total work completed: 2}
