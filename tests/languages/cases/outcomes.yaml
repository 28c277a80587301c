# How handlers end, and what becomes of their tasks.

- rule: a handler gets the task and its result comes back
  given:
    - {do: work}
    - {do: enqueue, task: {payload: hello, headers: {lang: de}, tags: [a, b], key: k, group: g}, ok: {task_id: !as task}}
  when:
    - event: run
      task_id: $task
      run: !as run
      attempt: 1
      max_attempts: 20
      spec: {queue: $queue, type: work, payload: hello, headers: {lang: de}, tags: [a, b], key: k, group: g}
    - {do: end, run: $run, outcome: done, result: bye, content_type: text/plain}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1, result: bye, result_content_type: text/plain}}

- rule: a task whose handler fails runs again
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {initial_backoff: 0.001, max_backoff: 0.001}}, ok: {task_id: !as task}}
  when:
    - {event: run, task_id: $task, run: !as run, attempt: 1}
    - {do: end, run: $run, outcome: retry, error: {message: the disk is full}}
    - {event: run, task_id: $task, run: !as run, attempt: 2}
    - {do: end, run: $run, outcome: done}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 2}}
    - task: $task
      is: {attempts: [{outcome: failed, error: {message: !has the disk is full}}, {outcome: completed}]}

- rule: a handler that throws fails its attempt, and harms no other
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as thrower}}
    - {do: enqueue, task: {}, ok: {task_id: !as other}}
    - {event: run, task_id: $thrower, run: !as run1}
    - {event: run, task_id: $other, run: !as run2}
  when:
    - {do: end, run: $run1, outcome: raise, error: {message: "größer than the disk"}}
    - {do: wait, task_id: $thrower, ok: {state: dead, dead_reason: attempts_used_up, error: {message: !has "größer than the disk"}}}
    - {do: end, run: $run2, outcome: done}
  then:
    - {do: wait, task_id: $other, ok: {state: completed}}

- rule: a task that is rejected is dead at once
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  when:
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: reject, error: {message: no such customer}}
  then:
    - {do: wait, task_id: $task, ok: {state: dead, attempt: 1, dead_reason: rejected, error: {message: !has no such customer}}}

- rule: a task that is snoozed runs again later, without using up an attempt
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
  when:
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: snooze, delay: 3600}
    - {task: $task, until: {state: retryable}}
    - broker: advance 3590
    - {task: $task, is: {state: retryable}}
    - broker: advance 11
  then:
    - {event: run, task_id: $task, attempt: 1}

- rule: a task runs again after the time that its handler names
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {initial_backoff: 0.001, max_backoff: 0.001}}, ok: {task_id: !as task}}
  when:
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: retry, delay: 3600, error: {message: too many requests}}
    - {task: $task, until: {state: retryable}}
    - broker: advance 3590
    - {task: $task, is: {state: retryable}}
    - broker: advance 11
  then:
    - {event: run, task_id: $task, attempt: 2}

- rule: a handler can have its whole type left alone for a while
  given:
    - {do: work}
    - {do: enqueue, task: {type: work}, ok: {task_id: !as first}}
    - {event: run, run: !as run}
  when:
    - {do: end, run: $run, outcome: retry, delay: 600, cool: type, error: {message: '429'}}
    - {task: $first, until: {state: retryable}}
    - {do: enqueue, task: {}, ok: {task_id: !as second}}
    - {do: explain, task_id: $second, ok: {state: available, reasons: [{code: cooling}]}}
    - broker: advance 601
  then:
    - {event: run, task_id: $second}
    - {event: run, task_id: $first, attempt: 2}

- rule: a snooze can have the queue left alone
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as first}}
    - {event: run, run: !as run}
  when:
    - {do: end, run: $run, outcome: snooze, delay: 600, cool: queue}
    - {task: $first, until: {state: retryable}}
    - {do: enqueue, task: {type: other}, ok: {task_id: !as second}}
  then:
    - {call: TaskService.ExplainTask, with: {task_id: $second}, ok: {reasons: !any-order [{code: cooling}, {code: no_worker}]}}

- rule: progress is shown while a task runs
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: progress, run: $run, percent: 12.5, text: "Größe"}
  then:
    - {task: $task, until: {progress: {percent: 12.5, text: "Größe"}}}
    - {do: progress, run: $run, percent: 100}
    - {task: $task, until: {progress: {percent: 100, text: ''}}}

- rule: the next attempt gets the last checkpoint
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {initial_backoff: 0.001, max_backoff: 0.001}}, ok: {task_id: !as task}}
  when:
    - {event: run, run: !as run, checkpoint: ''}
    - {do: checkpoint, run: $run, checkpoint: page 1}
    - {do: checkpoint, run: $run, checkpoint: page 2}
    - {do: end, run: $run, outcome: retry}
  then:
    - {event: run, attempt: 2, run: !as run, checkpoint: page 2}
    - {do: end, run: $run, outcome: retry}
    - {event: run, attempt: 3, checkpoint: page 2}

