# Workers and their connection: what they run outlives cuts and restarts, and is finished once.

- rule: a running task survives a cut connection
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - network: {w: cut}
    - {do: enqueue, task: {}, ok: {task_id: !as second}}
    - {event: run, task_id: $second}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1, result: bye}}
    - {none: {event: cancelled}}

- rule: a running task survives a restart of the broker
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - broker: stop
    - broker: start
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1, result: bye}}
    - {none: {event: cancelled}}

- rule: a broker that is away for a minute costs no enqueue, no outcome and no attempt
  slow: true
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - broker: stop
    - {do: end, run: $run, outcome: done, result: bye}
    - {do: open, client: patient, timeout: 300}
    - {do: enqueue, client: patient, task: {}, later: second}
    - {do: enqueue, task: {type: other}, timeout: 15, fails: DEADLINE_EXCEEDED}
    - {do: enqueue, task: {type: other}, timeout: 15, fails: DEADLINE_EXCEEDED}
    - {do: enqueue, task: {type: other}, timeout: 15, fails: DEADLINE_EXCEEDED}
    - {do: enqueue, task: {type: other}, timeout: 15, fails: DEADLINE_EXCEEDED}
    - broker: start
  then:
    - {answer: second, ok: {task_id: !as second, duplicate: false}}
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1, result: bye}}
    - {event: run, task_id: $second, attempt: 1}

- rule: an outcome whose acknowledgement is lost counts once
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as one}}
    - {event: run, task_id: $one, run: !as run}
  when:
    - network: {w: lose answer}
    - {do: end, run: $run, outcome: done, result: bye}
    - {do: enqueue, task: {}, ok: {task_id: !as two}}  # its delivery brings the acknowledgement, if that did not travel alone
    - network: {w: lost}
    - {event: run, task_id: $two, run: !as run, attempt: 1}
    - {do: end, run: $run, outcome: done}
  then:
    - {do: wait, task_id: $one, ok: {state: completed, attempt: 1, result: bye}}
    - {do: wait, task_id: $two, ok: {state: completed, attempt: 1}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {completed_total: 2, failed_total: 0}}}}

- rule: an outcome that is lost on its way is repeated
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, task_id: $task, run: !as run}
  when:
    - network: {w: lose request}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1, result: bye}}

- rule: a failure that is reported while the broker is away counts once
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {initial_backoff: 0.001, max_backoff: 0.001}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - broker: stop
    - {do: end, run: $run, outcome: retry, error: {message: the disk is full}}
    - broker: start
    - {event: run, attempt: 2, run: !as run}
    - {do: end, run: $run, outcome: done}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 2}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {failed_total: 1}}}}

- rule: what a handler saved and said goes before its outcome, also when the connection broke between
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {initial_backoff: 0.001, max_backoff: 0.001}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - network: {w: refuse}
    - {do: checkpoint, run: $run, checkpoint: page 7}
    - {do: end, run: $run, outcome: retry}
    - network: {w: accept}
  then:
    - {event: run, attempt: 2, checkpoint: page 7}

- rule: a worker begins when the broker is there, however late that is
  given:
    - broker: stop
    - {do: work}
  when:
    - broker: start
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  then:
    - {event: run, task_id: $task}

- rule: a worker that was away for too long has lost its tasks, and its handlers are told
  broker: {sessions.grace: 100ms}
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, worker: w, run: !as old, fencing_token: !as token}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, started: 1}]}}  # else the attempt would not count
  when:
    - network: {w: refuse}
    - {do: work, worker: other}
    - {event: run, worker: other, task_id: $task, run: !as new, attempt: 2, fencing_token: !over $token}
    - network: {w: accept}
    - {event: cancelled, run: $old, reason: lease_lost}
    - {do: end, run: $old, outcome: done, result: old}
    - {do: end, run: $new, outcome: done, result: new}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 2, result: new}}

- rule: a handler that blocks for longer than the lease keeps its task
  given:
    - {do: work, lease: 2}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: block, run: $run, seconds: 3.5}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1, result: bye}}
    - {none: {event: cancelled}}

