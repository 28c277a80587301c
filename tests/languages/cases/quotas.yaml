# docs/operations/quotas.md

- rule: an enqueue over a quota waits for room, and the client's other queues do not
  access:
    rules: &rules [{who: [anonymous], queues: ["*"], rights: [all]}]
    quotas: [{name: team, queues: [$queue], stored_bytes: 1500}]
  given:
    - {do: enqueue, task: &large {payload: {text: x, times: 1000}}, ok: {task_id: !as first}}
  when:
    - {do: enqueue, task: *large, later: limited}
    - {do: enqueue, task: {queue: $queue.other}}
    - {call: TaskService.DeleteTask, with: {task_id: $first}}
  then:
    - {answer: limited, ok: {task_id: !not $first}}

- rule: an enqueue that cannot wait for its quota fails with the limit
  access:
    rules: *rules
    quotas: [{name: team, queues: [$queue], enqueue_rate: 0.001}]
  given:
    - {do: enqueue, task: {}}
  then:
    - {do: enqueue, task: {}, timeout: 60, fails: {code: RESOURCE_EXHAUSTED, limit: quota.enqueue_rate}}

- rule: many calls that wait for a quota do not delay other queues
  access:
    rules: *rules
    quotas: [{name: team, queues: [$queue], enqueue_rate: 0.001}]
  given:
    - {do: enqueue, task: {}}
  when:
    - {do: enqueue, task: {key: k}, timeout: 3600, repeat: 20, later: limited}
  then:
    - {do: enqueue, task: {queue: $queue.other, key: k}, repeat: 20}
    - {do: enqueue, task: {queue: $queue.other, key: k}}
    - {call: AdminService.GetQueue, with: {name: $queue.other}, ok: {queue: {stats: {enqueued_total: 21}}}}

- rule: enqueue_all continues in smaller requests if the debt of a batch outlasts its timeout
  access:
    rules: *rules
    quotas: [{name: team, queues: [$queue], enqueue_rate: 5}]
  when:
    - {do: enqueue_all, count: 1006, task: {}, ok: {task_ids: !size 1006, error: null}}
  then:
    - {do: queue.get, queue: $queue, ok: {stats: {enqueued_total: 1006}}}