- rule: a checkpoint that is too large is refused, and the one before stays
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {initial_backoff: 0.001, max_backoff: 0.001}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: checkpoint, run: $run, checkpoint: {text: x, times: 65536}}
  when:
    - do: checkpoint
      run: $run
      checkpoint: {text: y, times: 65537}
      fails: {code: INVALID_ARGUMENT, field: !has checkpoint}
    - {do: end, run: $run, outcome: retry}
  then:
    - {event: run, attempt: 2, checkpoint: {text: x, times: 65536}}

- rule: fencing tokens grow with every delivery
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {initial_backoff: 0.001, max_backoff: 0.001}}, ok: {task_id: !as task}}
  when:
    - {event: run, run: !as run, fencing_token: !as first}
    - {do: end, run: $run, outcome: retry}
    - {event: run, run: !as run, fencing_token: !over $first}
    - {do: end, run: $run, outcome: done}
  then:
    - {do: enqueue, task: {}}
    - {event: run, fencing_token: !over $first}

- rule: tasks enqueued with the completion come with it
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - do: end
      run: $run
      outcome: done
      enqueue: [{payload: next, priority: 7, headers: {a: b}}, {type: later, json: {n: 1}, delay: 3600}]
  then:
    - {do: wait, task_id: $task, ok: {state: completed}}
    - {event: run, spec: {payload: next, headers: {a: b}}}
    - do: list
      filter: {queue: $queue, type: later}
      ok: {tasks: [{state: scheduled}]}

- rule: a task with a wrong option cannot be enqueued with the completion
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: end, run: $run, outcome: done, enqueue: [{priority: 10}], fails: {code: INVALID_ARGUMENT, field: !has priority}}
    - {do: end, run: $run, outcome: done}
  then:
    - {do: wait, task_id: $task, ok: {state: completed}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 1}}}}

- rule: a follow-up task that the broker rejects does not repeat the handler
  access:
    rules: [{who: [anonymous], queues: [$queue], rights: [all]}]
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: end, run: $run, outcome: done, enqueue: [{queue: $queue.denied}]}
  then:
    - {do: wait, task_id: $task, ok: {state: dead, dead_reason: rejected, error: {type: invalid outcome}}}

- rule: follow-up tasks and children inherit the group and the tags, unless they set their own
  given:
    - {do: work, types: [{type: work}, {type: next}, {type: own}, {type: child}]}
    - {do: enqueue, task: &customer {group: acme, tags: [customer-7]}}
    - {event: run, type: work, run: !as run}
  when:
    - {do: end, run: $run, outcome: done, enqueue: [{type: next}, {type: own, group: other, tags: [own]}]}
    - {event: run, type: next, run: !as next_run, task_id: !as next}
    - {event: run, type: own, task_id: !as own}
    - {do: end, run: $next_run, outcome: steps, steps: [{call: child, task: {type: child, json: 1}}]}
    - {event: run, type: child, task_id: !as child}
  then:
    - {task: $next, is: {spec: *customer}}
    - {task: $child, is: {spec: *customer}}
    - {task: $own, is: {spec: {group: other, tags: [own]}}}

- rule: a draining queue accepts follow-up tasks
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - {call: AdminService.CreateQueue, with: {queue: {name: $queue.closed}}}
    - {call: AdminService.DrainQueue, with: {name: $queue.closed}}
    - {event: run, run: !as run}
  when:
    - {do: end, run: $run, outcome: done, enqueue: [{payload: one}, {queue: $queue.closed}]}
  then:
    - {do: wait, task_id: $task, ok: {state: completed}}
    - {call: AdminService.GetQueue, with: {name: $queue.closed}, ok: {queue: {stats: {enqueued_total: 1}}}}

- rule: a handler that takes longer than its run timeout is told so, and its attempt has failed
  given:
    - {do: work}
    - {do: enqueue, task: {run_timeout: 0.2, retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
  when:
    - {event: run, run: !as run, time_left: !under 0.3}
    - {event: cancelled, run: $run, reason: timeout}
  then:
    - {do: wait, task_id: $task, ok: {state: dead, dead_reason: attempts_used_up, error: {type: timeout}}}
    - {do: end, run: $run, outcome: retry}

- rule: texts that are too long are cut where a letter ends
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: progress, run: $run, percent: 1, text: $long_text}
    - {do: log, run: $run, text: $long_text}
    - {task: $task, until: {progress: {text: !has ß}}}
    - {do: end, run: $run, outcome: retry, error: {type: $long_text, message: $long_text}}
  then:
    - {do: wait, task_id: $task, ok: {state: dead, error: {message: !has ß}}}
    - {do: log, task_id: $task, ok: {lines: [{text: !has ß}]}}

- rule: a checkpoint leaves the progress as it is
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: progress, run: $run, percent: 50, text: half}
    - {task: $task, until: {progress: {percent: 50}}}
  when:
    - {do: checkpoint, run: $run, checkpoint: page 1}
    - {call: TaskService.GetTask, with: {task_id: $task, include_payload: true}, until: {task: {checkpoint: page 1}}}
  then:
    - {task: $task, is: {progress: {percent: 50, text: half}, checkpoint: page 1}}