- rule: an idle worker keeps its session for longer than the lease
  given:
    - {do: work, lease: 2}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {call: AdminService.ListWorkers, ok: {workers: !with [{name: $name, worker_id: !as id}]}}
  when:
    - {do: wait, task_id: $task, timeout: 3, fails: DEADLINE_EXCEEDED}
  then:
    - {call: AdminService.ListWorkers, ok: {workers: !with [{worker_id: $id, connected: true}]}}
    - {none: {event: cancelled}}

- rule: a worker that drains finishes what it runs and takes no more
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, worker: w, run: !as run}
  when:
    - {do: drain}
    - {do: enqueue, task: {}, ok: {task_id: !as next}}
    - {do: work, worker: other}
  then:
    - {event: run, task_id: $next, worker: other}
    - {do: end, run: $run, outcome: done, result: bye}
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1, result: bye}}

- rule: a worker that the operator drains finishes what it runs and ends
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {call: AdminService.DrainWorker, with: {worker: $name}}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, draining: true}]}}
    - {do: enqueue, task: {}, ok: {task_id: !as next}}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {event: stopped, worker: w, error: null}
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1, result: bye}}
    - {task: $next, is: {state: available}}

- rule: a worker that stops waits for its handlers
  given:
    - {do: work, drain_grace: 20}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: stop, later: stop}
    - {do: end, run: $run, outcome: done, result: bye}
    - {answer: stop}
  then:
    - {task: $task, is: {state: completed, attempt: 1, result: bye}}
    - {none: {event: cancelled}}

- rule: a worker that stops hands back what does not end, without using up an attempt
  given:
    - {do: work, drain_grace: 0.1}
    - {do: enqueue, task: {retry_policy: {max_attempts: 2}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: stop, later: stop}
    - {event: cancelled, run: $run, reason: shutdown}
    - {do: end, run: $run, outcome: raise, error: {message: interrupted}}
    - {answer: stop}
    - {task: $task, is: {state: available}}
    - {do: work, worker: other}
  then:
    - {event: run, worker: other, task_id: $task, attempt: 1}

- rule: a worker that stops says goodbye, so that others get its tasks at once
  broker: {sessions.grace: 25s}  # a broker of its own: no worker of other cases is there
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: done}
  when:
    - {do: stop}
  then:
    - {task: $task, is: {state: completed}}
    - {call: AdminService.ListWorkers, ok: {workers: []}}

- rule: a worker that stops repeats a goodbye that was lost with its connection
  broker: {sessions.grace: 5m, sessions.lease-default: 5m}
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: done}
    - {do: wait, task_id: $task, ok: {state: completed}}
  when:
    - network: {w: lose request 2}  # `draining` precedes the goodbye
    - {do: stop}
  then:
    - {call: AdminService.ListWorkers, ok: {workers: []}}

- rule: a worker that the broker refuses ends and says why
  when:
    - {do: work, types: [{type: 'two words'}], fails: {code: INVALID_ARGUMENT, field: !has type}}
  then:
    - {do: work, queues: ['two words'], fails: {code: INVALID_ARGUMENT, field: !has queue}}

- rule: a waiting task that is cancelled never runs
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as cancelled}}
  when:
    - {do: cancel, task_id: $cancelled, reason: a mistake, ok: {cancelled: true}}
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as next}}
  then:
    - {event: run, task_id: $next}
    - {none: {event: run, task_id: $cancelled}}
    - {task: $cancelled, is: {state: cancelled, cancel_reason: a mistake}}
    - {do: cancel, task_id: $cancelled, fails: FAILED_PRECONDITION}

- rule: the handler of a task that is cancelled is asked to stop, and the task is cancelled when it does
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: cancel, task_id: $task, ok: {cancelled: false}}
    - {event: cancelled, run: $run, reason: cancelled}
    - {task: $task, is: {state: running, cancel_requested: true}}
    - {do: end, run: $run, outcome: raise, error: {message: interrupted}}
  then:
    - {do: wait, task_id: $task, ok: {state: cancelled}}

- rule: a handler that finishes all the same completes its cancelled task
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: cancel, task_id: $task, ok: {cancelled: false}}
    - {event: cancelled, run: $run}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: bye}}

