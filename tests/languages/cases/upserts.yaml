# Upserts of queues, schedules and throttles are safe in every deploy.

- rule: a queue upsert creates the queue, then changes only the given settings and keeps a pause
  given:
    - {do: queue.upsert, queue: $queue, settings: {max_waiting: 10, run_timeout: 60}, ok: {name: $queue, settings: {max_waiting: 10}}}
    - {do: queue.pause, queue: $queue}
  when:
    - {do: queue.upsert, queue: $queue, settings: {max_waiting: 0, keep_input: true}}
    - {do: queue.upsert, queue: $queue, settings: {}}
  then:
    - {do: queue.get, queue: $queue, ok: {paused: true, settings: {max_waiting: 0, run_timeout: 60, keep_input: true}}}
    - {do: queue.upsert, queue: $queue.bare, settings: {}, ok: {name: $queue.bare}}

- rule: a schedule upsert keeps the settings that it omits, and a pause
  given:
    - do: schedule.upsert
      schedule:
        name: $name
        times: {cron: 30 2 * * *, time_zone: Europe/Berlin, end_time: '2095-01-01T00:00:00Z'}
        task: {payload: one, tags: [a]}
        start_within: 600
        catch_up: all
        overlap: skip
        note: at night
      ok: {name: $name, note: at night}
    - {do: schedule.pause, name: $name}
  when:
    - {do: schedule.upsert, schedule: &hourly {name: $name, times: {interval: 3600}, task: {payload: two}}}
  then:
    - call: ScheduleService.GetSchedule
      with: {name: $name}
      ok:
        schedule:
          times: {interval: 3600, cron: null, time_zone: null, end_time: '2095-01-01T00:00:00Z'}
          task: {payload: two, tags: [a]}
          start_within: 600
          catch_up: all
          overlap: skip
          note: at night
          paused: true
    - do: schedule.upsert
      schedule: {name: $name, times: {interval: 3600}, task: {}, overlap: allow}
      ok: {catch_up: all, overlap: allow}

- rule: a schedule upsert keeps omitted task options and the time zone, but replaces the payload
  given:
    - do: schedule.create
      schedule: &tuned
        name: $name
        times: {cron: 30 2 * * *, time_zone: Europe/Berlin, end_time: '2095-01-01T00:00:00Z'}
        task: {payload: one, priority: 9, group: acme, headers: {tenant: acme, Old-Plan: free}, retry_policy: {max_attempts: 3}}
  when:
    - do: schedule.upsert
      schedule: {name: $name, times: {cron: 0 4 * * *}, task: {headers: {plan: pro}, retry_policy: {initial_backoff: 5}}}
  then:
    - call: ScheduleService.GetSchedule
      with: {name: $name}
      ok:
        schedule:
          times: {cron: 0 4 * * *, time_zone: Europe/Berlin, end_time: '2095-01-01T00:00:00Z'}
          task: {payload: '', priority: 9, headers: {tenant: acme, plan: pro}, retry_policy: {max_attempts: 3, initial_backoff: 5}}

- rule: a schedule update resets the named parts, and an upsert all parts of the task
  given:
    - {do: schedule.create, schedule: *tuned}
  when:
    - {do: schedule.update, name: $name, schedule: {times: {time_zone: Asia/Tokyo}, reset: [times.end_time, task.priority, task.headers.Old-Plan]}}
  then:
    - call: ScheduleService.GetSchedule
      with: {name: $name}
      ok:
        schedule:
          times: {cron: 30 2 * * *, time_zone: Asia/Tokyo, end_time: null}
          task: {payload: one, priority: null, group: acme, headers: {tenant: acme, Old-Plan: null}}
    - {do: schedule.upsert, schedule: {name: $name, times: {cron: '@daily'}, task: {priority: 1}, reset: [task]}}
    - call: ScheduleService.GetSchedule
      with: {name: $name}
      ok: {schedule: {times: {time_zone: Asia/Tokyo}, task: {priority: 1, group: null, headers: null, retry_policy: null}}}
    - {do: schedule.update, name: $name, schedule: {reset: [task.colour]}, fails: INVALID_ARGUMENT}

- rule: a throttle upsert or update keeps the omitted fields of the circuit breaker
  given:
    - {do: throttle.create, throttle: {name: $name, queues: [$queue], circuit_breaker: {window: 5, open_for: 2, error_types: [Down]}}}
  when:
    - {do: throttle.update, name: $name, throttle: {circuit_breaker: {open_for: 3}}}
  then:
    - do: throttle.upsert
      throttle: {name: $name, circuit_breaker: {failure_percent: 80}}
      ok: {circuit_breaker: {failure_percent: 80, window: 5, open_for: 3, error_types: [Down]}}

