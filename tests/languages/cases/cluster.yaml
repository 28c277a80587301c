# Clients and workers name the brokers of a cluster, find its leader, and see a pause at most when another takes over.

- rule: the leader is found behind a dead address and a follower, also by calls that are not repeated or fail fast
  cluster: true
  given:
    - {do: open, client: enqueues, endpoint: &list " $nobody, $follower;$other_follower $leader,\r\n", fail_fast: true}
    - {do: open, client: creates, endpoint: *list, fail_fast: true}
    - {do: open, client: watches, endpoint: *list, fail_fast: true}
    - {do: open, client: waits, endpoint: *list, fail_fast: true}
  when:
    - {do: queue.create, client: creates, queue: $queue, settings: {}}
    - {do: enqueue, client: enqueues, task: {}, ok: {task_id: !as task}}
    - {do: watch, client: watches, task_id: $task}
    - {event: watched, task: {state: available}}
    - handlers: {outcome: done}
    - {do: work, endpoint: *list}
  then:
    - {do: wait, client: waits, task_id: $task, ok: {state: completed}}

- rule: who names only a follower is led to the leader
  cluster: true
  given:
    - {do: open, client: enqueues, endpoint: $follower}
    - {do: open, client: creates, endpoint: $follower, fail_fast: true}
    - handlers: {outcome: done}
  when:
    - {do: queue.create, client: creates, queue: $queue, settings: {}}
    - {do: enqueue, client: enqueues, task: {}, ok: {task_id: !as task}}
    - {do: work, endpoint: $follower}
  then:
    - {task: $task, until: {state: completed}}

- rule: a wrong entry in a list of addresses is named
  cluster: true
  then:
    - {do: open, endpoint: '$nobody,nowhere,$leader', fails: {code: INVALID_ARGUMENT, message: !has nowhere}}

- rule: a client that fails fast gives up when it has tried all addresses
  cluster: true
  given:
    - {do: open, endpoint: '$nobody,$nobody_else', fail_fast: true, timeout: 3600}
  then:
    - {do: enqueue, task: {}, fails: UNAVAILABLE}
    - {do: get, task_id: '0000000000001', fails: UNAVAILABLE}
    - {do: wait, task_id: '0000000000001', timeout: 3600, fails: UNAVAILABLE}
    - {do: watch, task_id: '0000000000001'}
    - {event: watched, error: {code: UNAVAILABLE}}

- rule: a leader that has nothing to say is not taken for one that stands still
  cluster: true
  slow: true
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: subscribe, queue: $queue}
    - {event: told, gap: false}
  when:
    - {do: wait, task_id: $task, timeout: 12, fails: DEADLINE_EXCEEDED}
    - {do: cancel, task_id: $task}
  then:
    - {event: told, gap: false, tasks: [{task_id: $task}]}

- rule: all goes on when the leader hands over
  cluster: true
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: work}
    - {event: run, task_id: $task, run: !as run}
    - {do: wait, task_id: $task, timeout: 3600, later: waiting}
    - {do: watch, task_id: $task}
    - {event: watched, until: {task: {state: running}}}
    - producer: start
  when:
    - cluster: hand over
    - producer: stop
    - {do: end, run: $run, outcome: done, result: once}
  then:
    - {answer: waiting, ok: {state: completed, attempt: 1, result: once}}
    - {event: watched, until: {task: {state: completed}}}
    - none: {event: run}
    - none: {event: cancelled}

- rule: all goes on when the leader is killed, and an enqueue whose answer died with it is stored once
  cluster: true
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: work}
    - {event: run, task_id: $task, run: !as run}
    - {do: wait, task_id: $task, timeout: 3600, later: waiting}
    - {do: watch, task_id: $task}
    - {event: watched, until: {task: {state: running}}}
    - producer: start
    - network: {late: flow}
    - {do: enqueue, client: late, task: {queue: $queue.late}}
    - network: {late: hold answers}
    - {do: enqueue, client: late, task: {queue: $queue.late}, later: unanswered}
    - {call: TaskService.ListTasks, with: {filter: {queue: $queue.late}}, until: {tasks: !size 2}}
  when:
    - cluster: kill the leader
    - network: {late: refuse}
    - producer: stop
    - {do: end, run: $run, outcome: done, result: once}
  then:
    - {answer: waiting, ok: {state: completed, attempt: 1, result: once}}
    - {event: watched, until: {task: {state: completed}}}
    - none: {event: run}
    - none: {event: cancelled}
    - {answer: unanswered}
    - {call: TaskService.ListTasks, with: {filter: {queue: $queue.late}}, ok: {tasks: !size 2}}

- rule: all goes on when the leader stands still
  cluster: true
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: work}
    - {event: run, task_id: $task, run: !as run}
    - {do: wait, task_id: $task, timeout: 3600, later: waiting}
    - {do: watch, task_id: $task}
    - {event: watched, until: {task: {state: running}}}
    - producer: start
  when:
    - cluster: pause the leader
    - producer: stop
    - {do: end, run: $run, outcome: done, result: once}
  then:
    - {answer: waiting, ok: {state: completed, attempt: 1, result: once}}
    - {event: watched, until: {task: {state: completed}}}
    - none: {event: run}
    - none: {event: cancelled}
