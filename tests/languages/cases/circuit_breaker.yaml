# Circuit breakers are settings of a throttle, and need nothing from handlers.

- rule: a circuit breaker has defaults, and an upsert changes them
  when:
    - do: throttle.create
      throttle: {name: $name, queues: [$queue], circuit_breaker: {}}
      ok: {circuit_breaker: {failure_percent: 50, window: 20, open_for: 10, max_open_for: 300}}
  then:
    - do: throttle.upsert
      throttle:
        name: $name
        queues: [$queue]
        circuit_breaker: &settings {failure_percent: 80, window: 5, open_for: 2, max_open_for: 60, error_types: [Down]}
      ok: {circuit_breaker: *settings}
    - do: throttle.upsert
      throttle: {name: $name, queues: [$queue], circuit_breaker: {failure_percent: 101}}
      fails: {code: INVALID_ARGUMENT, field: !has failure_percent}

- rule: a failure opens the circuit, which stays open through upserts until the breaker is removed
  given:
    - {do: throttle.create, throttle: &breaker {name: $name, queues: [$queue], circuit_breaker: {window: 1, open_for: 3600}}}
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as failed}}
    - {event: run, task_id: $failed, run: !as run}
  when:
    - {do: end, run: $run, outcome: retry, delay: 3600, error: {message: no response}}
    - {task: $failed, until: {state: retryable}}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  then:
    - {do: throttle.upsert, throttle: *breaker, ok: {open_circuits: 1}}
    - {do: explain, task_id: $task, ok: {reasons: !with [{code: circuit_open, throttle: $name}]}}
    - {do: throttle.upsert, throttle: {name: $name, max_running: 1}, ok: {open_circuits: 1}}
    - {call: ThrottleService.UpdateThrottle, with: {name: $name, no_circuit_breaker: true}}
    - {event: run, task_id: $task}
