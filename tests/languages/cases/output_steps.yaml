# Output streams of durable handlers. Applying the restart markers leaves the items of an undisturbed run.

- rule: 'output: replays emit nothing twice, and a wake has no marker'
  given:
    - handlers:
        outcome: steps
        steps: [{emit: a}, {run: one, json: 1, emits: [b, c]}, {emit: d}, {signal: go}, {emit: e}, {signal: again}, {run: two, json: 1, emits: [f]}, {emit: g}]
    - &work {do: work}
    - &start {do: enqueue, task: {retry_policy: {initial_backoff: 0.001, max_backoff: 0.001}}, ok: {task_id: !as task}}
  when:
    - &blocked {task: $task, until: {state: blocked}}
    - &go {do: signal, task_id: $task, name: go, json: 1}
    - {call: TaskService.GetTask, with: {task_id: $task}, until: {task: {state: blocked, current_step: again}}}
    - {do: signal, task_id: $task, name: again, json: 1}
  then:
    - {output: $task, entries: [a, b, c, d, e, f, g], steps: ['', one, one, '', '', two, ''], end: {state: completed}}

- rule: 'output: a retry discards the items of the failed body, and those after the last step'
  given: &running
    - *work
    - *start
    - &run {event: run, run: !as run}
  when:
    - {do: end, run: $run, outcome: steps, steps: [{emit: a}, {run: one, json: 1, emits: [b]}, {emit: c}, {run: two, json: 1, emits: [lost], error: broken}]}
    - *run
    - {do: end, run: $run, outcome: steps, steps: [{emit: a}, {run: one, json: 1}, {emit: c}, {run: two, json: 1, emits: [d]}, {emit: lost}, {raise: broken}]}
    - *run
    - {do: end, run: $run, outcome: steps, steps: [{emit: a}, {run: one, json: 1}, {emit: c}, {run: two, json: 1}, {emit: e}]}
  then:
    - {output: $task, entries: [a, b, c, lost, RESTART, d, lost, RESTART, e], values: [a, b, c, d, e]}

- rule: 'output: the retry of a step discards only its own items'
  given:
    - handlers:
        outcome: steps
        steps: [{emit: a}, {run: one, json: 1, emits: [b]}, {run: two, json: 1, emits: [c], error: broken, failures: 2, max_attempts: 3, backoff: 0.001}, {emit: d}]
    - *work
    - *start
  then:
    - {output: $task, entries: [a, b, c, RESTART, c, RESTART, c, d], values: [a, b, c, d], end: {state: completed}}

- rule: 'output: a wake from the backoff of a step discards its items'
  slow: true
  given: *running
  when:
    - {do: end, run: $run, outcome: steps, steps: [{emit: a}, {run: one, json: 1, emits: [lost], error: broken, max_attempts: 2, backoff: 3600}]}
    - *blocked
    - handlers: {outcome: steps, steps: [{emit: a}, {run: one, json: 1, emits: [b], max_attempts: 2, backoff: 3600}]}
    - broker: advance 7200
  then:
    - {output: $task, entries: [a, lost, RESTART, b], values: [a, b]}

- rule: 'output: a finished step keeps its items when a parallel one runs again'
  given: *running
  when:
    - do: end
      run: $run
      outcome: steps
      steps: [{parallel: [[{run: slow, json: 1, emits: [lost], seconds: 0.1, error: broken}], [{run: fast, json: 1, emits: [a, b]}]]}]
    - *run
    - {do: end, run: $run, outcome: steps, steps: [{parallel: [[{run: slow, json: 1, emits: [c]}], [{run: fast, json: 1, emits: [a, b]}]]}]}
  then:
    - {output: $task, entries: !size 5, values: !any-order [a, b, c], steps: !any-order [fast, fast, slow]}

- rule: 'output: parallel branches emit once between their steps'
  slow: true
  given:
    - handlers:
        outcome: steps
        steps: [{parallel: [[{emit: a}, {signal: go}, {emit: b}], [{emit: c}, {run: one, json: 1, emits: [d]}, {emit: e}]]}, {emit: f}]
    - *work
    - *start
  when: [*blocked, *go]
  then:
    - {output: $task, entries: !any-order [a, b, c, d, e, f]}

- rule: 'output: a caught failure keeps its items, because its body does not run again'
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{run: one, json: 1, emits: [a], error: broken, catch: all}, {emit: b}, {signal: go}, {emit: c}]}
    - *work
    - *start
  when: [*blocked, *go]
  then:
    - {output: $task, entries: [a, b, c]}

- rule: 'output: an item after a swallowed suspension counts once'
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{emit: a}, {signal: go, catch: all}, {emit: b}]}
    - *work
    - *start
  when: [*blocked, *go]
  then:
    - {output: $task, values: [a, b]}

- rule: 'output: a killed worker loses only the items of its unfinished step'
  slow: true
  broker: {sessions.grace: 100ms}
  given:
    - driver: {}
    - handlers: {outcome: steps, steps: [{run: one, json: 1, emits: [a]}, {emit: b}, {run: two, json: 1, emits: [lost], seconds: 60}]}
    - *work
    - *start
    - {do: stream, task_id: $task}
    - {event: output, until: {value: lost}}
  when:
    - driver: {}
    - handlers: {outcome: steps, steps: [{run: one, json: 1, emits: [a]}, {emit: b}, {run: two, json: 1, emits: [c]}]}
    - *work
  then:
    - {output: $task, entries: [a, b, lost, RESTART, c], values: [a, b, c]}

- rule: 'output: a retry from a step discards the items from that step on'
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{run: one, json: 1, emits: [a]}, {emit: b}, {run: two, json: 1, emits: [lost]}, {emit: lost}, {run: three, json: 1, error: broken}]}
    - *work
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - {task: $task, until: {state: dead}}
  when:
    - handlers: {outcome: steps, steps: [{run: one, json: 1, emits: [a]}, {emit: b}, {run: two, json: 1, emits: [c]}, {emit: d}, {run: three, json: 1, emits: [e]}]}
    - {do: workflow.retry, task_id: $task, from_step: two}
  then:
    - {output: $task, values: [a, b, c, d, e], end: {state: completed}}

- rule: 'output: a step is not stored if one of its writes failed unseen'
  slow: true
  broker: {limits.output-bytes-per-task: 64KiB}
  given:
    - handlers: {outcome: steps, steps: [{run: one, json: 1}, {run: two, json: 1, emits: [[$long_text, $long_text]]}, {signal: never}]}
    - *work
    - *start
  then:
    - {output: $task, end: {state: dead, dead_reason: rejected, error: {message: !has output_bytes_per_task}}}
    - {do: workflow.get, task_id: $task, ok: {steps: [{name: one}]}}

- rule: 'output: a child has its own stream'
  slow: true
  given:
    - handlers: {outcome: steps, steps: [{emit: a}, {call: one, task: {type: child, json: 1}}, {emit: c}]}
    - {handlers: {outcome: steps, steps: [{emit: b}]}, type: child}
    - {do: work, types: [{type: work}, {type: child}]}
    - *start
    - {event: run, type: child, task_id: !as child}
  then:
    - {output: $task, entries: [a, c]}
    - {output: $child, entries: [b]}
