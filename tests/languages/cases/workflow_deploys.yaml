# Durable handlers through deploys, drains and retries.

- rule: 'deploys: a mismatch stops before any new step, and a rollback resumes the workflow'
  given: &waiting
    - &original {handlers: {outcome: steps, steps: [{run: charge, json: 1}, {signal: go}, {run: ship, json: 2}]}}
    - {do: work}
    - &start {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - &blocked {task: $task, until: {state: blocked}}
    - {event: step, step: charge}
  when:
    - &renamed {handlers: {outcome: steps, steps: [{run: pay, json: 1}, {signal: go}, {run: ship, json: 2}]}}
    - &go {do: signal, task_id: $task, name: go, json: 0}
    - &stopped {task: $task, until: {state: blocked, stop: {reason: mismatch, step: charge, message: !has charge}}}
    - {do: get, task_id: $task, ok: {stop: {step: charge}}}
    - {do: list, filter: {queue: $queue, stopped: true}, ok: {tasks: [{task_id: $task}]}}
    - {logged: $task.*charge}
    - &no_step {none: {event: step}}
    - *original
  then:
    - &shipped {do: wait, task_id: $task, ok: {state: completed, result: !json [1, 0, 2]}}
    - {event: step, step: ship}
    - *no_step

- rule: 'deploys: a replay stops if its steps are $each'
  slow: true
  each:
    - []
    - [{raise: a bug}]
    - [{signal: go}, {run: ship, json: 2}]
    - [{run: first, json: 1}, {run: charge, json: 1}, {signal: go}]
    - [{call: charge, task: {type: child, json: 1}}, {signal: go}]
    - [{run: pay, json: 1, catch: all}, {run: refund, json: 1, catch: all}]
    - [{parallel: [[{run: pay, json: 1}], [{run: mail, json: 1}]]}]
  given: *waiting
  when:
    - handlers: {outcome: steps, steps: $each}
    - *go
    - *stopped
    - *no_step
    - *original
    - broker: advance 601
  then:
    - *shipped

- rule: 'deploys: a sealed map with the items $each stops'
  each: [[a, c], [a], [a, b, c]]
  slow: {except: [[a, c]]}
  given:
    - &two {handlers: {outcome: steps, steps: [{map: all, task: {type: child}, items: [a, b]}, {signal: go}, {run: mail, json: 1}]}, type: work}
    - {handlers: {outcome: echo}, type: child}
    - {do: work, types: [{type: work}, {type: child}]}
    - *start
    - {task: $task, until: {state: blocked, current_step: go}}
  when:
    - {handlers: {outcome: steps, steps: [{map: all, task: {type: child}, items: $each}, {signal: go}, {run: mail, json: 1}]}, type: work}
    - *go
    - {task: $task, until: {state: blocked, stop: {reason: mismatch, step: all, message: !has items}}}
    - *no_step
    - *two
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [[a, b], 0, 1]}}

- rule: 'deploys: a renamed wait for the same signal takes over the stored one'
  slow: true
  given: *waiting
  when:
    - handlers: {outcome: steps, steps: [{run: charge, json: 1}, {signal: approval, name: go}, {run: ship, json: 2}]}
    - *go
  then:
    - *shipped

- rule: 'deploys: patched is false only for a workflow that has passed it'
  given: *waiting
  when:
    - handlers:
        outcome: steps
        steps:
          - {patched: cards, then: [{run: pay, json: new}], else: [{run: charge, json: 1}]}
          - {signal: go}
          - {patched: labels, then: [{run: label, json: new}], else: []}
    - {do: enqueue, task: {}, ok: {task_id: !as new}}
    - {task: $new, until: {state: blocked}}
    - *go
    - {do: signal, task_id: $new, name: go, json: 0}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [[1], 0, [new]]}}
    - {do: wait, task_id: $new, ok: {state: completed, result: !json [[new], 0, [new]]}}

- rule: 'deploys: an invalid step stops a workflow that has waited, until a retry'
  slow: true
  given: *waiting
  when:
    - handlers: {outcome: steps, steps: [{run: charge, json: 1}, {signal: go}, {run: charge, json: 1}]}
    - *go
    - {task: $task, until: {state: blocked, stop: {reason: invalid_step, step: charge}}}
    - *original
    - {do: workflow.retry, task_id: $task}
  then:
    - *shipped

