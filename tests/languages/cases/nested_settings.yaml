# An update of a queue changes only what it names, also within nested settings.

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

- rule: $each keeps the unnamed fields of the event settings
  each: [queue.upsert, queue.update]
  given:
    - {do: queue.upsert, queue: $queue.events, settings: {}}
    - {do: queue.upsert, queue: $queue, settings: {events: {queue: $queue.events, states: [dead]}}}
  then:
    - {do: $each, queue: $queue, settings: {events: {include_result: true}}}
    - {do: $each, queue: $queue, settings: {events: {queue: $queue.events}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {settings: {events: {states: [dead], include_result: true}}}}}
    - {do: $each, queue: $queue, settings: {events: {}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {settings: {events: null}}}}

- rule: an update keeps the weights of other groups
  given:
    - {do: queue.upsert, queue: $queue, settings: {group_weights: {a: 2, b: 3}}}
  then:
    - {do: queue.update, queue: $queue, settings: {group_weights: {b: 4, c: 5}}, ok: {settings: {group_weights: {a: 2, b: 4, c: 5}}}}
    - {do: queue.update, queue: $queue, settings: {group_weights: {}}, ok: {settings: {group_weights: null}}}

- rule: concurrent upserts of different retry fields both hold
  given:
    - {do: queue.list}
    - network: {c: hold answers}
    - {do: queue.upsert, queue: $queue, settings: {retry_policy: {max_attempts: 3}}, later: attempts}
    - {do: queue.upsert, queue: $queue, settings: {retry_policy: {initial_backoff: 5}}, later: backoff}
  when:
    - network: {c: flow}
    - {answer: attempts}
    - {answer: backoff}
  then:
    - {do: queue.get, queue: $queue, ok: {settings: {retry_policy: {max_attempts: 3, initial_backoff: 5}}}}
