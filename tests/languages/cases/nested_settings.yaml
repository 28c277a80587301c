# The broker replaces a nested setting of a queue as a whole, so the libraries fill in the fields that a change does not name.

- rule: $each keeps the unnamed fields of the retry policy
  each: [queue.upsert, queue.update]
  given:
    - {do: queue.upsert, queue: $queue, settings: {retry_policy: {max_attempts: 3, multiplier: 4, max_backoff: 60, jitter: 0}}}
  then:
    - {do: $each, queue: $queue, settings: {retry_policy: {initial_backoff: 5}},
       ok: {settings: {retry_policy: {max_attempts: 3, initial_backoff: 5, multiplier: 4, max_backoff: 60, jitter: 0}}}}
    - {do: $each, queue: $queue, settings: {retry_policy: {backoff: fixed}}, ok: {settings: {retry_policy: {max_attempts: 3, backoff: fixed}}}}
    - {do: $each, queue: $queue, settings: {retry_policy: {initial_backoff: 90}}, ok: {settings: {retry_policy: {backoff: fixed, max_backoff: 90}}}}
    - {do: $each, queue: $queue, settings: {retry_policy: {multiplier: 3}}, ok: {settings: {retry_policy: {backoff: exponential, multiplier: 3}}}}
    - {do: $each, queue: $queue, settings: {retry_policy: {}}, ok: {settings: {retry_policy: {max_attempts: 20}}}}

- rule: a queue upsert keeps the unnamed fields of the event settings, and an update replaces them
  given:
    - {do: queue.upsert, queue: $queue.events, settings: {}}
    - {do: queue.upsert, queue: $queue, settings: {}}
    - {do: queue.upsert, queue: $queue, settings: {events: {queue: $queue.events, states: [dead]}}}
  then:
    - {do: queue.upsert, queue: $queue, settings: {events: {include_result: true}}}
    - {do: queue.upsert, queue: $queue, settings: {events: {queue: $queue.events}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {settings: {events: {states: [dead], include_result: true}}}}}
    - {do: queue.update, queue: $queue, settings: {events: {queue: $queue.events}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {settings: {events: {states: !size 3, include_result: false}}}}}
    - {do: queue.upsert, queue: $queue, settings: {events: {}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {settings: {events: null}}}}
