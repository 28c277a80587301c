# The libraries expose the broker's poison-task quarantine. A worker that loses its session stands for one that crashed.

- rule: a task that keeps losing its worker becomes a suspect, and is then quarantined
  broker: {sessions.grace: 100ms}
  given:
    - {do: queue.create, queue: $queue, settings: {max_crashes: 2}, ok: {settings: {max_crashes: 2}}}
    - {do: queue.update, queue: $queue, settings: {max_crashes: 1}, ok: {settings: {max_crashes: 1}}}
    - {do: enqueue, task: {retry_policy: {max_attempts: 2, initial_backoff: 0.001, max_backoff: 0.001}}, ok: {task_id: !as task}}
    - {do: work, worker: one}
    - {event: run, worker: one, attempt: 1, max_attempts: 2}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name.one, started: 1}]}}
    - network: {one: refuse}
    - {do: work, worker: two}
    - {event: run, worker: two, attempt: 2, max_attempts: 3}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name.two, started: 1}]}}
    - {do: work, types: [{type: work}, {type: healthy}]}
    - {do: enqueue, task: {type: healthy}, ok: {task_id: !as healthy}}
    - {event: run, task_id: $healthy, run: !as run}
    - network: {two: refuse}
    - {call: TaskService.GetTask, with: {task_id: $task}, until: {task: {lost_runs: 2, state: available}}}
    - {do: get, task_id: $task, ok: {lost_runs: 2, crashes: 0}}
    - {do: queue.get, queue: $queue, ok: {stats: {suspects: 1}}}
    - {do: explain, task_id: $task, ok: {reasons: !with [{code: suspect}]}}
  when:
    - {do: end, run: $run, outcome: done}
    - {event: run, worker: w, task_id: $task, attempt: 3}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, started: 1}]}}
    - network: {w: refuse}
  then:
    - {do: wait, task_id: $task, ok: {state: dead, dead_reason: quarantined}}
    - {do: get, task_id: $task, ok: {lost_runs: 3, crashes: 1}}
    - {do: list, filter: {queue: $queue, states: [dead]}, ok: {tasks: [{task_id: $task, dead_reason: quarantined}]}}

- rule: explain names the worker that was sent a task and has not started it
  given:
    - {do: work}
    - {do: enqueue, task: {}}
    - {event: run}
    - network: {w: hold answers}
  when:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {task: $task, until: {state: running}}
  then:
    - {do: explain, task_id: $task, ok: {reasons: [{code: prefetched, text: !has $name}]}}
