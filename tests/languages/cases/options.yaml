# Options of a task: each reaches the broker, and a wrong one is refused with its name.

- rule: every option of a task reaches the broker
  when:
    - do: enqueue
      task: &all
        payload: hello
        content_type: text/plain
        headers: {lang: de, x-empty: ''}
        priority: 9
        run_time: '2099-01-02T03:04:05.123456Z'
        expire_time: '2099-02-03T04:05:06Z'
        run_timeout: 12.5
        result_retention: 7200
        tags: [a, b]
        key: customer-1
        group: tenant-1
        cost: 3
        life_timeout: 864000
        worker_labels: {gpu: 'yes', zone: eu-1}
        keep_input: true
      ok: {task_id: !as task}
  then:
    - {task: $task, is: {state: scheduled, spec: *all}}

- rule: the retry policy of a task reaches the broker
  when:
    - do: enqueue
      task: {retry_policy: {max_attempts: 7, initial_backoff: 0.25, multiplier: 1.5, max_backoff: 60, jitter: 0.5, backoff: exponential}}
      ok: {task_id: !as one}
    - do: enqueue
      task: {retry_policy: {max_attempts: 1, initial_backoff: 90, backoff: linear}}
      ok: {task_id: !as two}
    - {do: enqueue, task: {retry_policy: {backoff: fixed, jitter: 0}}, ok: {task_id: !as three}}
  then:
    - task: $one
      is:
        max_attempts: 7
        spec: {retry_policy: {max_attempts: 7, initial_backoff: 0.25, multiplier: 1.5, max_backoff: 60, jitter: 0.5}}
    - {task: $two, is: {spec: {retry_policy: {max_attempts: 1, initial_backoff: 90, backoff: linear}}}}
    - {task: $three, is: {max_attempts: 20, spec: {retry_policy: {backoff: fixed, jitter: 0}}}}

- rule: a delay, a start within and a unique key reach the broker
  when:
    - do: enqueue
      task: {delay: 90.5, start_within: 30, unique_key: {key: daily, window: 86400, conflict: replace}}
      ok: {task_id: !as one}
    - do: enqueue
      task: {unique_key: {key: hourly, scope: waiting, conflict: debounce}}
      ok: {task_id: !as two}
  then:
    - task: $one
      is:
        state: scheduled
        spec: {delay: 90.5, start_within: 30, unique_key: {key: daily, window: 86400, conflict: replace}}
    - {task: $two, is: {state: available, spec: {unique_key: {key: hourly, scope: waiting, conflict: debounce}}}}

- rule: what is not set is the broker's default
  when:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  then:
    - task: $task
      is:
        max_attempts: 20
        priority: 5
        run_timeout: 1800
        spec:
          {priority: null, run_timeout: null, retry_policy: null, unique_key: null, result_retention: null, headers: null,
           tags: null, key: null, group: null, worker_labels: null, expire_time: null, life_timeout: null, start_within: null}

- rule: the lowest priority is 0 and not the default
  when:
    - {do: enqueue, task: {priority: 0}, ok: {task_id: !as task}}
  then:
    - {call: TaskService.GetTask, with: {task_id: $task}, ok: {task: {priority: !under 1}}}

- rule: a task that shall not keep its input says so
  when:
    - {do: queue.create, queue: $queue, settings: {keep_input: true}}
    - {do: enqueue, task: {keep_input: false}, ok: {task_id: !as task}}
  then:
    - {do: work}
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: done}
    - {task: $task, until: {state: completed}}
    - {task: $task, is: {input_kept: null}}

- rule: a result retention of 0 forgets the task, and who waits gets the result
  given:
    - {do: work}
    - {do: enqueue, task: {result_retention: 0}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: wait, task_id: $task, later: wait}
    - {do: wait, task_id: $task, timeout: 0.2, fails: DEADLINE_EXCEEDED}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {answer: wait, ok: {state: completed, result: bye}}
    - {do: get, task_id: $task, fails: NOT_FOUND}

- rule: a wrong option is refused with its name
  when:
    - {do: enqueue, task: {queue: ''}, fails: {code: INVALID_ARGUMENT, field: !has queue}}
    - {do: enqueue, task: {queue: 'two words'}, fails: {code: INVALID_ARGUMENT, field: !has queue}}
    - {do: enqueue, task: {type: ''}, fails: {code: INVALID_ARGUMENT, field: !has type}}
    - {do: enqueue, task: {priority: 10}, fails: {code: INVALID_ARGUMENT, field: !has priority}}
    - {do: enqueue, task: {priority: -1}, fails: {code: INVALID_ARGUMENT, field: !has priority}}
    - {do: enqueue, task: {cost: 1001}, fails: {code: INVALID_ARGUMENT, field: !has cost}}
    - {do: enqueue, task: {tags: ['']}, fails: {code: INVALID_ARGUMENT, field: !has tags}}
    - {do: enqueue, task: {headers: {'': x}}, fails: {code: INVALID_ARGUMENT, field: !has headers}}
    - {do: enqueue, task: {run_timeout: 9999999}, fails: {code: INVALID_ARGUMENT, field: !has run_timeout}}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1001}}, fails: {code: INVALID_ARGUMENT, field: !has max_attempts}}
    - {do: enqueue, task: {retry_policy: {jitter: 2}}, fails: {code: INVALID_ARGUMENT, field: !has jitter}}
    - {do: enqueue, task: {worker_labels: {gpu: 'two words'}}, fails: {code: INVALID_ARGUMENT, field: !has worker_labels}}
    - {do: enqueue, task: {delay: 1, expire_time: '2001-01-01T00:00:00Z'}, fails: {code: INVALID_ARGUMENT, field: !has expire_time}}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, fails: NOT_FOUND}

- rule: a batch with one wrong task is refused as a whole
  when:
    - {do: enqueue_many, tasks: [{}, {priority: 10}, {}], fails: {code: INVALID_ARGUMENT, field: !has priority}}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, fails: NOT_FOUND}

- rule: a task for labels runs only where they are
  given:
    - {do: work, worker: plain}
    - {do: work, worker: gpu, labels: {gpu: 'yes', zone: eu-1}}
  when:
    - {do: enqueue, task: {worker_labels: {gpu: 'yes'}}, ok: {task_id: !as task}}
  then:
    - {event: run, task_id: $task, worker: gpu}
