# What callers do to tasks that exist.

- rule: a waiting task changes, and what is not named stays
  given:
    - {do: enqueue, task: {payload: one, priority: 3, tags: [a], delay: 3600}, ok: {task_id: !as task}}
  when:
    - {do: update, task_id: $task, change: {payload: two, headers: {lang: de}, delay: 0}, ok: {revision: 1}}
  then:
    - {task: $task, is: {state: available, revision: 1, spec: {payload: two, priority: 3, tags: [a], headers: {lang: de}}}}

- rule: an update merges headers, labels, named costs and the retry policy
  given:
    - do: enqueue
      task: {headers: {tenant: acme}, worker_labels: {gpu: 'yes'}, named_costs: {tokens: 5}, retry_policy: {max_attempts: 1}}
      ok: {task_id: !as task}
  when:
    - do: update
      task_id: $task
      change: {headers: {lang: de}, worker_labels: {zone: a}, named_costs: {pages: 2}, retry_policy: {initial_backoff: 5}}
  then:
    - task: $task
      is:
        spec:
          headers: {tenant: acme, lang: de}
          worker_labels: {gpu: 'yes', zone: a}
          named_costs: {tokens: 5, pages: 2}
          retry_policy: {max_attempts: 1, initial_backoff: 5}

- rule: an update takes options away
  given:
    - do: enqueue
      task: {tags: [a], headers: {lang: de}, group: g, worker_labels: {gpu: 'yes'}}
      ok: {task_id: !as task}
  when:
    - {do: update, task_id: $task, change: {tags: [], headers: {}, group: '', worker_labels: {}}}
  then:
    - {task: $task, is: {spec: {tags: null, headers: null, group: null, worker_labels: null}}}

- rule: a change of another revision than the one named is refused
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: update, task_id: $task, change: {priority: 7}, revision: 0, ok: {revision: 1}}
  when:
    - {do: update, task_id: $task, change: {priority: 8}, revision: 0, fails: ABORTED}
  then:
    - {do: update, task_id: $task, change: {priority: 9}, revision: 1, ok: {revision: 2}}
    - {task: $task, is: {priority: 9}}

- rule: a running task cannot be changed or deleted
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run}
  when:
    - {do: update, task_id: $task, change: {priority: 7}, fails: FAILED_PRECONDITION}
  then:
    - {do: delete, task_id: $task, fails: FAILED_PRECONDITION}

- rule: a deleted task is gone, and who waits for it is told
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: wait, task_id: $task, later: wait}
    - {do: wait, task_id: $task, timeout: 0.2, fails: DEADLINE_EXCEEDED}
  when:
    - {do: delete, task_id: $task}
  then:
    - {answer: wait, fails: NOT_FOUND}
    - {do: get, task_id: $task, fails: NOT_FOUND}

- rule: a retry lets a task run now that waits for later
  given:
    - {do: work}
    - {do: enqueue, task: {delay: 3600}, ok: {task_id: !as task}}
  when:
    - {do: retry, task_id: $task}
  then:
    - {event: run, task_id: $task}
    - {do: retry, task_id: $task, fails: FAILED_PRECONDITION}

- rule: a retry redrives a dead task
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: reject}
    - {do: wait, task_id: $task, ok: {state: dead}}
  when:
    - {do: retry, task_id: $task}
  then:
    - {event: run, task_id: $task, run: !as run}
    - {do: end, run: $run, outcome: done}
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 2}}

- rule: a rerun is a new task with the input of the old one, also if its answer is lost
  given:
    - {do: work}
    - {do: enqueue, task: {payload: hello, tags: [a], keep_input: true}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: done}
    - {do: wait, task_id: $task}
    - network: {c: lose answer}
  when:
    - {do: rerun, task_id: $task, ok: {task_id: !as again}}
  then:
    - {event: run, task_id: $again, spec: {payload: hello, tags: [a], headers: {penstock-rerun-of: $task}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 2}}}}

- rule: a task that did not keep its input cannot be rerun
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: done}
    - {do: wait, task_id: $task}
  when:
    - {do: rerun, task_id: $task, fails: FAILED_PRECONDITION}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 1}}}}

- rule: an explanation says why a task waits
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: enqueue, task: {queue: $queue.late, delay: 3600}, ok: {task_id: !as late}}
  when:
    - {do: explain, task_id: $task, ok: {state: available, reasons: [{code: no_worker, text: !has work}]}}
  then:
    - {do: explain, task_id: $late, ok: {state: scheduled, reasons: !any-order [{code: not_due}, {code: no_worker}]}}

- rule: a list comes in pages, and finds what fits
  given:
    - do: enqueue_many
      tasks: [{json: {n: 1}, tags: [a]}, {json: {n: 2}, tags: [a]}, {json: {n: 3}, tags: [a]}, {json: {n: 2}, tags: [b]}]
      ok: [{task_id: !as one}, {task_id: !as two}, {task_id: !as three}, {task_id: !as four}]
  when:
    - {do: list, filter: {queue: $queue, tag: a}, page_size: 2, ok: {tasks: [{task_id: $one}, {task_id: $two}], next_page_token: !as next}}
    - {do: list, filter: {queue: $queue, tag: a}, page_size: 2, page_token: $next, ok: {tasks: [{task_id: $three}]}}
  then:
    - do: list
      filter: {queue: $queue, states: [available], where: payload.n == 2}
      ok: {tasks: !any-order [{task_id: $two}, {task_id: $four}]}
    - {do: list, filter: {queue: $queue, where: payload.n ==}, fails: {code: INVALID_ARGUMENT, field: !has where}}

- rule: every option that can change reaches the broker
  given:
    - {do: enqueue, task: {delay: 60}, ok: {task_id: !as task}}
  when:
    - do: update
      task_id: $task
      change: &all
        queue: $queue.other
        payload: new
        content_type: text/plain
        headers: {lang: de}
        tags: [a]
        priority: 0
        run_time: '2099-01-02T03:04:05.5Z'
        expire_time: '2099-02-02T03:04:05Z'
        life_timeout: 86400
        run_timeout: 7.5
        retry_policy: {max_attempts: 4, backoff: linear, initial_backoff: 2}
        result_retention: 60
        group: g
        cost: 2
        worker_labels: {gpu: 'yes'}
      ok: {revision: 1}
  then:
    - {task: $task, is: {state: scheduled, spec: *all}}