- rule: a schedule upsert with the same times does not shift the ticks
  given:
    - {do: schedule.upsert, schedule: *hourly, ok: {next_times: !as ticks}}
    - broker: advance 1800
  when:
    - {do: schedule.upsert, schedule: *hourly, ok: {next_times: $ticks}}
    - {do: schedule.upsert, schedule: {name: $name, times: {interval: 3600}, task: {payload: three}}, ok: {next_times: $ticks}}
    - broker: advance 1801
  then:
    - {call: ScheduleService.GetSchedule, with: {name: $name}, until: {schedule: {fired_total: 1}}}

- rule: an upsert of an unchanged schedule that has ended succeeds
  given:
    - {do: schedule.preview, times: {cron: '@hourly'}, count: 2, ok: {tick_times: [!as first, !as end]}}
    - {do: schedule.upsert, schedule: &ending {name: $name, times: {cron: '@hourly', end_time: $end}, task: {}}}
  when:
    - broker: advance 7300
    - {call: ScheduleService.GetSchedule, with: {name: $name}, until: {schedule: {next_times: null}}}
  then:
    - {do: schedule.upsert, schedule: *ending, ok: {name: $name, next_times: null}}

- rule: a throttle upsert changes only the given settings
  given:
    - do: throttle.upsert
      throttle: {name: $name, queues: [$queue], types: [work], groups: [a], per: type, max_running: 5, note: the mail server}
      ok: {name: $name, max_running: 5}
  when:
    - {do: throttle.upsert, throttle: &rate {name: $name, queues: [$queue], rate: {tasks: 1, period: 3600}}}
  then:
    - call: ThrottleService.GetThrottle
      with: {name: $name}
      ok: {throttle: {queues: [$queue], types: [work], groups: [a], per: type, max_running: 5, note: the mail server, rate: {tasks: 1}}}
    - {do: throttle.upsert, throttle: {name: $name, per: all, max_running: 2}}
    - {call: ThrottleService.GetThrottle, with: {name: $name}, ok: {throttle: {queues: [$queue], per: all, max_running: 2, rate: {tasks: 1}}}}

- rule: concurrent upserts of different throttle settings both hold
  given:
    - {do: queue.list}
    - network: {c: hold answers}
    - {do: throttle.upsert, throttle: *rate, later: rate}
    - {do: throttle.upsert, throttle: {name: $name, queues: [$queue], max_running: 3}, later: cap}
  when:
    - network: {c: flow}
    - {answer: rate}
    - {answer: cap}
  then:
    - {call: ThrottleService.GetThrottle, with: {name: $name}, ok: {throttle: {max_running: 3, rate: {tasks: 1}}}}

- rule: an upsert of an unchanged throttle does not refill its bucket
  given:
    - {do: throttle.upsert, throttle: *rate}
    - {do: work}
    - {do: enqueue, task: {}}
    - {event: run}
  when:
    - {do: throttle.upsert, throttle: *rate}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
  then:
    - {do: explain, task_id: $task, ok: {reasons: [{code: throttled}]}}

- rule: concurrent upserts all succeed
  then:
    - {do: queue.upsert, queue: $queue, settings: {max_waiting: 10}, repeat: 16, ok: {settings: {max_waiting: 10}}}
    - {do: schedule.upsert, schedule: *hourly, repeat: 16, ok: {name: $name}}
    - {do: throttle.upsert, throttle: *rate, repeat: 16, ok: {name: $name}}

- rule: upserts succeed although their $each is lost
  each: [request, answer]
  then:
    - network: {c: lose $each}
    - {do: queue.upsert, queue: $queue, settings: {max_waiting: 10}, ok: {settings: {max_waiting: 10}}}
    - network: {c: lose $each}
    - {do: schedule.upsert, schedule: *hourly, ok: {name: $name}}
    - network: {c: lose $each}
    - {do: throttle.upsert, throttle: *rate, ok: {name: $name}}

- rule: an invalid upsert names the field and changes nothing
  given:
    - {do: schedule.upsert, schedule: *hourly}
  when:
    - {do: schedule.upsert, schedule: {name: $name, times: {cron: 61 * * * *}, task: {}}, fails: {code: INVALID_ARGUMENT, field: !has cron}}
    - do: schedule.upsert
      schedule: {name: $name, times: {interval: 60, end_time: '2001-01-01T00:00:00Z'}, task: {}}
      fails: {code: INVALID_ARGUMENT, field: !has time}
  then:
    - {call: ScheduleService.GetSchedule, with: {name: $name}, ok: {schedule: *hourly}}

- rule: an upsert without a burst turns a token bucket into a sliding window
  given:
    - {do: throttle.upsert, throttle: {name: $name, queues: [$queue], rate: {tasks: 20, period: 10, burst: 20}}, ok: {rate: {burst: 20}}}
  then:
    - {do: throttle.upsert, throttle: {name: $name, queues: [$queue], rate: {tasks: 20, period: 10}}, ok: {rate: {tasks: 20, burst: null}}}
