# The current libraries with the broker of 7bab2374, which ignores fields that it does not know.

- rule: calls by key and dry runs fail, and change nothing
  given:
    - {do: enqueue, task: {unique_key: {key: other}}, ok: {task_id: !as task}}
  when:
    - {do: get, queue: $queue, unique_key: k, fails: UNIMPLEMENTED}
    - {do: wait, queue: $queue, unique_key: k, fails: UNIMPLEMENTED}
    - {do: explain, queue: $queue, unique_key: k, fails: UNIMPLEMENTED}
    - {do: cancel, queue: $queue, unique_key: k, fails: UNIMPLEMENTED}
    - {do: delete, queue: $queue, unique_key: k, fails: UNIMPLEMENTED}
    - {do: delete, task_id: $task, dry_run: true, fails: UNIMPLEMENTED}
    - {do: list, filter: {queue: $queue, unique_key: k}, fails: UNIMPLEMENTED}
    - {do: bulk.start, spec: {action: delete, filter: {queue: $queue, unique_key: k}}, fails: UNIMPLEMENTED}
    - {do: watch, queue: $queue, unique_key: k}
    - {event: watched, error: {code: UNIMPLEMENTED}}
  then:
    - {task: $task, is: {state: available}}
    - {do: delete, task_id: $task, ok: {deleted: 1}}

- rule: a missing lookup is not reported as a missing task under access control
  access:
    rules: [{who: [ann], queues: [$queue], rights: [all]}]
    tokens: {ann: {who: ann}}
  given:
    - {do: open, token: $ann}
  then:
    - {do: get, queue: $queue, unique_key: k, fails: UNIMPLEMENTED}
    - {do: delete, queue: $queue, unique_key: k, fails: UNIMPLEMENTED}

- rule: ignored queue limits are errors
  then:
    - {do: queue.create, queue: $queue, settings: {max_stored_bytes: 100000}, fails: FAILED_PRECONDITION}
    - {do: queue.create, queue: other-$queue, settings: {max_retention: 60}, fails: FAILED_PRECONDITION}
    - {do: queue.upsert, queue: $queue, settings: {max_retention: 60}, fails: INVALID_ARGUMENT}

- rule: missing step values are an error
  given:
    - handlers: {outcome: steps, steps: [{run: a, json: 1}]}
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {do: wait, task_id: $task}
  then:
    - {do: workflow.get, task_id: $task, include_values: true, fails: UNIMPLEMENTED}

- rule: an ignored unit and a missing output stream are errors
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  then:
    - {do: throttle.create, throttle: &tokens {name: $name, unit: tokens, rate: {tasks: 100, period: 60}}, fails: FAILED_PRECONDITION}
    - {do: throttle.upsert, throttle: *tokens, fails: FAILED_PRECONDITION}
    - {do: stream, task_id: $task}
    - {event: output, error: {code: UNIMPLEMENTED}}
