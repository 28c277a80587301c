# Durable handlers: stored steps, sleeps and signals.

- rule: a sleep holds no slot, and a stored step does not run again
  given:
    - {do: work, concurrency: 1}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: end, run: $run, outcome: steps, steps: [{run: a, json: {n: 1}}, {run: b, json: 2}, {sleep: nap, seconds: 3600}]}
    - &blocked {task: $task, until: {state: blocked}}
    - {do: get, task_id: $task, ok: {state: blocked, is_workflow: true, error: null}}
    - {do: queue.get, queue: $queue, ok: {stats: {blocked: 1}}}
    - {do: explain, task_id: $task, ok: {state: blocked, reasons: !with [{code: sleep}]}}
    - do: workflow.get
      task_id: $task
      ok: {graph: false, steps: [{name: a, kind: run, state: completed}, {}, {name: nap, kind: sleep, state: running, wake_time: !as time}]}
    - handlers: {outcome: done}
    - {do: enqueue, task: {}, ok: {task_id: !as other}}
    - {task: $other, until: {state: completed}}
    - {do: list, filter: {queue: $queue, states: [blocked]}, ok: {tasks: [{task_id: $task}]}}
    - {do: list, filter: {queue: $queue, workflows: true}, ok: {tasks: [{task_id: $task}]}}
    - handlers: {outcome: steps, steps: [{run: a, json: changed}, {run: b, json: 2}, {sleep: nap, seconds: 3600}, {run: new, json: 3}]}
    - broker: advance 3601
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [{n: 1}, 2, null, 3]}}
    - {event: step, step: a}
    - none: {event: step, step: a}

- rule: a failed step body fails the attempt, and the retry continues from it
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{run: a, json: 1}, {run: b, error: card declined}]}
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 2, initial_backoff: 0.01}}, ok: {task_id: !as task}}
    - {do: wait, task_id: $task, ok: {state: dead, dead_reason: !not rejected, error: {message: !has card declined}}}
  when:
    - handlers: {outcome: steps, steps: [{run: a, json: changed}, {run: b, json: 2}]}
    - {do: workflow.retry, task_id: $task}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [1, 2]}}
    - {do: workflow.retry, task_id: $task, fails: FAILED_PRECONDITION}

- rule: a retry from a step runs that step and the later ones again
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{run: a, json: 1}, {run: b, json: 2}, {run: c, json: 3}, {run: d, error: broken}]}
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - {task: $task, until: {state: dead}}
  when:
    - handlers: {outcome: steps, steps: [{run: a, json: 10}, {run: b, json: 20}, {run: c, json: 30}]}
    - {do: workflow.retry, task_id: $task, from_step: unknown, fails: NOT_FOUND}
    - {do: workflow.retry, task_id: $task, from_step: b}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [1, 20, 30]}}

- rule: a swallowed suspension still suspends, and no later step starts
  slow: true
  given:
    - handlers:
        outcome: steps
        steps: [{sleep: nap, seconds: 3600, catch: all}, {run: a, json: 1, catch: all}, {call: b, task: {type: child, json: 2}, catch: all}]
    - {handlers: {outcome: echo}, type: child}
    - {do: work, types: [{type: work}, {type: child}]}
    - &start {do: enqueue, task: {}, ok: {task_id: !as task}}
  when:
    - *blocked
    - {do: workflow.get, task_id: $task, ok: {steps: [{name: nap}]}}
    - none: {event: step}
    - broker: advance 3601
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [null, 1, 2]}}

- rule: a caught error of a step body is final, so a replay that does not catch it stops
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{run: ship, error: no courier, catch: all}, {signal: refunded}]}
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - *blocked
    - do: workflow.get
      task_id: $task
      ok: {steps: [{name: ship, kind: run, state: failed, error: {message: no courier}}, {name: refunded}]}
  when:
    - handlers: {outcome: steps, steps: [{run: ship, json: shipped}]}
    - {do: signal, task_id: $task, name: refunded, json: 1}
    - {task: $task, until: {state: blocked, stop: {step: refunded, message: !has no courier}}}
    - handlers: {outcome: steps, steps: [{run: ship, json: shipped, catch: all}, {signal: refunded}]}
    - {do: workflow.retry, task_id: $task}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [caught, 1]}}
    - {event: step, step: ship}
    - none: {event: step}

