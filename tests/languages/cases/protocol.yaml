# A library refuses a broker that is older than itself. The proxy imitates one by hiding GetProtocol.

- rule: a client refuses an outdated broker, and works once that is upgraded
  given:
    - proxy: {c: hide AdminService}
    - {do: enqueue, client: direct, task: {}, ok: {task_id: !as task}}
  when:
    - {do: enqueue, task: {}, repeat: 5, fails: &outdated {code: FAILED_PRECONDITION, message: !has upgrade the broker first}}
    - {do: get, task_id: $task, fails: *outdated}
    - {do: wait, task_id: $task, fails: *outdated}
    - {do: delete, task_id: $task, fails: *outdated}
    - {do: watch, task_id: $task}
    - {event: watched, error: *outdated}
    - proxy: {c: forward}
  then:
    - {do: enqueue, task: {}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 2, available: 2}}}}

- rule: a client asks for the protocol only once
  given:
    - proxy: {c: forward}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  when:
    - proxy: {c: hide AdminService}
  then:
    - {do: enqueue, task: {}}
    - {do: cancel, task_id: $task}
    - {do: wait, task_id: $task, ok: {state: cancelled}}

- rule: a worker that starts with an outdated broker stops
  given:
    - proxy: {w: hide AdminService}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  when:
    - {do: work}
  then:
    - {event: stopped, error: *outdated}
    - {task: $task, is: {state: available, attempt: 0}}
