# Prefetched tasks and stuck handlers.

- rule: a prefetched task does not wait behind a long one while another worker is idle
  given: &busy
    - {do: work, concurrency: 1}
    - handlers: {outcome: done}
    - {do: enqueue, task: {}, repeat: 20}  # short tasks, after which a worker prefetches
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: 20}}}}
    - handlers: null
    - {do: enqueue_many, tasks: [{}, {retry_policy: {max_attempts: 1}}], ok: [{task_id: !as long}, {task_id: !as task}]}
    - {event: run, task_id: $long, run: !as run}
  when:
    - {do: work, worker: other}
  then:
    - {event: run, worker: other, task_id: $task, attempt: 1}

- rule: a busy worker does not prefetch a returned task again and again, and takes it once it is free
  slow: true
  given: *busy
  when:
    # The task can be delivered again until the worker has used up its earlier credit.
    - {call: TaskService.ExplainTask, with: {task_id: $task}, until: {reasons: !with [{code: workers_busy}]}}
    - {do: watch, task_id: $task}
    - {do: wait, task_id: $task, timeout: 4, fails: DEADLINE_EXCEEDED}
  then:
    - {none: {event: watched, task: {state: running}}}
    - {do: end, run: $run, outcome: done}
    - {event: run, task_id: $task, attempt: 1}

- rule: a prefetched task does not wait behind a long one of its limited type
  slow: true
  given:
    - {do: work, types: [{type: work, max_concurrency: 1}]}
    - {do: enqueue_many, tasks: [{}, {}], ok: [{task_id: !as long}, {task_id: !as task}]}
    - {event: run, task_id: $long}
  when:
    - {do: work, worker: other}
  then:
    - {event: run, worker: other, task_id: $task, attempt: 1}

- rule: a task that waits for its batch to fill is not returned as prefetched
  slow: true
  given:
    - {do: work, types: [{type: work, batch: 3, batch_wait: 3}]}
  when:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  then:
    - {event: batch, runs: [{task_id: $task, attempt: 1}]}

- rule: a stuck handler's slot is replaced, and one more than the concurrency ends the worker but not the process
  given:
    - {do: work, concurrency: 1, drain_grace: 0.1}
    - {do: enqueue, task: &hangs {run_timeout: 0.2, retry_policy: {initial_backoff: 600, max_backoff: 600, jitter: 0}}, ok: {task_id: !as stuck}}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, stuck_task_ids: [$stuck]}]}}
    - {do: enqueue, task: {}, ok: {task_id: !as healthy}}
    - {event: run, task_id: $healthy, run: !as run}
    - {do: end, run: $run, outcome: done}
    - {none: {event: stopped}}
  when:
    - {do: enqueue, task: *hangs, ok: {task_id: !as last}}
  then:
    - {event: stopped, worker: w, error: {message: !has stuck}}
    - {do: get, task_id: $healthy, ok: {state: completed}}
    - {do: get, task_id: $last, ok: {state: retryable, error: {type: timeout}}}

- rule: the return of stuck handlers restores the concurrency
  slow: true
  given:
    - {do: work, concurrency: 1, max_stuck: 2}
    - {do: enqueue, task: &once {run_timeout: 0.5, retry_policy: {max_attempts: 1}}, ok: {task_id: !as first}}
    - {event: run, task_id: $first, run: !as one}
    - {do: enqueue, task: *once, ok: {task_id: !as second}}
    - {event: run, task_id: $second, run: !as two}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, stuck_task_ids: [$first, $second]}]}}
  when:
    - {do: end, run: $one, outcome: done}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, stuck_task_ids: [$second]}]}}
    - {do: end, run: $two, outcome: done}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, stuck_task_ids: []}]}}
  then:
    - {do: enqueue, task: {}, repeat: 3}
    - {event: run, task_id: !as next}
    - {do: wait, task_id: $next, timeout: 0.5, fails: DEADLINE_EXCEEDED}
    - {none: {event: run}}
    - {none: {event: stopped}}

- rule: a worker with too many stuck handlers finishes its healthy tasks before it ends
  slow: true
  given:
    - {do: work, max_stuck: 1, drain_grace: 15}
    - {do: enqueue, task: {}, ok: {task_id: !as healthy}}
    - {event: run, task_id: $healthy, run: !as run}
  when:
    - {do: enqueue, task: *hangs, repeat: 2}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, draining: true}]}}
    - {do: end, run: $run, outcome: done}
  then:
    - {event: stopped, worker: w, error: {message: !has stuck}}
    - {task: $healthy, is: {state: completed, attempt: 1}}

- rule: a worker ends when all slots of a limited type are stuck, without exceeding the limit
  given:
    - {do: work, types: [{type: work, max_concurrency: 1}], drain_grace: 0.1}
    - {do: enqueue, task: *hangs}
    - {event: run}
  when:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  then:
    - {event: stopped, worker: w, error: {message: !has stuck}}
    - {none: {event: run}}
    - {task: $task, until: {state: available}}

- rule: a stuck handler keeps its type's slot until it returns
  slow: true
  given:
    - {do: work, types: [{type: work, max_concurrency: 2}]}
    - {do: enqueue, task: *hangs, ok: {task_id: !as stuck}}
    - {event: run, task_id: $stuck, run: !as run}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, stuck_task_ids: [$stuck]}]}}
    - {do: enqueue_many, tasks: [{}, {}], ok: [{task_id: !as first}, {task_id: !as second}]}
    - {event: run, task_id: $first}
    - {do: wait, task_id: $second, timeout: 2, fails: DEADLINE_EXCEEDED}
    - {none: {event: run}}
  when:
    - {do: end, run: $run, outcome: done}
  then:
    - {event: run, task_id: $second}

- rule: a backlog in one queue does not hold up a worker's other queue
  given:
    - {do: enqueue, task: {}, repeat: 100}
    - {do: enqueue, task: {queue: $queue.mail, type: mail}, ok: {task_id: !as mail}}
  when:
    - {do: work, concurrency: 2, queues: [$queue, $queue.mail], types: [{type: work}, {type: mail}]}
  then:
    - {event: run, task_id: $mail}
