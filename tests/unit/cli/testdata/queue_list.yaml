items:
  - name: mail
    settings:
      durability: DURABILITY_SYNC
      retry_policy:
        max_attempts: 20
        multiplier: 2
        backoff: BACKOFF_UNSPECIFIED
        initial_backoff: "1s"
        max_backoff: "3600s"
        jitter: 1
      dead_key_policy: DEAD_KEY_POLICY_UNSPECIFIED
      group_weights: {}
      max_waiting: "0"
      max_waiting_bytes: "0"
      overflow_policy: OVERFLOW_POLICY_UNSPECIFIED
      max_crashes: 0
      dead_letter_queue: ""
      result_retention: "86400s"
      dead_retention: "2592000s"
      run_timeout: "1800s"
    paused: true
    draining: false
    stats:
      scheduled: "10"
      available: "1204"
      running: "0"
      retryable: "0"
      dead: "0"
      enqueued_total: "8000"
      completed_total: "6500"
      failed_total: "90"
      cancelled_total: "3"
      dead_total: "1"
      enqueue_rate: 0.2
      finish_rate: 0
      unhandled_types: []
      waiting_bytes: "0"
      suspects: "0"
      blocked: "0"
      oldest_age: "125s"
    pauses: []
    warnings: []
    ignored_warnings: []
    create_time: "2027-01-03T18:13:20Z"
  - name: reports
    settings:
      durability: DURABILITY_RELAXED
      retry_policy:
        max_attempts: 5
        multiplier: 2
        backoff: BACKOFF_UNSPECIFIED
        initial_backoff: "1s"
        max_backoff: "3600s"
        jitter: 1
      dead_key_policy: DEAD_KEY_POLICY_UNSPECIFIED
      group_weights: {}
      max_waiting: "0"
      max_waiting_bytes: "0"
      overflow_policy: OVERFLOW_POLICY_UNSPECIFIED
      max_crashes: 0
      dead_letter_queue: ""
      result_retention: "604800s"
      dead_retention: "2592000s"
      run_timeout: "300s"
    paused: false
    draining: false
    stats:
      scheduled: "0"
      available: "0"
      running: "12"
      retryable: "3"
      dead: "2"
      enqueued_total: "1000000"
      completed_total: "999980"
      failed_total: "17"
      cancelled_total: "0"
      dead_total: "2"
      enqueue_rate: 120
      finish_rate: 118.4
      unhandled_types: []
      waiting_bytes: "0"
      suspects: "0"
      blocked: "0"
    pauses: []
    warnings: []
    ignored_warnings: []
    create_time: "2027-01-14T04:13:20Z"
next_page_token: ""