- rule: more reports than anybody reads harm nothing
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: progress, run: $run, percent: 10, text: $long_text, repeat: 100}
    - {do: log, run: $run, text: $long_text, repeat: 20}
    - {do: progress, run: $run, percent: 99, text: last}
    - {task: $task, until: {progress: {text: last}}}
    - {do: end, run: $run, outcome: done, result: bye}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1, result: bye}}
    - {call: TaskService.ListTaskLogLines, with: {task_id: $task}, ok: {truncated: true}}

- rule: more large results than a message holds go in several
  broker: {sessions.grace: 4m, sessions.lease-default: 5m}  # the outage lasts until the driver has parsed all results
  given:
    - {do: work, concurrency: 6}
    - {do: enqueue, task: {}, repeat: 6}
    - {event: run, run: !as run1}
    - {event: run, run: !as run2}
    - {event: run, run: !as run3}
    - {event: run, run: !as run4}
    - {event: run, run: !as run5}
    - {event: run, run: !as run6}
  when:
    - network: {w: refuse}  # so that all results are there before the first has gone
    - {do: end, run: $run1, outcome: done, result: {text: x, times: 1048576}}
    - {do: end, run: $run2, outcome: done, result: {text: x, times: 1048576}}
    - {do: end, run: $run3, outcome: done, result: {text: x, times: 1048576}}
    - {do: end, run: $run4, outcome: done, result: {text: x, times: 1048576}}
    - {do: end, run: $run5, outcome: done, result: {text: x, times: 1048576}}
    - {do: end, run: $run6, outcome: done, result: {text: x, times: 1048576}}
    - network: {w: accept}
  then:
    - call: AdminService.GetQueue
      with: {name: $queue}
      until: {queue: {stats: {completed_total: 6, failed_total: 0}}}

- rule: what the broker is set to take counts, not the defaults
  broker: {limits.result: 2000, limits.checkpoint: 1000, limits.error-text: 1024, limits.log-line: 100}
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as large}}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as wordy}}
    - {event: run, task_id: $large, run: !as run1}
    - {event: run, task_id: $wordy, run: !as run2}
  when:
    - do: checkpoint
      run: $run1
      checkpoint: {text: x, times: 1001}
      fails: {code: INVALID_ARGUMENT, field: !has checkpoint}
    - {do: end, run: $run1, outcome: done, result: {text: x, times: 2001}}
    - {do: log, run: $run2, text: $long_text}
    - {do: end, run: $run2, outcome: retry, error: {message: $long_text}}
  then:
    - {do: wait, task_id: $large, ok: {state: dead, error: {message: !has result}}}
    - {do: wait, task_id: $wordy, ok: {state: dead, error: {message: !has ß}}}
    - {do: log, task_id: $wordy, ok: {lines: [{text: !has ß}]}}

- rule: a handler that took too long is given up, and its next attempt waits until it returns
  given:
    - {do: work}
    - do: enqueue
      task: {run_timeout: 0.2, retry_policy: {max_attempts: 2, initial_backoff: 600, max_backoff: 600, jitter: 0}}
      ok: {task_id: !as task}
    - {event: run, run: !as old, attempt: 1}
  when:
    - {event: cancelled, run: $old, reason: timeout}
    - {task: $task, until: {state: retryable}}
    - {do: update, task_id: $task, change: {run_timeout: 600, run_time: '2020-01-01T00:00:00Z'}}  # the second attempt must not time out
    - {call: TaskService.ExplainTask, with: {task_id: $task}, ok: {reasons: !with [{text: !has stuck}]}}
    - {do: end, run: $old, outcome: done, result: old}
    - {event: run, task_id: $task, run: !as new, attempt: 2}
    - {do: end, run: $new, outcome: done, result: new}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 2, result: new}}

- rule: an attempt has no more time than is left of the task's life
  given:
    - {do: work}
  when:
    - {do: enqueue, task: {life_timeout: 100, run_timeout: 1000}}
  then:
    - {event: run, time_left: !under 101}

- rule: tasks that come with a completion come once, although its acknowledgement is lost
  given:
    - {do: work, types: [{type: work}, {type: later}]}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - network: {w: lose answer}
    - {do: end, run: $run, outcome: done, enqueue: [{type: later}]}
    - network: {w: lost}
  then:
    - {event: run, spec: {type: later}, attempt: 1}
    - {do: wait, task_id: $task, ok: {state: completed, attempt: 1}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 2, completed_total: 1, failed_total: 0}}}}