- rule: 'deploys: a workflow finishes on its release, and a retiring worker takes nothing else'
  given: &pinned
    - *original
    - {do: work, worker: one, release: v1.0+a}
    - *start
    - *blocked
    - {do: stop, worker: one}
    - {do: work, worker: two, release: v2}
    - *go
    - {do: explain, task_id: $task, ok: {reasons: !with [{code: no_worker_with_release}]}}
    - {do: get, task_id: $task, ok: {release: v1.0+a}}
    - {do: list, filter: {queue: $queue, release: v1.0+a}, ok: {tasks: [{task_id: $task}]}}
    - {do: list, filter: {queue: $queue, release: v2}, ok: {tasks: []}}
  when:
    - {do: stop, worker: two}
    - {do: enqueue, task: {priority: 9}, ok: {task_id: !as new}}
    - {do: work, worker: three, release: v1.0+a, retiring: true}
  then:
    - *shipped
    - {task: $new, is: {state: available}}

- rule: 'deploys: an update moves a workflow to another release'
  slow: true
  given: *pinned
  when:
    - {do: update, task_id: $task, release: v2}
  then:
    - *shipped

- rule: 'deploys: a draining worker releases a workflow between two steps'
  given:
    - {do: work, drain_grace: 3600}
    - *start
    - {event: run, run: !as run}
    - {do: drain}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, draining: true}]}}
  when:
    - {do: end, run: $run, outcome: steps, steps: [{run: charge, json: 1}]}
    - {task: $task, until: {state: available}}
    - *no_step
    - handlers: {outcome: steps, steps: [{run: charge, json: 1}]}
    - {do: work, worker: other}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [1]}}

- rule: 'deploys: each stored step restarts the run timeout'
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{run: a, seconds: 2, json: 1}, {run: b, seconds: 2, json: 2}, {run: c, seconds: 2, json: 3}]}
    - {do: work}
  when:
    - {do: enqueue, task: {run_timeout: 5, retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [1, 2, 3]}}

- rule: "deploys: a step's retry honors its delay and cooldown"
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{run: ask, error: too many requests, retry_after: 1800, cool: queue, max_attempts: 5, backoff: 0.001}]}
    - {do: work}
  when:
    - *start
    - *blocked
    - {event: step, step: ask}
    - *no_step
    - {do: enqueue, task: {}, ok: {task_id: !as other}}
    - {do: explain, task_id: $other, ok: {reasons: !with [{code: cooling}]}}
    - handlers: {outcome: steps, steps: [{run: ask, json: 1, max_attempts: 5}]}
    - broker: advance 1801
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [1]}}

- rule: 'deploys: a step with one attempt does not start again after a crash'
  slow: true
  broker: {sessions.grace: 100ms}
  given:
    - driver: {}
    - handlers: {outcome: steps, steps: [{run: charge, seconds: 60, json: 1, max_attempts: 1}]}
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: step, step: charge}
  when:
    - driver: {}
    - handlers: {outcome: steps, steps: [{run: charge, json: 1, max_attempts: 1, catch: interrupted}, {run: check, json: 2}]}
    - {do: work, worker: other}
  then:
    - {task: $task, until: {state: completed, result: !json [interrupted, 2]}}
    - {event: step, step: check}
    - *no_step

- rule: "deploys: a step waits for its cost"
  slow: true
  given:
    - {do: throttle.create, throttle: {name: $name, queues: [$queue], unit: tokens, rate: {tasks: 1000, period: 3600, burst: 1000}}}
    - handlers: {outcome: steps, steps: [{run: a, json: 1, cost: {tokens: 800}}, {run: b, json: 2, cost: {tokens: 800}}]}
    - {do: work}
  when:
    - *start
    - *blocked
    - {event: step, step: a}
    - *no_step
    - broker: advance 3601
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [1, 2]}}

- rule: 'deploys: short waits do not replay the handler'
  slow: true
  given:
    - {do: work}
    - *start
    - {event: run, run: !as run}
  when:
    - {do: end, run: $run, outcome: steps, steps: [{sleep: a, seconds: 0.05}, {sleep: b, seconds: 0.05}, {run: c, json: 1}]}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [null, null, 1]}}