- rule: a handler hears of a cancellation that came while the connection was cut
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - network: {w: refuse}
    - {do: cancel, task_id: $task, ok: {cancelled: false}}
    - network: {w: accept}
  then:
    - {event: cancelled, run: $run, reason: cancelled}

- rule: a limited type runs no more tasks at once than it may
  given:
    - {do: work, types: [{type: work, max_concurrency: 1}, {type: other}]}
    - {do: enqueue, task: {}, ok: {task_id: !as one}}
    - {do: enqueue, task: {}, ok: {task_id: !as two}}
    - {event: run, task_id: $one, run: !as run}
  when:
    - {do: enqueue, task: {type: other}, ok: {task_id: !as other}}
    - {event: run, task_id: $other}
    - {none: {event: run, task_id: $two}}
    - {do: end, run: $run, outcome: done}
  then:
    - {event: run, task_id: $two}

- rule: a worker runs no more tasks at once than it has slots
  given:
    - {do: work, concurrency: 2}
    - {do: enqueue, task: {}, repeat: 3}
    - {event: run, run: !as one}
    - {event: run, run: !as two}
  when:
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, started: 2}]}}
    - {none: {event: run}}
    - {do: end, run: $one, outcome: done}
  then:
    - {event: run}

- rule: a batch handler gets several tasks, and each has its own outcome
  given:
    - {do: work, types: [{type: work, batch: 3, batch_wait: 10}]}
    - do: enqueue_many
      tasks: [{payload: one}, {payload: two, retry_policy: {max_attempts: 1}}, {payload: three}]
      ok: [{task_id: !as one}, {task_id: !as two}, {task_id: !as three}]
  when:
    - event: batch
      runs: [{task_id: $one, run: !as run1, spec: {payload: one}}, {task_id: $two, run: !as run2}, {task_id: $three, run: !as run3}]
    - {do: end, run: $run1, outcome: done, result: first}
    - {do: end, run: $run2, outcome: retry, error: {message: not this one}}
    - {do: end, run: $run3, outcome: done, result: third}
  then:
    - {do: wait, task_id: $one, ok: {state: completed, result: first}}
    - {do: wait, task_id: $two, ok: {state: dead, error: {message: !has not this one}}}
    - {do: wait, task_id: $three, ok: {state: completed, result: third}}

- rule: a batch that is not full begins when its first task has waited for long enough
  given:
    - {do: work, types: [{type: work, batch: 3, batch_wait: 0.05}]}
  when:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  then:
    - {event: batch, runs: [{task_id: $task}]}

- rule: a thousand tasks are each run once, although connections break
  given:
    - {do: work, concurrency: 16}
    - handlers: {outcome: done}
  when:
    - {do: enqueue, task: {payload: one}, repeat: 500}
    - network: {w: lose answer 5}
    - {do: enqueue, task: {payload: two}, repeat: 500}
    - network: {w: lost}
  then:
    # Each step has its own timeout, so a stalled worker fails the case and a busy machine does not.
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: !over 100}}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: !over 200}}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: !over 300}}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: !over 400}}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: !over 500}}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: !over 600}}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: !over 700}}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: !over 800}}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: !over 900}}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {completed_total: 1000}}}}
    - call: AdminService.GetQueue
      with: {name: $queue}
      ok: {queue: {stats: {enqueued_total: 1000, available: 0, running: 0, failed_total: 0}}}

- rule: a worker says who it is
  when:
    - {do: work, queues: [$queue, $queue.other], types: [{type: one}, {type: two}], concurrency: 7, labels: {gpu: 'yes'}}
  then:
    - call: AdminService.ListWorkers
      until: {workers: !with [{name: $name}]}
    - call: AdminService.ListWorkers
      ok:
        workers: !with
          - name: $name
            queues: !any-order [$queue, $queue.other]
            types: !any-order [one, two]
            concurrency: 7
            labels: {gpu: 'yes'}
            host: !not ''
            pid: !over 0

