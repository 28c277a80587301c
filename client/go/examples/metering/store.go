package main

import (
	"context"
	"database/sql"
	_ "embed"
	"encoding/json"
	"errors"

	"github.com/lib/pq"
)

//go:embed schema.sql
var schema string

type event struct {
	ID      string `json:"id"` // chosen by the sender, so that it can retry
	Account string `json:"account"`
	Units   int64  `json:"units"`
}

type total struct {
	Events int64       `json:"events"`
	Units  json.Number `json:"units"`
}

type store struct{ db *sql.DB }

var errConflict = errors.New("this id belongs to a different event; use a new id")

// insert stores an event once.
func (s store) insert(ctx context.Context, e event) error {
	var same bool
	err := s.db.QueryRowContext(ctx, `
		INSERT INTO events (id, account, units) VALUES ($1, $2, $3)
		ON CONFLICT (id) DO UPDATE SET units = events.units
		RETURNING account = $2 AND units = $3`, e.ID, e.Account, e.Units).Scan(&same)
	if err == nil && !same {
		return errConflict
	}
	return err
}

// count marks events as counted and adds them to the totals in one statement, which makes it idempotent. It locks rows
// in a fixed order, so concurrent batches do not deadlock.
func (s store) count(ctx context.Context, ids []string) error {
	_, err := s.db.ExecContext(ctx, `
		WITH fresh AS (
			UPDATE events SET counted = true
			WHERE id IN (SELECT id FROM events WHERE id = ANY ($1) AND NOT counted ORDER BY id FOR UPDATE)
			RETURNING account, units
		)
		INSERT INTO totals (account, events, units)
		SELECT account, count(*), sum(units) FROM fresh GROUP BY account ORDER BY account
		ON CONFLICT (account) DO UPDATE SET events = totals.events + excluded.events, units = totals.units + excluded.units`,
		pq.Array(ids))
	return err
}

// uncounted returns one page of event ids.
func (s store) uncounted(ctx context.Context, after string, limit int) (ids []string, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT ARRAY (SELECT id FROM events WHERE NOT counted AND id > $1 ORDER BY id LIMIT $2)`,
		after, limit).Scan(pq.Array(&ids))
	return ids, err
}

func (s store) total(ctx context.Context, account string) (total, error) {
	sum := total{Units: "0"}
	err := s.db.QueryRowContext(ctx, `SELECT events, units FROM totals WHERE account = $1`, account).Scan(&sum.Events, &sum.Units)
	if errors.Is(err, sql.ErrNoRows) {
		return sum, nil
	}
	return sum, err
}
