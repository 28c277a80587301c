CREATE TABLE IF NOT EXISTS "penstock_outbox" (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  uid varchar(64) NOT NULL DEFAULT gen_random_uuid()::text,
  queue varchar(256) NOT NULL,
  type varchar(256) NOT NULL,
  payload bytea,
  options text,
  created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
  error text
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000, vacuum_truncate = false);
CREATE TABLE IF NOT EXISTS "penstock_outbox_source" (
  id integer PRIMARY KEY CHECK (id = 1),
  name varchar(256) NOT NULL,
  uid varchar(64) NOT NULL,
  owner varchar(64),
  batches bigint NOT NULL DEFAULT 0,
  progress text
);