- rule: a task that was given to a worker and has not begun is cancelled without a run
  given:
    - {do: work, concurrency: 1}
    - {do: enqueue, task: {}, ok: {task_id: !as first}}
    - {event: run, task_id: $first, run: !as run}
    - {do: enqueue, task: {}, ok: {task_id: !as second}}
  when:
    - {do: cancel, task_id: $second}
    - {do: wait, task_id: $second, ok: {state: cancelled}}
    - {do: end, run: $run, outcome: done}
    - {do: enqueue, task: {}, ok: {task_id: !as third}}
  then:
    - {event: run, task_id: $third}
    - {none: {event: run, task_id: $second}}

- rule: a worker that drains hands back at once what has not begun
  given:
    - {do: work, concurrency: 1}
    - {do: enqueue, task: {}, ok: {task_id: !as first}}
    - {event: run, task_id: $first}
    - {do: enqueue, task: {}, ok: {task_id: !as second}}
  when:
    - {do: drain}
    - {do: work, worker: other}
  then:
    - {event: run, worker: other, task_id: $second, attempt: 1}

- rule: a worker that lost a task may get it again while its old handler still runs
  broker: {sessions.grace: 100ms}
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as old, attempt: 1}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, started: 1}]}}  # else the attempt would not count
  when:
    - network: {w: refuse}
    - {call: AdminService.ListWorkers, until: {workers: null}}
    - network: {w: accept}
    - {event: cancelled, run: $old, reason: lease_lost}
    - {event: run, task_id: $task, run: !as new, attempt: 2}
    - {do: end, run: $old, outcome: done, result: old}
    - {do: end, run: $new, outcome: done, result: new}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 2, result: new}}

- rule: progress is shown again after a restart of the broker
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: progress, run: $run, percent: 50, text: half}
    - {task: $task, until: {progress: {percent: 50}}}
  when:
    - broker: stop
    - broker: start
  then:
    - {call: TaskService.GetTask, with: {task_id: $task}, until: {task: {progress: {percent: 50, text: half}}}}

- rule: the last progress stays with an outcome that waited for the broker, after $each
  each: [done, reject]
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: progress, run: $run, percent: 50, text: half}
    - {task: $task, until: {progress: {percent: 50}}}
  when:
    - broker: stop
    - {do: progress, run: $run, percent: 90, text: almost}
    - {do: end, run: $run, outcome: $each, error: {message: invalid}}
    - broker: start
  then:
    - {do: wait, task_id: $task, ok: {attempt: 1, progress: {percent: 90, text: almost}}}

- rule: a worker stops without a broker
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: done}
    - {do: wait, task_id: $task}
  when:
    - broker: stop
  then:
    - {do: stop}

- rule: a worker that stops while it connects ends
  given:
    - network: {w: refuse}
  when:
    - {do: work}
  then:
    - {do: stop}

- rule: a worker that stops leaves a handler behind that does not end, and hands its task back
  given:
    - {do: work, drain_grace: 0.1}
    - {do: enqueue, task: {retry_policy: {max_attempts: 2}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: stop}
    - {task: $task, is: {state: available}}
    - {do: work, worker: other}
  then:
    - {event: run, worker: other, task_id: $task, attempt: 1}

- rule: a checkpoint that is lost on its way is told again while the task runs
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {call: AdminService.ListWorkers, until: {workers: !with [{name: $name, started: 1}]}}
  when:
    - network: {w: lose request}
    - {do: checkpoint, run: $run, checkpoint: page 7}
    - network: {w: lost}
  then:
    - {call: TaskService.GetTask, with: {task_id: $task, include_payload: true}, until: {task: {checkpoint: page 7}}}

- rule: a worker is back in time for its tasks after some seconds without a network
  broker: {sessions.grace: 15s}
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - network: {w: refuse}
    - {do: block, run: $run, seconds: 3}
    - network: {w: accept}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1, result: bye}}
    - {none: {event: cancelled}}

- rule: a worker that the broker refuses when it connects ends, and says why
  broker: {sessions.lease-max: 10s, sessions.lease-default: 5s}
  when:
    - {do: work, lease: 20}
  then:
    - {event: stopped, worker: w, error: {code: INVALID_ARGUMENT, message: !has lease}}
