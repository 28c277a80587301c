# Queues, schedules, throttles and bulk jobs.

- rule: a queue is made with its settings
  when:
    - do: queue.create
      queue: $queue
      settings: &settings
        retry_policy: {max_attempts: 3, initial_backoff: 2, backoff: fixed}
        run_timeout: 60
        result_retention: 3600
        cancelled_retention: 60
        dead_retention: 7200
        late_threshold: 600
        max_waiting: 10
        max_waiting_bytes: 1000000
        overflow_policy: drop_oldest
        dead_key_policy: block
        group_weights: {a: 2, b: 0.5}
        keep_input: true
        durability: relaxed
      ok: {name: $queue, settings: {max_waiting: 10}}
    - {do: queue.create, queue: $queue, fails: ALREADY_EXISTS}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {settings: *settings}}}

- rule: a queue shows its findings
  given:
    - {do: queue.create, queue: $queue}
  when:
    - {do: queue.pause, queue: $queue}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {findings: [{code: paused}]}}}
    - {do: queue.get, queue: $queue, ok: {findings: [{code: paused, severity: notice, command: !has resume}]}}

- rule: a queue names its dead-letter queue
  given:
    - {do: queue.create, queue: $queue.failed}
  when:
    - {do: queue.create, queue: $queue, settings: {dead_letter_queue: $queue.failed}}
  then:
    - {do: queue.get, queue: $queue, ok: {settings: {dead_letter_queue: $queue.failed}}}

- rule: a queue has event settings
  given:
    - {do: queue.create, queue: $queue.events}
  when:
    - {do: queue.create, queue: $queue, settings: {events: &events {queue: $queue.events, states: [completed, dead], include_result: true}}}
  then:
    - {do: queue.get, queue: $queue, ok: {settings: {events: *events}}}

- rule: a change of a queue leaves the other settings as they are
  given:
    - {do: queue.create, queue: $queue, settings: {max_waiting: 10, run_timeout: 60}}
  when:
    - {do: queue.update, queue: $queue, settings: {max_waiting: 0, keep_input: true}}
  then:
    - {do: queue.get, queue: $queue, ok: {settings: {max_waiting: 0, run_timeout: 60, keep_input: true}}}
    - {do: queue.update, queue: $queue, settings: {run_timeout: 99999999}, fails: {code: INVALID_ARGUMENT, field: !has run_timeout}}

- rule: a paused queue hands out nothing until it goes on
  given:
    - {do: work, queues: [$queue, $queue.other]}
    - {do: enqueue, task: {type: none}}
    - {do: queue.pause, queue: $queue}
  when:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: enqueue, task: {queue: $queue.other}, ok: {task_id: !as other}}
    - {event: run, task_id: $other}
    - {none: {event: run, task_id: $task}}
    - {do: queue.get, queue: $queue, ok: {paused: true, stats: {available: 2}}}
    - {do: queue.resume, queue: $queue}
  then:
    - {event: run, task_id: $task}

- rule: a part of a queue is paused by itself
  given:
    - {do: work, types: [{type: work}, {type: other}]}
    - {do: enqueue, task: {type: none}}
    - {do: queue.pause, queue: $queue, part: {type: work}, duration: 600}
  when:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: enqueue, task: {type: other}, ok: {task_id: !as other}}
    - {event: run, task_id: $other}
    - {none: {event: run, task_id: $task}}
    - broker: advance 601
  then:
    - {event: run, task_id: $task}

- rule: a queue that drains takes no new tasks
  given:
    - {do: enqueue, task: {}}
    - {do: queue.drain, queue: $queue}
  when:
    - {do: enqueue, task: {}, fails: FAILED_PRECONDITION}
    - {do: queue.resume, queue: $queue}
  then:
    - {do: enqueue, task: {}}

- rule: a purge deletes what waits, and says how much
  given:
    - {do: enqueue, task: {}, repeat: 3}
  when:
    - {do: queue.purge, queue: $queue, ok: {purged: 3}}
  then:
    - {do: queue.delete, queue: $queue}
    - {do: queue.get, queue: $queue, fails: NOT_FOUND}

