# Connections that a NAT has dropped without telling either side. The timeouts are shorter than a keepalive takes to fail.

- rule: the first calls after a freeze do not use a stale connection
  slow: true
  given:
    - driver: {}
    - {do: open, timeout: 8}
    - {do: open, client: hasty, timeout: 8, fail_fast: true}
    - {do: open, client: reader, timeout: 8}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: enqueue, client: hasty, task: {}}
    - {do: get, client: reader, task_id: $task}
  when:
    - network: {c hasty reader: silence}
    - freeze: 12
  then:
    - {do: enqueue, task: {}}
    - {do: enqueue, client: hasty, task: {}}
    - {do: get, client: reader, task_id: $task}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 4}}}}

- rule: a connection that was closed during a freeze does not fail the next call
  slow: true
  given:
    - driver: {}
    - {do: open, client: first, fail_fast: true}
    - {do: open, client: second, fail_fast: true}
    - {do: open, client: third, fail_fast: true}
    - {do: open, client: reader, fail_fast: true}
    - {do: enqueue, client: first, task: {}, ok: {task_id: !as task}}
    - {do: enqueue, client: second, task: {}}
    - {do: enqueue, client: third, task: {}}
    - {do: get, client: reader, task_id: $task}
  when:
    - {freeze: 12, network: {first second third reader: cut}}
  then:
    - {do: enqueue, client: first, task: {}}
    - {do: enqueue, client: second, task: {}}
    - {do: enqueue, client: third, task: {}}
    - {do: get, client: reader, task_id: $task}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 6}}}}

- rule: a call that times out in silence retires its stale connection
  slow: true
  given:
    - {do: open, timeout: 4}
    - {do: open, client: reader, timeout: 4}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: get, client: reader, task_id: $task}
  when:
    - network: {c reader: silence}
    - {do: enqueue, task: {}, later: enqueue}
    - {do: get, client: reader, task_id: $task, fails: DEADLINE_EXCEEDED}
    - {answer: enqueue, fails: DEADLINE_EXCEEDED}
  then:
    - {do: enqueue, task: {}}
    - {do: get, client: reader, task_id: $task}
