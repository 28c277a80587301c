# The result cache. Durations are hours long, so that only `advance` lets a result expire.

- rule: a cached result is served until its TTL has passed
  given:
    - {do: enqueue, task: &report {cache: {ttl: 3600}}, ok: {task_id: !as first, duplicate: false, cache: {status: miss, key: !as key}}}
    - {do: enqueue, task: *report, ok: {task_id: $first, duplicate: true, cache: {status: joined, key: $key}}}
    - {do: fetch, task: *report, repeat: 20, later: callers}
  when:
    - handlers: {outcome: done, result: old, content_type: text/plain}
    - {do: work}
    - {answer: callers, ok: &old {task_id: $first, result: old, result_content_type: text/plain, stale: false}}
    - handlers: {outcome: done, result: new}
  then:
    - {do: fetch, task: *report, ok: *old}
    - {do: enqueue_many, tasks: [*report, {type: other}], ok: [{task_id: $first, cache: {status: hit}}, {cache: {status: null}}]}
    - broker: advance 3601
    - {do: fetch, task: *report, ok: {task_id: !not $first, result: new, stale: false}}

- rule: a cache policy arrives unchanged
  when:
    - do: enqueue
      task: {cache: &policy {key: k, ttl: 1.5, stale_while_revalidate: 60, stale_if_error: 3600}}
      ok: {task_id: !as task, cache: {key: k}}
  then:
    - {task: $task, is: {spec: {cache: *policy}}}

- rule: an invalid cache policy names its field
  then:
    - {do: enqueue, task: {cache: {ttl: 0}}, fails: {code: INVALID_ARGUMENT, field: !has ttl}}
    - {do: fetch, task: {cache: {ttl: 1, stale_if_error: -1}}, fails: {code: INVALID_ARGUMENT, field: !has stale}}
    - {do: enqueue, task: {cache: {ttl: 1}, unique_key: {key: k}}, fails: &conflict {code: INVALID_ARGUMENT, field: !has cache}}
    - {do: enqueue, task: {cache: {ttl: 1}, delay: 60}, fails: *conflict}
    - {do: schedule.create, schedule: {name: $name, times: {interval: 3600}, task: *report}, fails: *conflict}

- rule: a cached result is invalidated by task, by key or with its queue
  given:
    - handlers: {outcome: done, result: old}
    - {do: work}
    - {do: fetch, task: &of_a {json: [1], group: a, cache: {ttl: 3600}}}
    - {do: fetch, task: &of_b {json: [1], group: b, cache: {ttl: 3600}}}
    - {do: fetch, task: &keyed {cache: {key: k, ttl: 3600}}}
    - handlers: {outcome: done, result: new}
  then:
    - {do: cache.invalidate, task: *of_a}
    - {do: fetch, task: *of_a, ok: {result: new}}
    - {do: fetch, task: *keyed, ok: {result: old}}
    - {do: cache.invalidate, queue: $queue, key: k}
    - {do: fetch, task: *keyed, ok: {result: new}}
    - {do: cache.invalidate, queue: $queue, key: '', fails: INVALID_ARGUMENT}
    - {do: fetch, task: *of_b, ok: {result: old}}
    - {do: cache.invalidate, queue: $queue, all: true}
    - {do: fetch, task: *of_b, ok: {result: new}}

- rule: a stale cached result is served while one task refreshes it
  given:
    - handlers: {outcome: done, result: old}
    - {do: work}
    - {do: fetch, task: &revalidated {cache: {ttl: 3600, stale_while_revalidate: 3600}}, ok: {task_id: !as first}}
    - handlers: null
  when:
    - broker: advance 3601
    - {do: fetch, task: *revalidated, repeat: 20, ok: {task_id: $first, result: old, stale: true}}
    - {event: run, until: {task_id: !not $first}, task_id: !as refresh, run: !as run}
    - {do: end, run: $run, outcome: done, result: new}
    - {task: $refresh, until: {state: completed}}
  then:
    - {do: fetch, task: *revalidated, ok: {task_id: $refresh, result: new, stale: false}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 2}}}}

- rule: a cached result replaces the outcome $each within stale_if_error
  each: [retry, reject]
  slow: {except: [retry]}
  given:
    - handlers: {outcome: done, result: old}
    - {do: work}
    - do: fetch
      task: &tolerant {cache: {key: k, ttl: 3600, stale_if_error: 3600}, retry_policy: {initial_backoff: 600, jitter: 0}}
      ok: {task_id: !as first}
  when:
    - broker: advance 3601
    - handlers: {outcome: $each, error: {message: down}}
  then:
    - {do: fetch, task: *tolerant, ok: &fallback {task_id: $first, result: old, stale: true}}
    - {do: fetch, task: *tolerant, ok: *fallback}

# After vercel/storage#1091, where stale-if-error never ended.
- rule: a cached result hides no failure after stale_if_error, and the failure is not cached
  slow: true
  given:
    - handlers: {outcome: done, result: old}
    - {do: work}
    - {do: fetch, task: *tolerant}
  when:
    - broker: advance 7201
    - handlers: {outcome: reject, error: {message: down}}
  then:
    - {do: fetch, task: *tolerant, fails: FAILED_PRECONDITION}
    - handlers: {outcome: done, result: new}
    - {do: fetch, task: *tolerant, ok: {result: new, stale: false}}

