# Output streams of plain handlers, and their readers.

- rule: 'output: a reader gets each item live, and then the outcome'
  given: &running
    - {do: work}
    - &enqueue {do: enqueue, task: {}, ok: {task_id: !as task}}
    - &run {event: run, run: !as run}
    - &follow {do: stream, task_id: $task, as: reader}
  when:
    - &emit_a {do: emit, run: $run, json: a}
    - &got_a {event: output, of: $reader, kind: item, position: 1, value: a, step: null}
    - {do: emit, run: $run, json: &object {n: [1, 2.5, true]}}
    - {do: emit, run: $run, json: &text "ü🙂\n\nevent: end\r\"\\"}
    - {do: emit, run: $run, json: null}
    - {do: emit, run: $run, json: ''}
    - &done {do: end, run: $run, outcome: done, result: bye}
  then:
    - {event: output, of: $reader, until: {kind: end}, task: {state: completed, result: bye}}
    - {output: $task, entries: [a, *object, *text, null, ''], end: {state: completed, result: bye}}
    - {output: $task, after: 2, entries: [*text, null, '']}
    - {output: $task, after: 5, entries: []}
    - {do: stream, task_id: $task, after: 6, as: beyond}
    - {event: output, of: $beyond, error: {code: OUT_OF_RANGE}}

- rule: 'output: a reader ends with a missing task, its timeout or a cancellation'
  given:
    - *enqueue
  then:
    - {do: stream, task_id: '0000000000001'}
    - {event: output, error: {code: NOT_FOUND}}
    - {do: stream, task_id: $task, timeout: 0.1}
    - {event: output, error: {code: DEADLINE_EXCEEDED}}
    - *follow
    - {do: unwatch, of: $reader}
    - {do: cancel, task_id: $task}
    - {output: $task, entries: [], end: {state: cancelled}}
    - none: {event: output}

- rule: 'output: a value that is not JSON fails only its own call'
  given: *running
  when:
    - {do: emit, run: $run, invalid: nan, fails: {}}
    - {do: emit, run: $run, invalid: bytes, fails: {}}
    - *emit_a
    - *done
  then:
    - {output: $task, entries: [a], end: {state: completed}}

- rule: 'output: the run after a $each discards the earlier items'
  each: [retry, snooze]
  slow: {except: [retry]}
  given: *running
  when:
    - *emit_a
    - {do: end, run: $run, outcome: $each, delay: 0.001, error: {message: again}}
    - *run
    - *got_a
    - {event: output, of: $reader, kind: restart, position: 2, attempt: !over 0, discards: [1]}
    - &emit_b {do: emit, run: $run, json: b}
    - *done
  then:
    - {output: $task, entries: [a, RESTART, b], values: [b]}

- rule: 'output: items that wait through an outage precede the outcome $each'
  each: [done, reject, raise]
  slow: {except: [done]}
  broker: &patient {sessions.grace: 25s}
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
    - *run
  when:
    - network: {w: refuse}
    - {do: emit, run: $run, count: 300}
    - {do: end, run: $run, outcome: $each, error: {message: broken}}
    - network: {w: accept}
  then:
    - {output: $task, entries: !range 300}

- rule: 'output: a redrive discards the items even if it emits nothing'
  slow: true
  given: *running
  when:
    - *emit_a
    - {do: end, run: $run, outcome: reject, error: {message: broken}}
    - {output: $task, values: [a], end: {state: dead, error: {message: !has broken}}}
    - handlers: {outcome: done}
    - {do: retry, task_id: $task}
  then:
    - {output: $task, entries: [a, RESTART], values: [], end: {state: completed}}

- rule: 'output: a cancelled handler still stores its buffered items'
  slow: true
  given: *running
  when:
    - network: {w: hold requests}
    - {do: emit, run: $run, count: 50}
    - {do: cancel, task_id: $task}
    - {event: cancelled, run: $run}
    - {do: end, run: $run, outcome: raise, error: {message: stopped}, later: ignored}
    - network: {w: flow}
  then:
    - {output: $task, entries: !range 50, end: {state: cancelled}}

- rule: 'output: a write whose response is lost is stored once'
  given: *running
  when:
    - *emit_a
    - *got_a
    - network: {w: lose answer}
    - *emit_b
    - network: {w: lost}
    - &emit_c {do: emit, run: $run, json: c}
    - *done
  then:
    - {output: $task, entries: [a, b, c], end: {state: completed, attempt: 1}}

- rule: 'output: a reader and a writer continue after a lost message and a broker restart'
  broker: *patient
  given: *running
  when:
    - *emit_a
    - *got_a
    - network: {c: lose answer}
    - *emit_b
    - &got_b {event: output, of: $reader, kind: item, position: 2, value: b}
    - broker: stop
    - *emit_c
    - broker: start
    - *done
  then:
    - {event: output, of: $reader, kind: item, position: 3, value: c}
    - {event: output, of: $reader, kind: end, task: {state: completed, attempt: 1}}

- rule: 'output: emit waits while its buffer is full'
  slow: true
  broker: *patient
  given: *running
  when:
    - network: {w: refuse}
    - {do: emit, run: $run, json: $long_text, count: 40, later: emitted}
    - {do: wait, task_id: $task, timeout: 0.3, fails: DEADLINE_EXCEEDED}
    - pending: emitted
    - network: {w: accept}
    - answer: emitted
    - *done
  then:
    - {output: $task, entries: !size 40, end: {state: completed}}