- rule: a full queue refuses an enqueue, and says which limit it is
  given:
    - {do: queue.create, queue: $queue, settings: {max_waiting: 1}}
    - {do: enqueue, task: {}}
  when:
    - {do: enqueue, task: {}, timeout: 0.5, fails: {code: RESOURCE_EXHAUSTED, limit: !has max_waiting}}
  then:
    - {do: queue.get, queue: $queue, ok: {stats: {enqueued_total: 1}}}

- rule: an enqueue to a full queue waits for room
  given:
    - {do: queue.create, queue: $queue, settings: {max_waiting: 1}}
    - {do: enqueue, task: {}, ok: {task_id: !as first}}
  when:
    - {do: enqueue, task: {}, later: enqueue}
    - {do: cancel, task_id: $first}
  then:
    - {answer: enqueue, ok: {task_id: !not $first}}

- rule: a schedule makes a task at each of its ticks
  given:
    - {do: work}
  when:
    - do: schedule.create
      schedule: {name: $name, times: {interval: 3600}, task: {payload: tick, priority: 7}, overlap: allow, note: "größer"}
      ok: {name: $name, times: {interval: 3600}, next_times: !size 5}
    - broker: advance 3601
    - {event: run, run: !as run, spec: {payload: tick, headers: {penstock-schedule: $name}}}
    - {do: end, run: $run, outcome: done}
  then:
    - {do: schedule.get, name: $name, ok: {fired_total: 1, note: "größer", last_task_id: !as task}}
    - {do: wait, task_id: $task, ok: {state: completed}}

- rule: a schedule by cron follows its time zone
  when:
    - do: schedule.preview
      times: {cron: 30 2 * * *, time_zone: Europe/Berlin, start_time: '2090-07-01T00:00:00Z'}
      count: 2
      ok: {tick_times: ['2090-07-01T00:30:00Z', '2090-07-02T00:30:00Z']}
  then:
    - {do: schedule.preview, times: {cron: 61 * * * *}, fails: {code: INVALID_ARGUMENT, field: !has cron}}

- rule: a schedule is paused, changed, run by hand and deleted
  given:
    - {do: schedule.create, schedule: {name: $name, times: {cron: '@hourly'}, task: {payload: one}}}
    - {do: schedule.create, schedule: {name: $name, times: {cron: '@hourly'}, task: {}}, fails: ALREADY_EXISTS}
  when:
    - {do: schedule.pause, name: $name, ok: {paused: true, next_times: null}}
    - {do: schedule.update, name: $name, schedule: {task: {payload: two}, catch_up: none}}
    - {do: schedule.run, name: $name, ok: {task_id: !as task}}
    - {do: schedule.resume, name: $name, ok: {paused: false}}
  then:
    - {task: $task, is: {spec: {payload: two}}}
    - {do: schedule.get, name: $name, ok: {times: {cron: '@hourly'}, catch_up: none, fired_total: 1}}
    - {do: schedule.delete, name: $name}
    - {do: schedule.get, name: $name, fails: NOT_FOUND}

- rule: a throttle limits how many tasks run at once
  given:
    - {do: work}
    - {do: throttle.create, throttle: {name: $name, queues: [$queue], max_running: 1, per: queue}, ok: {name: $name, max_running: 1}}
    - {do: enqueue, task: {}, ok: {task_id: !as one}}
    - {event: run, run: !as run}
  when:
    - {do: enqueue, task: {}, ok: {task_id: !as two}}
    - {do: explain, task_id: $two, ok: {reasons: [{code: throttled, text: !has $name}]}}
    - {do: end, run: $run, outcome: done}
  then:
    - {event: run, task_id: $two}
    - {do: throttle.get, name: $name, ok: {queues: [$queue], per: queue, running: 1}}

- rule: a throttle changes for what waits already
  given:
    - {do: work}
    - {do: throttle.create, throttle: {name: $name, queues: [$queue], rate: {tasks: 1, period: 3600}}}
    - {do: enqueue, task: {}}
    - {event: run}
    - {do: enqueue, task: {}, ok: {task_id: !as two}}
    - {do: explain, task_id: $two, ok: {reasons: [{code: throttled}]}}
  when:
    - {do: throttle.update, name: $name, throttle: {rate: {tasks: 100, period: 1}}, ok: {rate: {tasks: 100, period: 1}}}
  then:
    - {event: run, task_id: $two}
    - {do: throttle.delete, name: $name}
    - {do: throttle.get, name: $name, fails: NOT_FOUND}