- rule: a cached result replaces a timeout within stale_if_error, but not a cancellation or a new result
  slow: true
  given:
    - handlers: {outcome: done, result: old}
    - {do: work}
    - {do: fetch, task: *tolerant, ok: {task_id: !as first}}
    - {do: queue.pause, queue: $queue}
    - broker: advance 3601
    - {do: fetch, task: *tolerant, later: patient}
    - {call: TaskService.ListTasks, with: {filter: {queue: $queue, states: [available]}}, until: {tasks: [{task_id: !as second}]}}
  then:
    - {do: fetch, task: *tolerant, timeout: 0.5, despite: DEADLINE_EXCEEDED, ok: *fallback}
    - {call: TaskService.CancelTask, with: {task_id: $second, force: true}}
    - {answer: patient, fails: FAILED_PRECONDITION}
    - handlers: {outcome: done, result: new}
    - {do: queue.resume, queue: $queue}
    - {do: fetch, task: *tolerant, ok: {result: new, stale: false}}

- rule: a cached result that is invalidated during the wait is no fallback
  slow: true
  given:
    - handlers: {outcome: done, result: old}
    - {do: work}
    - {do: fetch, task: *tolerant, ok: {task_id: !as first}}
    - handlers: null
    - broker: advance 3601
    - {do: fetch, task: *tolerant, later: caller}
    - {event: run, until: {task_id: !not $first}, task_id: !as second, run: !as run}
  when:
    - {do: cache.invalidate, client: other, queue: $queue, key: k}
    - {do: end, run: $run, outcome: retry, error: {message: down}}
    - {task: $second, until: {state: retryable}}
    - handlers: {outcome: done, result: new}
    - {do: retry, task_id: $second}
  then:
    - {answer: caller, ok: {task_id: $second, result: new, stale: false}}
    - {do: enqueue, task: *tolerant, ok: {task_id: !not $second, cache: {status: miss}}}

- rule: a cached result of $each bytes is served fresh and as a fallback
  each: [0, 100000]
  slow: true
  given:
    - handlers: {outcome: done, result: &sized {text: x, times: $each}}
    - {do: work}
    - {do: fetch, task: *tolerant, ok: {task_id: !as first}}
    - handlers: {outcome: reject, error: {message: down}}
  then:
    - {do: fetch, task: *tolerant, ok: {task_id: $first, result: *sized, stale: false}}
    - broker: advance 3601
    - {do: fetch, task: *tolerant, ok: {task_id: $first, result: *sized, stale: true}}

- rule: a cached task whose enqueue response is lost runs once
  slow: true
  given:
    - handlers: {outcome: done, result: once}
    - {do: work}
    - network: {c: lose answer}
  then:
    - {do: fetch, task: *report, ok: {result: once}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 1}}}}

- rule: the result of a graph is cached
  slow: true
  given:
    - handlers: {outcome: done, json: 1}
    - {do: work}
    - do: fetch
      task: &graph {workflow: {name: report, steps: [{name: a, task: {queue: $queue, type: work}}]}, cache: {ttl: 3600}}
      ok: {task_id: !as first}
  then:
    - {do: fetch, task: *graph, ok: {task_id: $first}}
    - {do: cache.invalidate, task: *graph}
    - {do: fetch, task: *graph, ok: {task_id: !not $first}}

- rule: reading and invalidating the cache require permissions
  slow: true
  access:
    rules:
      - {who: [ann], queues: [$queue], rights: [enqueue, read-payloads, work]}
      - {who: [eve], queues: [$queue], rights: [enqueue, read]}
    tokens: {ann: {who: ann}, eve: {who: eve}}
  given:
    - {do: open, token: $ann}
    - {do: open, client: other, token: $eve}
    - handlers: {outcome: done, result: secret}
    - {do: work, token: $ann}
    - {do: fetch, task: *keyed, ok: {task_id: !as first}}
  then:
    - {do: fetch, client: other, task: *keyed, fails: &denied {code: PERMISSION_DENIED, message: !has read-payloads}}
    - {do: enqueue, client: other, task: *keyed, fails: *denied}
    - {do: cache.invalidate, queue: $queue, key: k, fails: PERMISSION_DENIED}
    - {do: fetch, task: *keyed, ok: {task_id: $first, result: secret}}

- rule: cached results and invalidations survive the failover of a partition
  slow: true
  cluster: true
  partitions: ['mail.*']
  given:
    - handlers: {outcome: done, result: old}
    - {do: work, queues: [mail.$queue]}
    - {do: fetch, task: &kept {queue: mail.$queue, payload: a, cache: {ttl: 3600}}, ok: {task_id: !partition 1}}
    - {do: fetch, task: &removed {queue: mail.$queue, payload: b, cache: {ttl: 3600}}}
    - handlers: {outcome: done, result: new}
  when:
    - {do: cache.invalidate, task: *removed}
    - cluster: kill the leader of partition 1
  then:
    - {do: fetch, task: *kept, ok: {result: old}}
    - {do: fetch, task: *removed, ok: {result: new}}

- rule: tasks with different headers do not share a cached result
  given:
    - {do: enqueue, task: &acme {cache: {ttl: 3600}, headers: {tenant: acme}}, ok: {task_id: !as first}}
  then:
    - {do: enqueue, task: {cache: {ttl: 3600}, headers: {tenant: globex}}, ok: {cache: {status: miss}}}
    - {do: enqueue, task: *acme, ok: {task_id: $first}}

- rule: a task that another caller has joined is not cancelled without force
  given:
    - {do: enqueue, task: {cache: {ttl: 60}}, ok: {task_id: !as task}}
    - {do: enqueue, task: {cache: {ttl: 60}}, ok: {task_id: $task, cache: {status: joined}}}
  then:
    - {do: cancel, task_id: $task, fails: FAILED_PRECONDITION}
    - {task: $task, is: {state: available}}