- rule: 'output: a worker that lost its lease stores nothing'
  slow: true
  broker: {sessions.grace: 100ms}
  given: *running
  when:
    - *emit_a
    - *got_a
    - network: {w: refuse}
    - {do: emit, run: $run, json: late}
    - {do: work, worker: other}
    - {event: run, worker: other, run: !as new}
    - network: {w: accept}
    - {event: cancelled, run: $run, reason: lease_lost}
    - {do: emit, run: $new, json: b}
    - {do: end, run: $new, outcome: done}
  then:
    - {output: $task, entries: [a, RESTART, b], values: [b]}

- rule: 'output: a failed write that the handler never saw rejects the task'
  broker: &tiny {limits.output-bytes-per-task: 64KiB}
  given: *running
  when:
    - *emit_a
    - {do: emit, run: $run, json: [$long_text, $long_text]}
    - *done
  then:
    - {output: $task, entries: [a], end: {state: dead, dead_reason: rejected, error: {message: !has output_bytes_per_task}}}

- rule: 'output: later calls raise a failed write, which the handler may then ignore'
  broker: *tiny
  given: *running
  when:
    - {do: emit, run: $run, json: $long_text, count: 40, fails: &full {message: !has output_bytes_per_task}}
    - {do: emit, run: $run, json: a, fails: *full}
    - *done
  then:
    - {output: $task, end: {state: completed}}

- rule: 'output: requests respect the message limit, and an oversized item affects no other task'
  slow: true
  broker: {limits.message: 128KiB, limits.payload: 48KiB, limits.result: 48KiB, limits.checkpoint: 48KiB, sessions.grace: 25s}
  given: *running
  when:
    - {do: enqueue, task: {}}
    - {event: run, run: !as other}
    - network: {w: refuse}
    - {do: emit, run: $other, json: [$long_text, $long_text, $long_text, $long_text], count: 5, later: oversized}
    - {do: emit, run: $run, json: $long_text, count: 20, later: emitted}
    - network: {w: accept}
    - {answer: oversized, fails: {message: !has limits.}}
    - answer: emitted
    - *done
  then:
    - {output: $task, entries: !size 20, end: {state: completed}}

- rule: 'output: a checkpoint keeps exactly the items before it'
  given: *running
  when:
    - {do: checkpoint, run: $run, checkpoint: first}
    - {do: emit, run: $run, json: lost}
    - &retry {do: end, run: $run, outcome: retry, delay: 0.001, error: {message: again}}
    - {event: run, run: !as run, checkpoint: first}
    - *emit_a
    - {do: checkpoint, run: $run, checkpoint: second}
    - {do: emit, run: $run, json: lost}
    - *retry
    - {event: run, run: !as run, checkpoint: second}
    - *emit_b
    - *done
  then:
    - {output: $task, entries: [lost, RESTART, a, lost, RESTART, b], values: [a, b]}

- rule: 'output: each task of a batch has its own stream'
  given:
    - {do: work, types: [{type: work, batch: 2, batch_wait: 10}]}
    - {do: enqueue_many, tasks: [{}, {}]}
    - {event: batch, runs: [{task_id: !as task, run: !as run}, {task_id: !as other_task, run: !as other}]}
  when:
    - *emit_a
    - {do: emit, run: $other, json: b}
    - *done
    - {do: end, run: $other, outcome: done}
  then:
    - {output: $task, entries: [a]}
    - {output: $other_task, entries: [b]}

- rule: 'output: reading and links need the permission read-payloads'
  slow: true
  broker: {web.address: '127.0.0.1:0'}
  access:
    rules: [{who: [ann], queues: [$queue], rights: [enqueue, read, read-payloads]}, {who: [wim], queues: [$queue], rights: [work, read]}]
    tokens: {ann: {who: ann}, wim: {who: wim}}
  given:
    - handlers: {outcome: steps, steps: [{emit: a}]}
    - {do: open, token: $ann}
    - {do: open, client: other, token: $wim}
    - {do: work, token: $wim}
    - *enqueue
  then:
    - {output: $task, entries: [a]}
    - {do: stream_link, task_id: $task, lifetime: 60, ok: {url: !has /streams/}}
    - {do: stream_link, task_id: $task, lifetime: 3000000, fails: INVALID_ARGUMENT}
    - {do: stream_link, client: other, task_id: $task, fails: PERMISSION_DENIED}
    - {do: stream, client: other, task_id: $task}
    - {event: output, error: {code: PERMISSION_DENIED}}

- rule: 'output: a reader and a writer follow a failover'
  slow: true
  cluster: true
  given: *running
  when:
    - *emit_a
    - *got_a
    - cluster: kill the leader
    - *emit_b
    - *done
  then:
    - *got_b
    - {event: output, of: $reader, kind: end, task: {state: completed}}

- rule: 'output: items reach the leader of another partition'
  slow: true
  cluster: true
  partitions: ['mail.*']
  given:
    - handlers: {outcome: steps, steps: [{emit: a}, {run: one, json: 1, emits: [b], costs: {tokens: 1}}]}
    - {do: work, queues: [mail.$queue]}
    - {do: enqueue, client: other, task: {queue: mail.$queue}, ok: {task_id: !as task}}
  then:
    - {output: $task, entries: [a, b], end: {state: completed}}
