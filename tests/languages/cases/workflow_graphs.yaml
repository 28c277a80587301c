# Graphs from the library's builder. "$$" is a literal dollar sign.

- rule: a graph passes results through a fan-out, a sleep and a signal
  given:
    - handlers: {outcome: echo}
    - {do: work}
    - do: enqueue
      task:
        json: [1, 2]
        workflow:
          name: import
          output: merge
          steps:
            - {name: nap, sleep: 3600}
            - {name: approve, signal: approved, timeout: 86400}
            - {name: split, task: {type: work}, input: $$input}
            - {name: load, task: {type: work}, for_each: split, inputs: {row: $$item}}
            - {name: merge, task: {type: work, json: {site: eu}}, inputs: {rows: load, by: approve}, depends_on: [nap]}
            - {name: notify, task: {type: work, json: 0}, depends_on: [merge]}
      ok: {task_id: !as task}
    - {task: $task, until: {state: blocked}}
  when:
    - {do: signal, task_id: $task, name: approved, json: ann}
    - do: workflow.get
      task_id: $task
      ok: {graph: true, steps: !with [{name: approve, state: completed}, {name: merge, state: pending, depends_on: !any-order [nap, load, approve]}]}
    - broker: advance 3601
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json {site: eu, rows: [{row: 1}, {row: 2}], by: ann}}}
    - {do: get, task_id: $task, ok: {is_workflow: true, spec: {type: import}}}

- rule: a graph passes fields of its input, and a missing field is rejected
  given:
    - handlers: {outcome: echo}
    - {do: work}
  when:
    - do: enqueue
      task:
        json: {user: {id: 7}, rows: [1, 2]}
        workflow: &fields
          name: fields
          output: load
          steps: [{name: load, task: {type: work}, for_each: $$input.rows, inputs: {row: $$item, user: $$input.user.id}}]
      ok: {task_id: !as task}
    - {do: enqueue, task: {json: {rows: []}, workflow: *fields}, fails: {code: INVALID_ARGUMENT, message: !has has no field 'user'}}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json [{row: 1, user: 7}, {row: 2, user: 7}]}}

- rule: a graph applies its failure policies and is retried from the failed step
  slow: true
  given:
    - handlers: {outcome: echo}
    - {handlers: {outcome: reject, error: {message: no stock}}, type: flaky}
    - {do: work, types: [{type: work}, {type: flaky}]}
    - do: enqueue
      task:
        json: [1]
        workflow:
          name: order
          output: ship
          fail_fast: true
          steps:
            - {name: approve, signal: approved}
            - {name: optional, task: {type: flaky, json: 1}, allow_failure: true}
            - {name: some, task: {type: flaky}, for_each: $$input, max_failures: 1}
            - {name: ship, task: {type: flaky, json: shipped}, depends_on: [optional, some]}
            - {name: alert, task: {type: work}, depends_on: [ship], when: failure, input: $$error}
            - {name: clean, task: {type: work, json: 1}, depends_on: [ship], when: always}
      ok: {task_id: !as task}
    - {do: wait, task_id: $task, ok: {state: dead, dead_reason: child_failed, error: {message: !has no stock}}}
    - {event: run, until: {spec: {parent: {step: alert}}}, spec: {payload: !json {step: ship, message: no stock}}}
    - do: workflow.get
      task_id: $task
      ok:
        steps: [{state: cancelled}, {state: failed}, {state: completed, failed: 1}, {state: failed, error: {message: no stock}},
                {state: completed}, {state: completed}]
  when:
    - {handlers: {outcome: echo}, type: flaky}
    - {do: workflow.retry, task_id: $task}
    - {do: signal, task_id: $task, name: approved, json: ann}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json shipped}}

- rule: a schedule starts a graph with a nested graph
  slow: true
  given:
    - handlers: {outcome: echo}
    - {do: work}
    - do: schedule.create
      schedule: &schedule
        name: $name
        times: {cron: '@yearly'}
        task:
          json: 7
          workflow:
            name: outer
            steps: [{name: a, input: $$input, task: {workflow: {name: inner, steps: [{name: b, task: {type: work}, input: $$input}]}}}]
  when:
    - {do: schedule.upsert, schedule: *schedule}
    - {do: schedule.run, name: $name, ok: {task_id: !as task}}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: !json 7}}

- rule: an invalid graph is rejected, and other enqueues are unaffected
  slow: true
  when:
    - do: enqueue
      task: {workflow: {name: bad, steps: [{name: twice, sleep: 1}, {name: twice, sleep: 1}]}}
      fails: {code: INVALID_ARGUMENT, message: !has twice}
    - {do: enqueue, task: {workflow: {name: bad, steps: []}}, fails: INVALID_ARGUMENT}
    - {do: enqueue, task: {}}
  then:
    - {do: list, filter: {queue: $queue}, ok: {tasks: !size 1}}
