# For a loaded test machine: no timeout may decide a test.
broker:
  config:
    disk: {ballast: 0, watermark: 1MiB}
    sessions: {lease_default: 5m, grace: 5m, reclaim_window: 5m}
