# Named costs. The throttle refills one token in 86 s, so its balance does not depend on timing.

- rule: 'named costs: a throttle counts its unit, and a lower report refunds the difference'
  given: &running
    - &throttle
      do: throttle.create
      throttle: {name: $name, queues: [$queue], unit: tokens, rate: {tasks: 1000, period: 86400, burst: 20000}}
      ok: {unit: tokens}
    - {do: work}
    - {do: enqueue, task: &large {cost: 2, named_costs: {tokens: 12000, requests: 1}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: enqueue, task: *large, ok: {task_id: !as waiting}}
    - {do: get, task_id: $waiting, ok: {state: available, spec: {named_costs: {tokens: 12000}}}}
    - {task: $waiting, is: {spec: *large}}
    - {do: explain, task_id: $waiting, ok: {reasons: !with [{throttle: $name, text: !has tokens}]}}
    - {do: report_cost, run: $run, costs: {tokens: 1000}}
    - {do: report_cost, run: $run, costs: {tokens: 2000, requests: 1}}
    - &done {do: end, run: $run, outcome: done}
  then:
    - {event: run, task_id: $waiting}
    - {do: throttle.get, name: $name, ok: {meters: [{available: 5000}]}}

- rule: 'named costs: an excess is charged during the run, and once although a response is lost'
  given: *running
  when:
    - {do: report_cost, run: $run, costs: {tokens: 13000}}
    - {call: ThrottleService.GetThrottle, with: {name: $name}, until: {throttle: {meters: [{available: 7000}]}}}
    - network: {w: lose answer}
    - {do: report_cost, run: $run, costs: {tokens: 1000}}
    - network: {w: lost}
    - *done
    - &completed {task: $task, until: {state: completed}}
  then:
    - {do: throttle.get, name: $name, ok: {meters: [{available: 6000}]}}

- rule: 'named costs: a report of zero waits through an outage, and precedes a failure'
  slow: true
  broker: {sessions.grace: 25s}
  given: *running
  when:
    - {do: report_cost, run: $run, costs: {tokens: -1}, fails: {}}
    - {do: report_cost, run: $run, costs: {'': 1}, fails: {}}
    - network: {w: refuse}
    - {do: report_cost, run: $run, costs: {tokens: 0}}
    - {do: end, run: $run, outcome: reject, error: {message: broken}}
    - network: {w: accept}
    - {do: enqueue, task: {named_costs: {tokens: 20000}}, ok: {task_id: !as whole}}
  then:
    - {event: run, task_id: $whole}

- rule: 'named costs: a replay reports nothing twice'
  given:
    - *throttle
    - handlers:
        outcome: steps
        steps:
          - report_cost: {tokens: 1000}
          - {run: one, json: 1, costs: {tokens: 200}}
          - report_cost: {tokens: 2000}
          - signal: go
          - {run: two, json: 2, costs: {tokens: 30}}
          - report_cost: {tokens: 4}
    - {do: work}
    - {do: enqueue, task: {named_costs: {tokens: 5000}}, ok: {task_id: !as task}}
  when:
    - {task: $task, until: {state: blocked}}
    - {do: signal, task_id: $task, name: go, json: 1}
    - *completed
  then:
    - {do: throttle.get, name: $name, ok: {meters: [{available: 16766}]}}

- rule: 'named costs: updates, schedules, follow-up tasks, children and graphs carry them'
  given:
    - {do: enqueue, task: {named_costs: {requests: 1}}, ok: {task_id: !as task}}
  then:
    - {do: update, task_id: $task, change: &spec {named_costs: &costs {tokens: 500000000}}}
    - {task: $task, is: {spec: {named_costs: {tokens: 500000000, requests: 1}}}}
    - {do: schedule.create, schedule: {name: $name, times: {interval: 3600}, task: {type: other, named_costs: *costs}}}
    - {call: ScheduleService.GetSchedule, with: {name: $name}, ok: {schedule: {task: *spec}}}
    - {do: work, types: [{type: work}, {type: next}]}
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: done, enqueue: [&next {type: next, json: 1, named_costs: *costs}]}
    - &next_runs {event: run, type: next, run: !as run, task_id: !as next}
    - &has_costs {task: $next, is: {spec: *spec}}
    - {do: end, run: $run, outcome: steps, steps: [{call: child, task: *next}]}
    - *next_runs
    - *has_costs
    - {do: enqueue, task: {workflow: {name: graph, steps: [{name: one, task: *next}]}}}
    - *next_runs
    - *has_costs
    - {do: drain}

- rule: 'named costs: an upsert sets and keeps the unit'
  then:
    - {do: throttle.upsert, throttle: &plain {name: $name, queues: [$queue], rate: {tasks: 100, period: 60}}}
    - do: throttle.upsert
      throttle: &per_minute {name: $name, queues: [$queue], unit: tokens, rate: {tasks: 300000000, period: 60}}
      ok: *per_minute
    - {do: throttle.upsert, throttle: *plain, ok: {unit: tokens}}
