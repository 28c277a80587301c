# The generic call: any unary RPC by name, with request and response in proto3 JSON form.

- rule: a generic call accepts every spelling of method and field names
  when:
    - do: call
      method: AdminService.CreateQueue
      request: {queue: {name: $queue, settings: {max_waiting: 10, runTimeout: 1.5s, groupWeights: {big_one: 2.5}}}}
    - do: call
      method: AdminService/UpdateQueue
      request: {queue: {name: $queue, settings: {maxWaiting: '20'}}, updateMask: settings.maxWaiting}
  then:
    - do: call
      method: penstock.v1.AdminService/GetQueue
      request: {name: $queue}
      ok: {queue: {settings: {maxWaiting: '20', runTimeout: 1.500s, groupWeights: {big_one: 2.5}}}}
    - {do: call, method: penstock.v1.AdminService.GetQueue, request: {name: $queue.missing}, fails: NOT_FOUND}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {settings: {max_waiting: 20, run_timeout: 1.5}}}}

- rule: a generic call converts bytes, timestamps, enums and lists
  when:
    - do: call
      method: TaskService.EnqueueMany
      request: {tasks: [{queue: $queue, type: work, payload: {hex: 00fffe}, tags: [a, b], runTime: '2020-01-01T02:00:00.25+02:00'}]}
      ok: {results: [{taskId: !as task}]}
  then:
    - {task: $task, is: {spec: {payload: {hex: 00fffe}, tags: [a, b]}}}
    - {do: call, method: TaskService.GetTask, request: {taskId: $task, includePayload: true}, ok: {task: {spec: {payload: {hex: 00fffe}}}}}
    - do: call
      method: TaskService.ListTasks
      request: {filter: {queue: $queue, states: [TASK_STATE_AVAILABLE]}}
      ok: {tasks: [{taskId: $task, state: TASK_STATE_AVAILABLE, spec: {tags: [a, b], runTime: '2020-01-01T00:00:00.250Z'}}]}

- rule: an invalid generic call names the cause and needs no broker
  given:
    - network: {c: refuse}
    - {do: open, timeout: 3600}
  then:
    - {do: call, method: AdminService.ListQueue, request: {}, fails: {code: INVALID_ARGUMENT, message: !has ListQueue}}
    - {do: call, method: NoService.ListQueues, request: {}, fails: {code: INVALID_ARGUMENT, message: !has NoService}}
    - {do: call, method: ListQueues, request: {}, fails: {code: INVALID_ARGUMENT, message: !has ListQueues}}
    - {do: call, method: TaskService.WatchTask, request: {}, fails: {code: INVALID_ARGUMENT, message: !has stream}}
    - {do: call, method: WorkerService.Work, request: {}, fails: {code: INVALID_ARGUMENT, message: !has stream}}
    - {do: call, method: AdminService.ListQueues, request: {pageSise: 1}, fails: {code: INVALID_ARGUMENT, message: !has pageSise}}
    - {do: call, method: AdminService.PauseQueue, request: {type: a, group: b}, fails: {code: INVALID_ARGUMENT, message: !has part}}
    - {do: call, method: TaskService.Enqueue, request: {task: {prioity: 1}}, fails: {code: INVALID_ARGUMENT, message: !has prioity}}
    - {do: call, method: TaskService.Enqueue, request: {task: {priority: high}}, fails: {code: INVALID_ARGUMENT, message: !has priority}}
    - {do: call, method: TaskService.Enqueue, request: {task: {priority: 1.5}}, fails: {code: INVALID_ARGUMENT, message: !has priority}}
    - {do: call, method: TaskService.Enqueue, request: {task: {queue: 5}}, fails: {code: INVALID_ARGUMENT, message: !has queue}}
    - {do: call, method: TaskService.Enqueue, request: {task: {delay: soon}}, fails: {code: INVALID_ARGUMENT, message: !has delay}}
    - {do: call, method: TaskService.Enqueue, request: {task: []}, fails: {code: INVALID_ARGUMENT, message: !has task}}
    - {do: call, method: TaskService.ListTasks, request: {filter: {states: [ASLEEP]}}, fails: {code: INVALID_ARGUMENT, message: !has ASLEEP}}

- rule: a generic call sends the token and reports a missing permission
  access:
    rules: [{who: [rita], queues: [$queue], rights: [read]}]
    tokens: {rita: {who: rita}}
  given:
    - {call: AdminService.CreateQueue, with: {queue: {name: $queue}}}
    - {do: open, token: $rita, timeout: 3600}
  then:
    - {do: call, method: AdminService.DeleteQueue, request: {name: $queue}, fails: PERMISSION_DENIED}
    - {do: call, method: AdminService.GetQueue, request: {name: $queue}, ok: {queue: {name: $queue}}}
    - {do: call, client: anonymous, method: AdminService.GetQueue, request: {name: $queue}, fails: UNAUTHENTICATED}

- rule: a generic call whose response is lost is retried only if it is idempotent
  given:
    - network: {c: lose answer}
  when:
    - {do: call, method: TaskService.Enqueue, request: {task: {queue: $queue, type: work}}, fails: UNAVAILABLE}
    - network: {c: lose answer}
  then:
    - {do: call, method: TaskService.ListTasks, request: {filter: {queue: $queue}}, ok: {tasks: !size 1}}

- rule: a generic call ends at the client's deadline
  given:
    - network: {c: hold answers}
    - {do: open, timeout: 0.2}
  then:
    - {do: call, method: AdminService.GetLimits, request: {}, fails: DEADLINE_EXCEEDED}

- rule: a generic call reaches the leader, even if it is not idempotent
  cluster: true
  given:
    - {do: open, client: writer, endpoint: '$nobody,$follower'}
    - {do: open, client: reader, endpoint: $other_follower}
  when:
    - {do: call, client: writer, method: AdminService.CreateQueue, request: {queue: {name: $queue}}}
  then:
    - {do: call, client: reader, method: AdminService.GetQueue, request: {name: $queue}, ok: {queue: {name: $queue}}}
