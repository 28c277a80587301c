# What services hand over and handlers return: bytes and JSON, as they are.

- rule: a payload and a result of 1 MiB pass
  given:
    - {do: work}
  when:
    - {do: enqueue, task: {payload: {text: x, times: 1048576}}, ok: {task_id: !as task}}
    - {event: run, run: !as run, spec: {payload: {text: x, times: 1048576}}}
    - {do: end, run: $run, outcome: done, result: {text: y, times: 1048576}}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: {text: y, times: 1048576}}}

- rule: an empty payload and an empty result are empty
  given:
    - {do: work}
  when:
    - {do: enqueue, task: {payload: ''}, ok: {task_id: !as task}}
    - {event: run, run: !as run, spec: {payload: ''}}
    - {do: end, run: $run, outcome: done}
  then:
    - {do: wait, task_id: $task, ok: {state: completed, result: ''}}

- rule: bytes that are no text pass unchanged
  given:
    - {do: work}
  when:
    - {do: enqueue, task: {payload: {hex: 00ff80c3280a0d}}, ok: {task_id: !as task}}
    - {event: run, run: !as run, spec: {payload: {hex: 00ff80c3280a0d}}}
    - {do: end, run: $run, outcome: done, result: {hex: fffe00}}
  then:
    - {do: wait, task_id: $task, ok: {result: {hex: fffe00}}}

- rule: texts of all languages pass unchanged
  given:
    - {do: work}
  when:
    - do: enqueue
      task: {payload: "größer 東京 🚰 e\u0301", headers: {名前: "line\nbreak \u0001"}, tags: [Ωmega], key: schlüssel, group: ñ}
      ok: {task_id: !as task}
    - event: run
      run: !as run
      spec: {payload: "größer 東京 🚰 e\u0301", headers: {名前: "line\nbreak \u0001"}, tags: [Ωmega], key: schlüssel, group: ñ}
    - {do: end, run: $run, outcome: done, result: "終わり\u0000"}
  then:
    - {do: wait, task_id: $task, ok: {result: "終わり\u0000"}}

- rule: JSON is stored as JSON in UTF-8, and says so
  when:
    - do: enqueue
      task:
        json: {text: "größer \"東京\"\n", whole: 9007199254740991, part: 0.1, small: -1.5e-7, none: null, yes: true, list: [1, [], {}]}
      ok: {task_id: !as task}
  then:
    - task: $task
      is:
        spec:
          content_type: application/json
          payload: !json {text: "größer \"東京\"\n", whole: 9007199254740991, part: 0.1, small: -1.5e-7, none: null, yes: true, list: [1, [], {}]}

- rule: a result in JSON comes back as JSON, and says so
  given:
    - {do: work}
    - {do: enqueue, task: {json: [1, 2]}, ok: {task_id: !as task}}
  when:
    - {event: run, run: !as run, spec: {payload: !json [1, 2], content_type: application/json}}
    - {do: end, run: $run, outcome: done, json: {sum: 3, words: ["größer"]}}
  then:
    - do: wait
      task_id: $task
      ok: {result_content_type: application/json, result: !json {sum: 3, words: ["größer"]}}

- rule: a payload that is too large is refused with the field's name
  when:
    - {do: enqueue, task: {payload: {text: x, times: 1048577}}, fails: {code: INVALID_ARGUMENT, field: !has payload}}
  then:
    - {do: enqueue, task: {payload: {text: x, times: 1048576}}}

- rule: one task that is refused does no harm to those enqueued with it
  when:
    - {do: enqueue, task: {payload: one}, repeat: 50, later: good}
    - {do: enqueue, task: {payload: {text: x, times: 1048577}}, later: large}
    - {do: enqueue, task: {payload: two}, repeat: 50, later: more}
  then:
    - {answer: good, ok: {duplicate: false}}
    - {answer: large, fails: INVALID_ARGUMENT}
    - {answer: more, ok: {duplicate: false}}
    - {call: AdminService.GetQueue, with: {name: $queue}, ok: {queue: {stats: {enqueued_total: 100}}}}

- rule: a result that is too large fails the attempt
  given:
    - {do: work}
    - {do: enqueue, task: {retry_policy: {max_attempts: 1}}, ok: {task_id: !as task}}
  when:
    - {event: run, run: !as run}
    - {do: end, run: $run, outcome: done, result: {text: x, times: 1048577}}
  then:
    - {do: wait, task_id: $task, ok: {state: dead, error: {message: !has result}}}
