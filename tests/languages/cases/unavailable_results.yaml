# A task that completed, but whose result was lost.

- rule: an unavailable result is an error, is not cached, and falls back within stale_if_error
  given:
    - handlers: &lost {outcome: done, result: half, content_type: application/vnd.penstock.unavailable}
    - {do: work}
  then:
    - do: fetch
      task: &tolerant {cache: {key: k, ttl: 3600, stale_if_error: 3600}}
      fails: {code: DATA_LOSS, message: !has unavailable}
    - handlers: {outcome: done, result: old}
    - {do: fetch, task: *tolerant, ok: {result: old, stale: false}}
    - broker: advance 3601
    - handlers: *lost
    - {do: fetch, task: *tolerant, ok: {result: old, stale: true}}

- rule: an unavailable result stops the handler that reads it, and the child does not run again
  given:
    - handlers: {outcome: steps, steps: [{call: one, task: {type: child}}]}
    - {handlers: *lost, type: child}
    - {do: work, types: [{type: work}, {type: child}]}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  then:
    - &stopped {task: $task, until: {state: blocked, stop: {step: one, message: !has unavailable}}}
    - {do: retry, task_id: $task}
    - *stopped
    - {do: queue.get, queue: $queue, ok: {stats: {completed_total: 1}}}