- rule: a caught error stays final without a suspension, until a retry from its step
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{run: ship, error: no courier, catch: all}, {run: refund, error: bank closed}]}
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 2, initial_backoff: 0.01}}, ok: {task_id: !as task}}
    - {do: wait, task_id: $task, ok: {state: dead, dead_reason: attempts_used_up, error: {message: !has bank closed}}}
    - {call: WorkflowService.GetWorkflow, with: {task_id: $task}, ok: {steps: !with [{name: ship, handled: true}]}}
    - {event: step, step: ship}
    - none: {event: step, step: ship}
  when:
    - handlers: {outcome: steps, steps: [{run: ship, json: shipped}]}
    - {do: workflow.retry, task_id: $task, from_step: ship}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [shipped]}}

- rule: an uncaught error of a step body fails the attempt although a concurrent branch waits
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{parallel: [[{run: ship, seconds: 0.2, error: no courier}], [{signal: never}]]}]}
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - {do: wait, task_id: $task, ok: {state: dead, error: {message: !has no courier}}}
  when:
    - handlers: {outcome: steps, steps: [{parallel: [[{run: ship, json: shipped}], [{signal: never}]]}]}
    - {do: workflow.retry, task_id: $task}
    - {do: signal, task_id: $task, name: never, json: 1}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [[[shipped], [1]]]}}

- rule: a suspension counts as snoozed in the metrics
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{signal: go}]}
    - {do: work, health_address: auto}
    - *start
    - *blocked
  then:
    - scrape: {busy_slots: 0, attempts_total work snoozed: 1, attempts_total work failed: 0}

- rule: a step name that is used twice rejects the task
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{run: charge, json: 1}, {run: charge, json: 2}]}
    - {do: work}
    - *start
  then:
    - {do: wait, task_id: $task, ok: {state: dead, dead_reason: rejected, error: {message: !has charge}}}
    - {event: step}
    - none: {event: step}

- rule: a step result above the limit rejects the task
  slow: true
  broker: {limits.result: 48KiB}
  given:
    - handlers: {outcome: steps, steps: [{run: a, json: [$long_text, $long_text]}, {signal: never}]}
    - {do: work}
    - *start
  then:
    - {do: wait, task_id: $task, ok: {state: dead, dead_reason: rejected, error: {message: !has result}}}

- rule: large results and signals survive a broker restart
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{run: a, json: $long_text}, {signal: go}, {run: b, json: [$long_text]}]}
    - {do: work}
    - *start
    - *blocked
  when:
    - broker: stop
    - broker: start
    - {do: signal, task_id: $task, name: go, json: {text: $long_text}}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [$long_text, {text: $long_text}, [$long_text]]}}

- rule: an enqueue carries its signal to the new task, or to the holder of the unique key
  given:
    - {do: enqueue, task: {unique_key: {key: ann}, signal: {name: message, json: first}}, ok: {task_id: !as task}}
    - {do: enqueue, task: {unique_key: {key: ann}, signal: {name: message, json: {n: 2}}}, ok: {task_id: $task, duplicate: true}}
  when:
    - handlers: {outcome: steps, steps: [{signal: message}, {signal: second, name: message}]}
    - {do: work}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [first, {n: 2}]}}

