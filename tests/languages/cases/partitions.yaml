# Each partition of a cluster has its own leader. Clients learn the partitions as they go, with no right but to enqueue.

- rule: enqueues for two partitions are stored once, each in its own, from a client's first call on
  cluster: true
  partitions: &partitions ['mail.* *.sms']
  access: &access
    rules:
      - {who: [ann], queues: ['*'], rights: [enqueue]}
      - {who: [rita], queues: ['*'], rights: [enqueue, read, read-payloads]}
      - {who: [wim], queues: ['*'], rights: [work]}
      - {who: [admin], queues: ['*'], rights: [all]}
    tokens: {ann: {who: ann}, rita: {who: rita}, wim: {who: wim}, admin: {who: admin}}
  given:
    - {do: open, token: $ann}
  when:
    - {do: enqueue, task: {}, repeat: 20, later: a}
    - {do: enqueue, task: {queue: mail.$queue}, repeat: 20, later: b}
    - {do: enqueue_many, tasks: [{queue: $queue.sms, type: a}, {queue: mail.$queue}, {queue: $queue.sms, type: b}], later: many}
    - {do: enqueue, task: {}, repeat: 100, later: c}
    - {do: enqueue, task: {queue: mail.$queue}, repeat: 100, later: d}
    - {answer: many, ok: [{task_id: !partition 1}, {task_id: !partition 1}, {task_id: !partition 1}]}
    - {do: enqueue, task: {queue: $queue.sms, type: c}, ok: {task_id: !partition 1}}
  then:
    - {answer: a, ok: {task_id: !partition 0}}
    - {answer: b, ok: {task_id: !partition 1}}
    - {answer: c, ok: {task_id: !partition 0}}
    - {answer: d, ok: {task_id: !partition 1}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 120}}}}
    - {call: AdminService.GetQueue, with: {name: mail.$queue}, ok: {queue: {stats: {enqueued_total: 121}}}}
    - call: TaskService.ListTasks
      with: {filter: {queue: $queue.sms}}
      ok: {tasks: [{spec: {type: a}}, {spec: {type: b}}, {spec: {type: c}}]}

- rule: a call with tasks of two partitions fails alone, and is told what to do
  cluster: true
  partitions: *partitions
  access: *access
  given:
    - {do: open, token: $ann, endpoint: $follower, fail_fast: true}
  when:
    - {do: enqueue_many, tasks: &both [{}, {}, {queue: mail.$queue}], later: first}
    - {do: enqueue, task: {queue: $queue.other}, repeat: 10, later: beside}
  then:
    - answer: first
      fails: &apart
        code: INVALID_ARGUMENT
        field: tasks[2].queue
        message: !has >-
          mail.$queue is in partition 1, but the rest of the request is for partition 0. Use a separate call, worker or throttle
          for each partition, or keep these queues in one partition (cluster.partitions)
    - {answer: beside}
    # By now the client knows the partitions.
    - {do: enqueue_many, tasks: *both, fails: *apart}
    - {do: enqueue, task: {queue: mail.$queue.other}, ok: {task_id: !partition 1}}
    - {call: AdminService.GetQueue, with: {name: $queue}, fails: NOT_FOUND}
    - {call: AdminService.GetQueue, with: {name: mail.$queue}, fails: NOT_FOUND}

- rule: a worker finds the leader of its partition, and a client waits for its tasks at another broker
  cluster: true
  partitions: *partitions
  access: *access
  given:
    - {do: open, token: $rita, endpoint: $leader}
    - {do: enqueue, task: {queue: mail.$queue}, ok: {task_id: !as task}}
    - {do: wait, task_id: $task, timeout: 3600, later: waiting}
  when:
    - {do: work, token: $wim, endpoint: $leader, queues: [mail.$queue, $queue.sms]}
    - {event: run, task_id: $task, run: !as run}
    - {do: end, run: $run, outcome: done, result: sent}
  then:
    - {answer: waiting, ok: {state: completed, result: sent}}

- rule: a worker with queues of two partitions is refused for good
  cluster: true
  partitions: *partitions
  access: *access
  when:
    - {do: work, token: $wim, queues: [mail.$queue, $queue]}
  then:
    - {event: stopped, worker: w, error: {code: INVALID_ARGUMENT, message: !has keep these queues in one partition}}

- rule: all goes on, with the same tokens, when the leader of a partition is killed
  cluster: true
  partitions: *partitions
  access: *access
  given:
    - {do: open, token: $rita}
    - {do: enqueue, task: {queue: mail.$queue}, ok: {task_id: !as task}}
    - {token_file: $wim}
    - {do: work, token_file: $token_file, queues: [mail.$queue]}
    - {event: run, task_id: $task, run: !as run}
    - {do: wait, task_id: $task, timeout: 3600, later: waiting}
    - {producer: start, queue: mail.$queue.p}
  when:
    - cluster: kill the leader of partition 1
    - {do: enqueue, task: {}, repeat: 20, ok: {task_id: !partition 0}}
    - producer: stop
    - {do: end, run: $run, outcome: done, result: once}
  then:
    - {answer: waiting, ok: {state: completed, attempt: 1, result: once}}
    - none: {event: run}
    - none: {event: cancelled}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 20}}}}
    - {do: open, client: unknown, token: $unknown_token, timeout: 3600}
    - {do: enqueue, client: unknown, task: {queue: mail.$queue}, fails: UNAUTHENTICATED}

- rule: upserts create and update in the partition of their queue
  cluster: true
  partitions: *partitions
  access: *access
  given:
    - {do: open, token: $admin}
  when:
    - {do: queue.upsert, queue: mail.$queue, settings: {max_waiting: 1}, repeat: 4}
    - {do: schedule.upsert, schedule: {name: $name, times: {interval: 3600}, task: {queue: mail.$queue}}, repeat: 4}
    - {do: throttle.upsert, throttle: {name: $name, queues: [mail.$queue], max_running: 1}, repeat: 4}
  then:
    - {do: queue.upsert, queue: mail.$queue, settings: {max_waiting: 2}, ok: {settings: {max_waiting: 2}}}
    - {do: schedule.upsert, schedule: {name: $name, times: {interval: 7200}, task: {queue: mail.$queue}}, ok: {times: {interval: 7200}}}
    - {do: throttle.upsert, throttle: {name: $name, queues: [mail.$queue], max_running: 2}, ok: {max_running: 2}}
    - {do: schedule.run, name: $name, ok: {task_id: !partition 1}}
