# Waiting for tasks: wait, watch and subscribe, also while the broker is away.

- rule: a wait that is under way survives a restart of the broker
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: wait, task_id: $task, later: wait}
  when:
    - broker: stop
    - broker: start
    - {do: work}
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {answer: wait, ok: {state: completed, result: bye}}

- rule: a wait that is under way survives a cut connection
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: wait, task_id: $task, later: wait}
  when:
    - network: {c: refuse}
    - {do: end, run: $run, outcome: done, result: bye}
    - {task: $task, until: {state: completed}}
    - network: {c: accept}
  then:
    - {answer: wait, ok: {state: completed, result: bye}}

- rule: a wait ends at its deadline
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  when:
    - {do: wait, task_id: $task, timeout: 0.2, fails: DEADLINE_EXCEEDED}
  then:
    - {do: get, task_id: $task, ok: {state: available}}

- rule: a wait for a task that nobody knows fails
  when:
    - {do: wait, task_id: '0000000000001', fails: NOT_FOUND}
  then:
    - {do: get, task_id: '0000000000001', fails: NOT_FOUND}

- rule: a wait tells of dead and cancelled tasks
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as cancelled}}
    - {do: enqueue, task: {delay: 10, start_within: 1}, ok: {task_id: !as dead}}
  when:
    - {do: cancel, task_id: $cancelled}
    - broker: advance 12
  then:
    - {do: wait, task_id: $cancelled, ok: {state: cancelled}}
    - {do: wait, task_id: $dead, ok: {state: dead, dead_reason: expired}}

- rule: a watch tells each change until the end
  given:
    - {do: enqueue, task: {delay: 3600}, ok: {task_id: !as task}}
    - {do: watch, task_id: $task}
  when:
    - {event: watched, until: {task: {state: scheduled}}}
    - broker: advance 3600
    - {do: work}
    - {event: run, run: !as run}
    - {event: watched, until: {task: {state: running}}}
    - {do: progress, run: $run, percent: 50, text: half}
    - {event: watched, until: {task: {progress: {percent: 50, text: half}}}}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {event: watched, until: {task: {state: completed, result: bye}}}

- rule: a watch survives a restart of the broker
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: watch, task_id: $task}
    - {event: watched, until: {task: {state: available}}}
  when:
    - broker: stop
    - broker: start
    - {do: cancel, task_id: $task}
  then:
    - {event: watched, until: {task: {state: cancelled}}}

- rule: a watch of a task that nobody knows ends with an error
  when:
    - {do: watch, task_id: '0000000000001'}
  then:
    - {event: watched, error: {code: NOT_FOUND}}

- rule: a subscription tells of tasks as they finish
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as one}}
    - {do: enqueue, task: {}, ok: {task_id: !as two}}
    - {do: enqueue, task: {type: other}, ok: {task_id: !as other}}
    - {do: subscribe, queue: $queue, type: work, states: [cancelled, dead]}
    - {event: told, tasks: []}
  when:
    - {do: cancel, task_id: $one}
    - {do: cancel, task_id: $other}
  then:
    - {event: told, tasks: [{task_id: $one, state: cancelled}]}
    - {do: cancel, task_id: $two}
    - {event: told, tasks: [{task_id: $two, state: cancelled}]}

- rule: a subscription goes on after a restart of the broker, and says that there is a gap
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: subscribe, queue: $queue}
    - {event: told, gap: false}
  when:
    - broker: stop
    - broker: start
    - {event: told, gap: true}
    - {do: cancel, task_id: $task}
  then:
    - {event: told, until: {tasks: [{task_id: $task, state: cancelled}]}}

- rule: nothing is told after an unwatch
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: enqueue, task: {}, ok: {task_id: !as other}}
    - {do: watch, task_id: $task, as: watch}
    - {event: watched, task: {state: available}}
  when:
    - {do: unwatch, of: $watch}
    - {do: watch, task_id: $other}
    - {do: cancel, task_id: $task}
    - {do: cancel, task_id: $other}
    - {event: watched, until: {task: {task_id: $other, state: cancelled}}}
  then:
    - {none: {event: watched, of: $watch}}

- rule: the lines that handlers log come in their order
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: log, run: $run, text: 'one: größer'}
    - {do: log, run: $run, text: two}
    - {do: log, run: $run, text: ''}
    - {do: end, run: $run, outcome: done}
    - {do: wait, task_id: $task}
  then:
    - do: log
      task_id: $task
      ok: {lines: [{attempt: 1, text: 'one: größer'}, {attempt: 1, text: two}, {attempt: 1, text: ''}]}

- rule: a subscription to a queue that nobody knows ends with an error
  when:
    - {do: subscribe, queue: $queue}
  then:
    - {event: told, error: {code: NOT_FOUND}}

- rule: a dead-lettered task fails its wait, even after the dead-letter queue has completed it
  given:
    - {do: queue.create, queue: $queue.failed, settings: {}}
    - {do: queue.create, queue: $queue, settings: {dead_letter_queue: $queue.failed}}
    - {do: work, queues: [$queue, $queue.failed]}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: end, run: $run, outcome: retry, error: {message: declined}}
    - {event: run, run: !as alert}
  then:
    - &declined {do: wait, task_id: $task, ok: {state: dead, error: {message: declined}}}
    - {do: end, run: $alert, outcome: done, json: alerted}
    - {call: AdminService.GetQueue, with: {name: $queue.failed}, until: {queue: {stats: {completed_total: 1}}}}
    - *declined