- rule: early signals are buffered in order, and a retried one arrives once
  given:
    - {do: enqueue, task: {unique_key: {key: order-7}}, ok: {task_id: !as task}}
    - network: {sender: lose answer}
    - {do: signal, client: sender, task_id: $task, name: vote, json: 1}
    - {do: signal, queue: $queue, unique_key: order-7, name: vote, json: 2}
    - {do: workflow.get, task_id: $task, ok: {unread_signals: [{name: vote}, {name: vote}]}}
  when:
    - handlers: {outcome: steps, steps: [{signal: vote}, {signal: second, name: vote}, {signal: third, name: vote, timeout: 3600}]}
    - {do: work}
    - *blocked
    - broker: advance 3601
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [1, 2, timed out]}}
    - {do: signal, task_id: $task, name: vote, json: 3, fails: FAILED_PRECONDITION}
    - {do: signal, queue: $queue, unique_key: unknown, name: vote, json: 3, fails: NOT_FOUND}

- rule: a waiting branch neither interrupts nor holds up a concurrent branch
  slow: true
  given:
    - handlers:
        outcome: steps
        steps: [{parallel: [[{signal: last}], [{run: a, seconds: 0.2, json: 1}, {sleep: nap, seconds: 3600}, {run: b, json: 2}]]}]
    - {do: work}
    - *start
    - *blocked
    - {do: workflow.get, task_id: $task, ok: {steps: !any-order [{name: last}, {name: a, state: completed}, {name: nap}]}}
  when:
    - broker: advance 3601
    - {event: step, step: b}
    - {do: signal, task_id: $task, name: last, json: 3}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [[[3], [1, null, 2]]]}}
    - {event: step, step: a}
    - none: {event: step}

- rule: steps are retried through a network outage
  slow: true
  given:
    - {do: work}
    - *start
    - {event: run, run: !as run}
  when:
    - network: {w: refuse}
    - {do: end, run: $run, outcome: steps, steps: [{run: a, seconds: 0.1, json: 1}, {run: b, json: 2}]}
    - network: {w: accept}
    - {event: step, step: a}
    - network: {w: cut}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1, result: !json [1, 2]}}

- rule: steps use the worker's token, and a signal needs the enqueue permission
  slow: true
  access:
    rules: [{who: [ann], queues: [$queue], rights: [enqueue, read, read-payloads]}, {who: [wim], queues: [$queue], rights: [work]}]
    tokens: {ann: {who: ann}, wim: {who: wim}}
  given:
    - handlers: {outcome: steps, steps: [{run: a, json: 1}, {signal: go}]}
    - {do: open, token: $ann}
    - {do: open, client: other, token: $wim}
    - {do: work, token: $wim}
    - *start
    - *blocked
  when:
    - {do: signal, client: other, task_id: $task, name: go, json: 3, fails: {}}
    - {do: signal, task_id: $task, name: go, json: 2}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [1, 2]}}
    - {do: workflow.get, task_id: $task, ok: {steps: [{}, {sender: ann}]}}

- rule: steps and signals follow a failover
  slow: true
  cluster: true
  given:
    - handlers: {outcome: steps, steps: [{run: a, json: 1}, {signal: go}]}
    - {do: work}
    - *start
    - *blocked
  when:
    - cluster: kill the leader
    - handlers: {outcome: steps, steps: [{run: a, json: changed}, {signal: go}, {run: b, json: 3}]}
    - {do: signal, task_id: $task, name: go, json: 2}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [1, 2, 3]}}

- rule: steps and signals reach the leader of another partition
  slow: true
  cluster: true
  partitions: ['mail.*']
  given:
    - handlers: {outcome: steps, steps: [{run: a, json: $long_text}, {signal: one}, {signal: two}]}
    - {do: work, queues: [mail.$queue]}
    - {do: enqueue, task: {queue: mail.$queue, unique_key: {key: order-7}}, ok: {task_id: !as task}}
  when:
    - {do: signal, client: other, queue: mail.$queue, unique_key: order-7, name: one, json: 1}
    - {do: signal, task_id: $task, name: two, json: 2}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [$long_text, 1, 2]}}
    - {do: workflow.get, task_id: $task, ok: {steps: !size 3}}
