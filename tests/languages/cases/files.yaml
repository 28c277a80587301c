# Input and output files.

- rule: 'files: a handler reads its inputs, and the producer downloads its outputs'
  given:
    - {do: work}
    - do: enqueue
      task:
        files:
          - {name: 'süd "1".csv', data: abc}
          - {name: empty, reader: ''}
          - {name: large.bin, reader: &large {text: '0123456789é', times: 200000}, content_type: application/x-rows}
      ok: {task_id: !as task}
    - event: run
      run: !as run
      spec:
        files: !any-order
          - {name: 'süd "1".csv', size: 3, content_type: !has text/csv, sha256: ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad}
          - {name: empty, size: null}
          - {name: large.bin, size: 2400000, content_type: application/x-rows}
  when:
    - {do: read_file, run: $run, name: 'süd "1".csv', ok: {data: abc}}
    - {do: read_file, run: $run, name: empty, ok: {data: ''}}
    - {do: read_file, run: $run, name: large.bin, ok: {data: *large}}
    - {do: read_file, run: $run, name: other, fails: {message: !has other}}
    - {do: download, task_id: $task, name: large.bin, fails: FAILED_PRECONDITION}
    - {do: download, task_id: $task, name: large.bin, input: true, ok: {data: *large}}
    - {do: attach, run: $run, source: {name: report.html, data: first}}
    - {do: attach, run: $run, source: {name: report.html, reader: *large}, ok: {name: report.html, size: 2400000}}
    - {do: download, task_id: $task, name: report.html, fails: FAILED_PRECONDITION}
    - &done {do: end, run: $run, outcome: done}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, files: [{name: report.html, size: 2400000, content_type: !has text/html}]}}
    - {do: download, task_id: $task, name: report.html, ok: {data: *large}}
    - {do: download, task_id: $task, name: missing, fails: {code: NOT_FOUND, message: !has report.html}}

- rule: 'files: only the attempt that completes publishes its outputs'
  given: &running
    - {do: work}
    - {do: enqueue, task: {files: [{name: in, data: input}]}, ok: {task_id: !as task}}
    - &run {event: run, run: !as run}
  when:
    - {do: attach, run: $run, source: {name: stale, data: a}}
    - {do: end, run: $run, outcome: retry, delay: 0.001, error: {message: again}}
    - *run
    - {do: read_file, run: $run, name: in, ok: {data: input}}
    - {do: attach, run: $run, source: {name: fresh, data: b}}
    - *done
  then:
    - {do: wait, task_id: $task, ok: {files: [{name: fresh}]}}

- rule: 'files: a dead task keeps its inputs for a redrive'
  given: *running
  when:
    - {do: end, run: $run, outcome: reject, error: {message: no}}
    - {task: $task, until: {state: dead}}
    - {do: retry, task_id: $task}
    - *run
  then:
    - {do: read_file, run: $run, name: in, ok: {data: input}}

- rule: 'files: the name $each is refused, and nothing is enqueued'
  each: [../up, a/b, ..]
  slow: {except: [../up]}
  when:
    - {do: enqueue_many, tasks: [{}, {files: [{name: $each, data: x}]}], fails: INVALID_ARGUMENT}
    - {do: enqueue, task: {}}
  then:
    - {do: queue.get, queue: $queue, ok: {stats: {enqueued_total: 1}}}

- rule: 'files: a file above the limit leaves nothing behind'
  broker: {limits.file: 1MiB}
  when:
    - {do: enqueue, task: {files: [{name: small, data: x}, {name: large, reader: *large}]}, fails: {code: INVALID_ARGUMENT, message: !has limits.file}}
  then:
    - {call: AdminService.GetQueue, with: {name: $queue}, until: {queue: {stats: {enqueued_total: null, stored_bytes: null}}}}

- rule: 'files: an upload continues after a lost response'
  given:
    - {do: enqueue, task: {}}
    - network: {c: lose answer 3}
  when:
    - {do: enqueue, task: {files: [{name: large, reader: *large}]}, ok: {task_id: !as task}}
  then:
    - {do: download, task_id: $task, name: large, input: true, ok: {data: *large}}

- rule: 'files: a workflow passes the file of a step to a child, and publishes that of the child'
  given:
    - handlers:
        outcome: steps
        steps:
          - {run: export, attach: {name: rows.csv, data: rows}}
          - {call: render, task: {type: child, files: [{name: source.csv, step: export}]}}
          - {signal: go}
          - {run: publish, attach: {name: final.html, step: render}}
      type: work
    - {do: work, types: [{type: work}, {type: child}]}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, type: child, run: !as run, task_id: !as child}
  when:
    - {do: read_file, run: $run, name: source.csv, ok: {data: rows}}
    - {do: attach, run: $run, source: {name: page.html, data: page}, ok: {file_id: !as page}}
    - {do: end, run: $run, outcome: done, returns_file: page.html}
    - {task: $task, until: {state: blocked, current_step: go}}
    - {do: delete, task_id: $child}
    - {do: signal, task_id: $task, name: go, json: 0}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, files: [{name: final.html, file_id: $page}, {name: rows.csv}]}}
    - {do: download, task_id: $task, name: final.html, ok: {data: page}}

- rule: 'files: a graph passes its inputs to a step, and has the outputs of its last step'
  given:
    - {do: work}
    - do: enqueue
      task:
        files: [{name: in, data: input}]
        workflow:
          name: convert
          steps:
            - {name: first, task: {type: work}, files_from: [$$input]}
            - {name: second, task: {type: work}, files_from: [first]}
      ok: {task_id: !as task}
  when:
    - *run
    - {do: read_file, run: $run, name: in, ok: {data: input}}
    - {do: attach, run: $run, source: {name: middle, data: m}}
    - *done
    - {event: run, run: !as run, spec: {files: [{name: middle}]}}
    - {do: attach, run: $run, source: {name: out, data: output}}
    - *done
  then:
    - {do: wait, task_id: $task, ok: {state: completed, files: [{name: out}]}}
    - {do: download, task_id: $task, name: out, ok: {data: output}}

- rule: 'files: the error for an oversized payload names files'
  then:
    - {do: enqueue, task: {payload: {text: x, times: 1100000}}, fails: {code: INVALID_ARGUMENT, message: !has file}}
