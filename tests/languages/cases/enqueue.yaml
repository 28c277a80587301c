# Enqueues: what the broker stores, whatever becomes of the connection.

- rule: an enqueued task is stored as it was asked for
  when:
    - {do: enqueue, task: {payload: hello}, ok: {task_id: !as task, duplicate: false}}
  then:
    - {task: $task, is: {state: available, spec: {queue: $queue, type: work, payload: hello}}}

- rule: an enqueue whose answer is lost is stored once
  given:
    - network: {c: lose answer}
  when:
    - {do: enqueue, task: {payload: hello}, ok: {task_id: !as task, duplicate: false}}
  then:
    - {task: $task, is: {state: available, spec: {payload: hello}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 1}}}}

- rule: an enqueue that is lost on its way is repeated
  given:
    - network: {c: lose request}
  when:
    - {do: enqueue, task: {payload: hello}, ok: {task_id: !as task}}
  then:
    - {task: $task, is: {state: available}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 1}}}}

- rule: a batch whose answer is lost is stored once
  given:
    - network: {c: lose answer}
  when:
    - do: enqueue_many
      tasks: [{payload: one}, {payload: two}, {payload: three}]
      ok: [{task_id: !as one}, {task_id: !as two}, {task_id: !as three}]
  then:
    - {task: $one, is: {spec: {payload: one}}}
    - {task: $two, is: {spec: {payload: two}}}
    - {task: $three, is: {spec: {payload: three}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 3}}}}

- rule: many enqueues whose connection breaks in their middle are stored once each
  given:
    - {do: enqueue, task: {type: first}}
    - network: {c: lose answer 3}
  when:
    - {do: enqueue, task: {payload: {text: x, times: 3000}}, repeat: 1000, ok: {duplicate: false}}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 1001}}}}

- rule: an enqueue waits for a broker that is not there yet
  given:
    - broker: stop
  when:
    - {do: enqueue, task: {payload: early}, later: enqueue}
    - broker: start
  then:
    - {answer: enqueue, ok: {task_id: !as task}}
    - {task: $task, is: {spec: {payload: early}}}

- rule: an enqueue that is under way survives a restart of the broker
  broker: {shutdown-grace: 0s}  # else it waits for those who do not take their answers
  given:
    - {do: enqueue, task: {type: first}}
    - network: {c: hold answers}
  when:
    - {do: enqueue, task: {payload: hello}, later: enqueue}
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {enqueued_total: 2}}}}
    - broker: stop
    - network: {c: flow}
    - broker: start
  then:
    - {answer: enqueue, ok: {task_id: !as task}}
    - {task: $task, is: {spec: {payload: hello}}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {available: 2}}}}

- rule: a client that fails fast does so without a broker
  given:
    - network: {c: refuse}
  when:
    - {do: open, client: c, fail_fast: true}
  then:
    - {do: enqueue, task: {}, fails: UNAVAILABLE}
    - {do: get, task_id: '0000000000001', fails: UNAVAILABLE}

- rule: a call ends at its deadline when no broker answers
  given:
    - network: {c: refuse}
  when:
    - {do: enqueue, task: {}, timeout: 0.3, fails: DEADLINE_EXCEEDED}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, fails: NOT_FOUND}

- rule: a client that is closed fails what is under way
  given:
    - network: {c: refuse}
    - {do: open, client: c}
  when:
    - {do: enqueue, task: {}, later: enqueue}
    - {do: close, client: c}
  then:
    - {answer: enqueue, fails: CANCELLED}

- rule: an answer that is lost again and again still makes one task
  given:
    - {do: open, client: c}
  when:
    - network: {c: lose answer}
    - {do: enqueue, task: {payload: hello}, later: enqueue}
    - network: {c: lost}
    - network: {c: lose answer}
    - network: {c: lost}
    - network: {c: lose answer}
    - network: {c: lost}
  then:
    - {answer: enqueue, ok: {duplicate: false}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 1}}}}

- rule: a client that was idle while the broker restarted goes on
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - broker: stop
    - broker: start
  when:
    - {do: enqueue, task: {}}
  then:
    - {do: get, task_id: $task, ok: {state: available}}

- rule: an enqueue whose answer does not come by its deadline fails, and says that the outcome is unknown
  given:
    - {do: enqueue, task: {}}
    - network: {c: hold answers}
  when:
    - {do: enqueue, task: {}, timeout: 0.3, fails: {code: DEADLINE_EXCEEDED, message: !has unknown}}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {enqueued_total: 2}}}}

- rule: more large payloads than a message holds go in several
  when:
    - {do: enqueue, task: {payload: {text: x, times: 1048576}}, repeat: 10, ok: {duplicate: false}}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 10}}}}

- rule: a batch that is larger than a message is refused as a whole
  when:
    - do: enqueue_many
      tasks: &large [{payload: {text: x, times: 1048576}}, {payload: {text: x, times: 1048576}}, {payload: {text: x, times: 1048576}},
                     {payload: {text: x, times: 1048576}}, {payload: {text: x, times: 1048576}}]
      fails: INVALID_ARGUMENT
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, fails: NOT_FOUND}
    - {do: enqueue, task: {}}

- rule: an empty batch does nothing and needs no broker
  given:
    - network: {c: refuse}
  then:
    - {do: enqueue_many, tasks: [], ok: []}

- rule: a negative delay means now
  when:
    - {do: enqueue, task: {delay: -5}, ok: {task_id: !as one}}
    - {do: enqueue_many, tasks: [{delay: -0.001, type: other}], ok: [{task_id: !as two}]}
    - {do: work}
    - {event: run, task_id: $one, run: !as run}
    - {do: end, run: $run, outcome: done, enqueue: [{delay: -5, payload: follow-up}]}
  then:
    - {task: $two, is: {state: available}}
    - {event: run, spec: {payload: follow-up}}

- rule: a negative delay of a $each means now
  each: [retry, snooze]
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {initial_backoff: 600, max_backoff: 600, jitter: 0}}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
  when:
    - {do: end, run: $run, outcome: $each, delay: -5}
  then:
    - {event: run, task_id: $task}

- rule: calls that wait keep no others
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  when:
    - {do: wait, task_id: $task, repeat: 700, later: waits}
    - {do: get, task_id: $task, ok: {state: available}}
    - {do: enqueue, task: {}}
    - {do: cancel, task_id: $task}
  then:
    - {answer: waits, ok: {state: cancelled}}

- rule: every call ends at the client's deadline when no answer comes
  given:
    - {do: open, client: c, timeout: 0.5}
    - {do: enqueue, task: {}, timeout: 20, ok: {task_id: !as task}}
    - network: {c: hold answers}
  when:
    - {do: get, task_id: $task, fails: DEADLINE_EXCEEDED}
  then:
    - {do: queue.get, queue: $queue, fails: DEADLINE_EXCEEDED}
    - {do: list, filter: {queue: $queue}, fails: DEADLINE_EXCEEDED}

- rule: every call waits for a broker that is away
  given:
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - broker: stop
  when:
    - {do: get, task_id: $task, later: get}
    - {do: queue.pause, queue: $queue, later: pause}
    - {do: schedule.list, later: list}
    - broker: start
  then:
    - {answer: get, ok: {state: available}}
    - {answer: pause}
    - {answer: list}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {paused: true}}}