- rule: a bulk job cancels the tasks that its filter names
  given:
    - do: enqueue_many
      tasks: [{json: {customer: 42}}, {json: {customer: 42}}, {json: {customer: 7}}]
      ok: [{task_id: !as one}, {}, {task_id: !as three}]
  when:
    - do: bulk.start
      spec: {action: cancel, filter: {queue: $queue, where: payload.customer == 42}, reason: has left}
      ok: {job_id: !as job}
    - {do: bulk.wait, job_id: $job, ok: {state: done, matched: 2, changed: 2}}
  then:
    - {task: $one, is: {state: cancelled, cancel_reason: has left}}
    - {task: $three, is: {state: available}}
    - {do: bulk.get, job_id: $job, ok: {state: done}}
    - {do: bulk.stop, job_id: $job, fails: FAILED_PRECONDITION}

- rule: a bulk retry leaves future tasks, and a dry run counts by state
  given:
    - {do: enqueue, task: {type: later, delay: 3600}, ok: {task_id: !as task}}
  when:
    - {do: bulk.start, spec: {action: retry, filter: {queue: $queue, type: later}}, ok: {job_id: !as retry}}
    - {do: bulk.start, spec: {action: cancel, filter: {queue: $queue}, dry_run: true}, ok: {job_id: !as count}}
  then:
    - {do: bulk.wait, job_id: $retry, ok: {state: done, changed: 0, not_due: 1}}
    - {do: bulk.wait, job_id: $count, ok: {matched_states: [{state: scheduled, count: 1}]}}
    - {task: $task, is: {state: scheduled}}

- rule: a list selects the running tasks of one worker
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run}
    - {task: $task, until: {state: running, worker: !as worker_name}}
  then:
    - {do: list, filter: {queue: $queue, worker: $worker_name}, ok: {tasks: [{task_id: $task}]}}
    - {do: list, filter: {queue: $queue, worker: another}, ok: {tasks: []}}

- rule: a schedule shows the outcomes of its runs
  given:
    - {do: work}
    - {do: schedule.create, schedule: {name: $name, times: {interval: 86400}, task: {queue: $queue, type: work}}}
  when:
    - {call: ScheduleService.RunScheduleNow, with: {name: $name}, ok: {task_id: !as task}}
    - {event: run, task_id: $task, run: !as run}
    - {do: end, run: $run, outcome: reject, error: {message: no data}}
    - {task: $task, until: {state: dead}}
  then:
    - do: schedule.get
      name: $name
      ok: {runs: [{task_id: $task, state: dead, error: !has no data}], failed_runs: 1, last_run_error: !has no data}

- rule: a bulk job whose answer is lost is started once
  broker: {limits.bulk-jobs: 2}  # one that no other case gives jobs to
  given:
    - {do: enqueue, task: {}}
    - network: {c: lose answer}
  when:
    - {do: bulk.start, spec: {action: cancel, filter: {queue: $queue}, dry_run: true}, ok: {job_id: !as job}}
    - {do: bulk.wait, job_id: $job, ok: {state: done, matched: 1, changed: 0}}
  then:
    - call: BulkService.ListBulkJobs
      ok: {jobs: [{job_id: $job}]}

- rule: every setting of a schedule reaches the broker
  when:
    - do: schedule.create
      schedule: &schedule
        name: $name
        times: {cron: 30 2 * * *, time_zone: Europe/Berlin, start_time: '2090-01-01T00:00:00Z', end_time: '2095-01-01T00:00:00Z'}
        task: {payload: '{}', queue: $queue, type: work, tags: [a], run_timeout: 60}
        start_within: 600
        catch_up: all
        overlap: cancel_previous
        note: at night
        paused: true
  then:
    - {call: ScheduleService.GetSchedule, with: {name: $name}, ok: {schedule: *schedule}}

- rule: every setting of a throttle reaches the broker
  when:
    - do: throttle.create
      throttle: &throttle
        name: $name
        queues: [$queue]
        types: [work, other]
        groups: [a]
        per: type
        max_running: 5
        rate: {tasks: 10, period: 2.5, burst: 3}
        note: the mail server
  then:
    - {call: ThrottleService.GetThrottle, with: {name: $name}, ok: {throttle: *throttle}}
