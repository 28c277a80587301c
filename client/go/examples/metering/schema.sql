CREATE TABLE IF NOT EXISTS events (
    id      text PRIMARY KEY,
    account text NOT NULL,
    units   bigint NOT NULL,
    counted boolean NOT NULL DEFAULT false
);

CREATE INDEX IF NOT EXISTS uncounted_events ON events (id) WHERE NOT counted;

-- numeric cannot overflow, so no event can make its whole batch fail.
CREATE TABLE IF NOT EXISTS totals (
    account text PRIMARY KEY,
    events  bigint NOT NULL,
    units   numeric NOT NULL
);
