CREATE TABLE IF NOT EXISTS uploads (
  id text PRIMARY KEY,
  content text NOT NULL,
  state text NOT NULL DEFAULT 'pending' CHECK (state IN ('pending', 'done', 'failed')),
  -- NULL until the broker has confirmed the task, which makes this table the outbox.
  task_id text,
  error text,
  review text CHECK (review IN ('approved', 'expired'))
);
CREATE INDEX IF NOT EXISTS pending_uploads ON uploads (id) WHERE state = 'pending';

CREATE TABLE IF NOT EXISTS prices (
  upload_id text REFERENCES uploads,
  line integer,
  sku text NOT NULL,
  cents integer NOT NULL,
  PRIMARY KEY (upload_id, line)
);
