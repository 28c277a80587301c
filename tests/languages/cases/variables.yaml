# The PENSTOCK_* connection variables and TLS (docs/guides/connections.md). `old` and `new` are certificate authorities.

- rule: the endpoint and the token come from the environment, unless the code gives them; empty means unset
  access: &access
    rules: [{who: [ann], queues: [$queue], rights: [enqueue, work]}]
    tokens: {ann: {who: ann}}
  given:
    - network: {default: accept}
    - driver:
        PENSTOCK_ENDPOINT: $default_address
        PENSTOCK_TOKEN: $ann
        PENSTOCK_TOKEN_FILE: ''
        PENSTOCK_TLS: ''
        PENSTOCK_TLS_CA: ''
        PENSTOCK_TLS_CERT: ''
        PENSTOCK_TLS_KEY: ''
        PENSTOCK_TLS_SERVER_NAME: ''
  when:
    - {do: open, endpoint: null}
    - {do: work, endpoint: null}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, task_id: $task}
  then:
    - network: {default: refuse}
    - {do: open, client: explicit, token: $unknown_token}
    - {do: enqueue, client: explicit, task: {}, fails: UNAUTHENTICATED}

- rule: PENSTOCK_TOKEN_FILE names the token, and PENSTOCK_TLS=$each overrides the other TLS variables
  each: ['0', 'false']
  slow: {except: ['0']}
  access: *access
  given:
    - token_file: $ann
    - driver: {PENSTOCK_TOKEN_FILE: $token_file, PENSTOCK_TLS: $each, PENSTOCK_TLS_CA: $token_file.missing, PENSTOCK_TLS_CERT: $token_file.missing}
  then: &task_runs
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, task_id: $task}

- rule: a renewed client certificate and a renewed CA are read at the next reconnect
  broker: &patient {sessions.grace: 60s, sessions.lease-default: 5m}
  given: &mutual_tls
    - tls_files: {trusted: old, issuer: old}
    - proxy: {c w: {issuer: old, trusted: old, name: broker.test}}
    - driver: {PENSTOCK_TLS_CA: $ca_file, PENSTOCK_TLS_CERT: $cert_file, PENSTOCK_TLS_KEY: $key_file, PENSTOCK_TLS_SERVER_NAME: broker.test}
    - {do: work}
    - {do: enqueue, task: {}, ok: {task_id: !as task}}
    - {event: run, run: !as run}
    - {do: wait, task_id: $task, timeout: 120, later: wait}
  when:
    - tls_files: {trusted: old, issuer: new}
    - proxy: {c w: {issuer: old, trusted: new, name: broker.test}}
    - {do: enqueue, task: {}, ok: {task_id: !as second}}
    - {event: run, task_id: $second}
    - tls_files: {trusted: new, issuer: new}
    - proxy: {c w: {issuer: new, trusted: new, name: broker.test}}
  then: &reconnected
    - {do: end, run: $run, outcome: done, result: bye}
    - {answer: wait, ok: {state: completed, attempt: 1, result: bye}}
    - {do: enqueue, task: {type: other}}

- rule: certificates that are renewed only after handshakes have failed are read, if the server's CA is $each
  each: [old, new]
  slow: true
  broker: *patient
  given: *mutual_tls
  when:
    - proxy: {c w: {issuer: $each, trusted: new, name: broker.test}}
    - {do: enqueue, task: {type: other}, timeout: 2, fails: {}}
    - tls_files: {trusted: $each, issuer: new}
  then: *reconnected

- rule: PENSTOCK_TLS_CA alone turns TLS on, and a server with another CA, another name or no TLS is rejected
  given:
    - tls_files: {trusted: old, issuer: old}
    - proxy: {c w: {issuer: old}, untrusted: {issuer: new}, misnamed: {issuer: old, name: other.test}}
    - driver: {PENSTOCK_TLS_CA: $ca_file}
  when:
    - {do: open, client: untrusted, fail_fast: true}
    - {do: open, client: misnamed, fail_fast: true}
    - {do: open, client: plaintext, fail_fast: true}
    - {do: enqueue, client: untrusted, task: {}, fails: UNAVAILABLE}
    - {do: enqueue, client: misnamed, task: {}, fails: UNAVAILABLE}
    - {do: enqueue, client: plaintext, task: {}, fails: UNAVAILABLE}
  then: *task_runs

- rule: PENSTOCK_TLS=$each verifies the server with the system's roots
  each: ['1', 'true']
  slow: true
  given:
    - tls_files: {trusted: old, issuer: old}
    - proxy: {c w: {issuer: old}, untrusted: {issuer: new}}
    # Each runtime has its own way to change the roots.
    - driver: {PENSTOCK_TLS: $each, SSL_CERT_FILE: $ca_file, NODE_EXTRA_CA_CERTS: $ca_file, GRPC_DEFAULT_SSL_ROOTS_FILE_PATH: $ca_file}
  when:
    - {do: open, client: untrusted, fail_fast: true}
    - {do: enqueue, client: untrusted, task: {}, fails: UNAVAILABLE}
  then: *task_runs

- rule: an invalid PENSTOCK_TLS is an error
  slow: true
  given:
    - driver: {PENSTOCK_TLS: maybe}
  then:
    - {do: open, fails: {message: !has PENSTOCK_TLS}}
    - {do: work, fails: {message: !has PENSTOCK_TLS}}

- rule: a client certificate without its key is an error
  slow: true
  given:
    - tls_files: {trusted: old, issuer: old}
    - driver: {PENSTOCK_TLS_CA: $ca_file, PENSTOCK_TLS_CERT: $cert_file}
  then:
    - {do: open, fails: {message: !has PENSTOCK_TLS_KEY}}
    - {do: work, fails: {message: !has PENSTOCK_TLS_KEY}}
