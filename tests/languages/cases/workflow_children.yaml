# Durable handlers: call and map.

- rule: call and map return the results of children in input order
  given:
    - {handlers: {outcome: steps, steps: [{map: all, task: {type: child}, items: [a, b]}, {call: one, task: {type: child, json: 7}}]}, type: work}
    - &work {do: work, types: [{type: work}, {type: child}]}
    - {do: enqueue, task: {group: acme}, ok: {task_id: !as task}}
    - {event: run, type: child, until: {spec: {payload: !json a}}, run: !as first}
    - {event: run, type: child, run: !as second, task_id: !as child, spec: {parent: {task_id: $task, step: all, index: 1}}}
    - &blocked {task: $task, until: {state: blocked}}
    - {do: get, task_id: $child, ok: {spec: {parent: {task_id: $task, step: all, index: 1}}}}
    - {do: list, filter: {queue: $queue, parent: $task}, ok: {tasks: !size 2}}
  when:
    - {do: end, run: $second, outcome: done, json: B}
    - {task: $child, until: {state: completed}}
    - {do: end, run: $first, outcome: done, json: A}
    - {event: run, type: child, run: !as run, spec: {queue: $queue, group: acme, payload: !json 7, parent: {step: one}}}
    - {do: end, run: $run, outcome: done, json: $long_text}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [[A, B], $long_text]}}

- rule: a map over $each items returns every result
  each: [0, 1, 1000, 2001]
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{map: all, task: {type: child}, count: $each}]}
    - &echo {handlers: {outcome: echo}, type: child}
    - {do: work, types: [{type: work}, {type: child}], concurrency: 32}
    - &start {do: enqueue, task: {}, ok: {task_id: !as task}}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [!range $each]}}

- rule: a map with 16 MB of payloads is sent in pages, and is cancelled with its parent
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{map: all, task: {type: child, queue: $queue.idle}, count: 400, json: $long_text}]}
    - {do: work}
    - *start
    - *blocked
    - {do: workflow.get, task_id: $task, ok: {steps: [{kind: map, children: 400, sealed: true}]}}
    - {do: queue.get, queue: $queue.idle, ok: {stats: {available: 400}}}
  when:
    - {do: cancel, task_id: $task}
  then:
    - {do: wait, task_id: $task, ok: {state: cancelled}}
    - {do: queue.get, queue: $queue.idle, ok: {stats: {available: 0}}}

- rule: a map waits for room in a full queue and enqueues each item once
  slow: true
  given:
    - &small {do: queue.create, queue: $queue.small, settings: {max_waiting: 2}}
    - &five {handlers: {outcome: steps, steps: [{map: all, task: &limited {type: child, queue: $queue.small}, count: 5}]}}
    - *echo
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - *blocked
    - {do: workflow.get, task_id: $task, ok: {steps: [{children: 2, sealed: false}]}}
  when:
    - &consume {do: work, worker: v, queues: [$queue.small], types: [{type: child}]}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [!range 5]}}
    - {do: queue.get, queue: $queue.small, ok: {stats: {enqueued_total: 5}}}

- rule: a map whose items change to $each stops
  each: [[9, 1, 2, 3, 4], [0]]
  slow: true
  given: [*small, *five, *echo, {do: work}, *start, *blocked]
  when:
    - handlers: {outcome: steps, steps: [{map: all, task: *limited, items: $each}]}
    - *consume
  then:
    - {task: $task, until: {state: blocked, stop: {reason: mismatch, step: all, message: !has items}}}
    - {do: queue.get, queue: $queue.small, ok: {stats: {enqueued_total: 2}}}

- rule: an uncaught child failure ends the parent, and a retry redrives the child
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{call: ship, task: {type: child, json: 1}}]}
    - &reject {handlers: {outcome: reject, error: {message: no stock}}, type: child}
    - *work
    - *start
    - {event: run, type: child, task_id: !as child}
    - do: wait
      task_id: $task
      ok: {state: dead, dead_reason: child_failed, error: {type: child failed, message: !has 'step ship (task $child) failed: '}}
  when:
    - *echo
    - {do: workflow.retry, task_id: $task}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [1]}}
    - {task: $child, is: {state: completed}}

- rule: a saga catches a child failure and compensates
  slow: true
  given:
    - handlers:
        outcome: steps
        steps: [{call: ship, task: {type: child, json: 1}, catch: child_failed}, {call: refund, task: {type: undo, json: 2}}]
    - *reject
    - {handlers: {outcome: echo}, type: undo}
    - {do: work, types: [{type: work}, {type: child}, {type: undo}]}
    - *start
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [!has no stock, 2]}}

- rule: a tolerated failure of a map differs from a null result
  slow: true
  given:
    - {handlers: {outcome: steps, steps: [{map: all, task: {type: child}, items: [a, b], max_failures: 1}]}, type: work}
    - *work
    - *start
    - &first {event: run, type: child, until: {spec: {payload: !json a}}, run: !as first}
    - &second {event: run, type: child, run: !as second, task_id: !as child}
  when:
    - {do: end, run: $first, outcome: done, json: null}
    - {do: end, run: $second, outcome: reject, error: {message: no stock}}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [[null, failed]]}}

- rule: a retry of a failed map keeps results and replaces a deleted child
  slow: true
  given:
    - {handlers: {outcome: steps, steps: [{map: all, task: {type: child}, items: [a, b]}]}, type: work}
    - *work
    - *start
    - *first
    - *second
    - {do: end, run: $first, outcome: done, json: kept}
    - {call: WorkflowService.GetWorkflow, with: {task_id: $task}, until: {steps: [{completed: 1}]}}
    - {do: end, run: $second, outcome: reject, error: {message: no stock}}
    - {do: wait, task_id: $task, ok: {state: dead, dead_reason: child_failed, error: {message: !has 'step all (task $child) failed: '}}}
  when:
    - *echo
    - {do: delete, task_id: $child}
    - {do: workflow.retry, task_id: $task}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [[kept, b]]}}

- rule: concurrent calls run at the same time
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{parallel: [[{call: a, task: {type: child, json: a}}], [{call: b, task: {type: child, json: b}}]]}]}
      type: work
    - *work
    - *start
    - *first
    - *second
  when:
    - {do: end, run: $second, outcome: done, json: 2}
    - {do: end, run: $first, outcome: done, json: 1}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [[[1], [2]]]}}

- rule: a child with the FIFO key of its parent rejects the parent
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{call: a, task: {type: child, json: 1, key: acme}}]}
    - *work
    - {do: enqueue, task: {key: acme}, ok: {task_id: !as task}}
  then:
    - {do: wait, task_id: $task, ok: {state: dead, dead_reason: rejected, error: {message: !has key}}}
