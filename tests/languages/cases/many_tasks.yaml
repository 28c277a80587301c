# Enqueueing and waiting for any number of tasks, and listing a group's tasks.

- rule: enqueue_all splits more tasks than a request can hold
  when:
    - {do: enqueue_all, count: 10001, task: {payload: {text: x, times: 500}}, ok: {task_ids: !size 10001, error: null}}
  then:
    - {do: queue.get, queue: $queue, ok: {stats: {enqueued_total: 10001}}}

- rule: enqueue_all stores exactly the tasks before the first that the broker rejects
  given:
    - {do: queue.create, queue: $queue.closed, settings: {}}
    - {do: queue.drain, queue: $queue.closed}
  when:
    - do: enqueue_all
      tasks: [{}, {}, {}, {queue: $queue.closed}, {}]
      ok: {task_ids: !size 3, error: {code: FAILED_PRECONDITION}}
  then:
    - {do: queue.get, queue: $queue, ok: {stats: {enqueued_total: 3}}}

- rule: enqueue_all stores each task once although a response is lost
  given:
    - {do: enqueue, task: {}}
    - network: {c: lose answer 2}
  when:
    - {do: enqueue_all, count: 2500, task: {}, ok: {task_ids: !size 2500}}
  then:
    - {do: queue.get, queue: $queue, ok: {stats: {enqueued_total: 2501}}}

- rule: the atomic call names enqueue_all when it is too large
  then:
    - do: enqueue_many
      tasks: [&big {payload: {text: x, times: 1000000}}, *big, *big, *big, *big]
      fails: {message: !has all}

- rule: wait_all returns the outcome of each task in order, through a lost connection
  given:
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as first}}
    - {event: run, run: !as one}
    - {do: enqueue, task: {}, ok: {task_id: !as second}}
    - {event: run, run: !as two}
    - {do: wait_all, task_ids: [$first, $second], timeout: 0.1, fails: DEADLINE_EXCEEDED}
    - {do: wait_all, task_ids: [$first, '0000000000001', $second, $first], later: all}
  when:
    - {do: end, run: $two, outcome: reject, error: {message: broken}}
    - {task: $second, until: {state: dead}}
    - network: {c: cut}
    - pending: all
    - {do: end, run: $one, outcome: done, json: 1}
  then:
    - answer: all
      ok: [{result: !json 1}, {error: {code: NOT_FOUND}}, {error: {code: FAILED_PRECONDITION, message: !has broken}}, {result: !json 1}]

- rule: a list without a queue has a group's tasks of all queues, newest first
  given:
    - {do: enqueue, task: {group: $name}, ok: {task_id: !as older}}
    - {do: enqueue, task: {group: other}}
    - {do: enqueue, task: {group: $name, queue: $queue.other}, ok: {task_id: !as newer}}
  then:
    - {do: list, filter: {group: $name}, ok: {tasks: [{task_id: $newer}, {task_id: $older}]}}

- rule: a wait and a cancellation by the uid of an outbox row may precede the relay
  given:
    - {do: wait, task_id: &uid 5b1c3c1e-8a54-4f0b-9d3e-0c9f6a2f7d11, later: waiting}
    - {do: cancel, task_id: &other 5b1c3c1e-8a54-4f0b-9d3e-0c9f6a2f7d12, ok: {cancelled: true}}
    - handlers: {outcome: done, result: ran}
    - {do: work}
    - pending: waiting
  when:
    - call: SourceService.AdvanceCursor
      with: {queue: $queue, name: outbox, tasks: [&row {queue: $queue, type: work}, *row], uids: [*other, *uid]}
  then:
    - {answer: waiting, ok: {state: completed, result: ran}}
    - {do: get, task_id: *other, ok: {state: cancelled, attempt: null}}
