backup:
  enabled: true
  every: 1h
  offsite: {enabled: true, remote: "offsite:penstock", secretName: rclone, maxAge: 3h}
