package penstock_test

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

// The rows that EnqueueIn writes. tests/features/relay/libraries_test.py has the real drivers and the relay.

// recordingTx keeps its last statement.
type recordingTx struct {
	statement string
	args      []any
	err       error
}

func (r *recordingTx) ExecContext(_ context.Context, statement string, args ...any) (sql.Result, error) {
	r.statement, r.args = statement, args
	return nil, r.err
}

func (r *recordingTx) Commit() error { return nil }

func signUpIn(ctx context.Context, client *penstock.Client, tx *recordingTx, email string) error {
	if _, err := tx.ExecContext(ctx, "INSERT INTO users (email) VALUES ($1)", email); err != nil {
		return err
	}
	if _, err := SendWelcome.EnqueueIn(ctx, client, penstock.SQLTx(tx, penstock.Postgres), Welcome{To: email}); err != nil {
		return err
	}
	return tx.Commit()
}

func TestOutboxRowHasTheTaskAfterMiddleware(t *testing.T) {
	client, recorded := penstocktest.Start(t).Client(), &recordingTx{}
	client.Use(addTenant)
	ctx, tx := context.WithValue(t.Context(), tenantKey{}, "\x00é😀"), penstock.SQLTx(recorded, penstock.MySQL)
	tx.Table = "Shop.order"
	task := penstock.NewTask{Queue: "q", Type: "t", Payload: penstock.Payload{Bytes: []byte{0xff}}}
	uid := must(client.EnqueueIn(ctx, tx, task))(t)
	if !strings.Contains(recorded.statement, " `Shop`.`order` ") || !slices.Equal(recorded.args[:3], []any{uid, "q", "t"}) {
		t.Errorf("got %+v", recorded)
	}
	if !regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`).MatchString(uid) {
		t.Errorf("%s is not a UUID", uid)
	}
	options := strings.ReplaceAll(recorded.args[4].(string), " ", "")
	if options != `{"contentType":"","group":"\u0000\u00e9\ud83d\ude00"}` {
		t.Errorf("got %s", options)
	}
	recorded.err = sql.ErrTxDone
	if _, err := client.EnqueueIn(ctx, tx, task); !errors.Is(err, sql.ErrTxDone) {
		t.Errorf("got %v", err)
	}
}

func TestOutboxStoresAnEmptyPayloadAsBytes(t *testing.T) {
	client, recorded := penstocktest.Start(t).Client(), &recordingTx{}
	must(client.EnqueueIn(t.Context(), penstock.SQLTx(recorded, penstock.SQLite), penstock.NewTask{Queue: "q", Type: "t"}))(t)
	if recorded.args[3].([]byte) == nil || recorded.args[4] != `{"contentType":""}` {
		t.Errorf("got %#v", recorded.args)
	}
}

func TestOutboxRejectsInvalidTasksAndTables(t *testing.T) {
	client, recorded := penstocktest.Start(t).Client(), &recordingTx{}
	tx := penstock.SQLTx(recorded, penstock.SQLite)
	rejects := func(field string, tx penstock.Tx, options ...penstock.TaskOption) {
		_, err := SendWelcome.EnqueueIn(t.Context(), client, tx, Welcome{}, options...)
		var e *penstock.Error
		if !errors.As(err, &e) || e.Field != field || recorded.statement != "" {
			t.Errorf("%s: got %v after %q", field, err, recorded.statement)
		}
	}
	rejects("cache", tx, penstock.Cache(penstock.CachePolicy{TTL: time.Minute}))
	rejects("tags", tx, penstock.Tags(strings.Split("abcdefghijklmnop", "")...))
	rejects("priority", tx, penstock.Priority(10))
	rejects("expire_time", tx, penstock.RunAt(time.Unix(1e9, 0)), penstock.ExpireAt(time.Unix(1e9, 0)))
	rejects("headers", tx, penstock.Header("a", strings.Repeat("b", 1<<20)))
	rejects("retry_policy.max_backoff", tx, penstock.Retry(penstock.RetryPolicy{InitialBackoff: time.Hour, MaxBackoff: time.Minute}))
	rejects("retry_policy.multiplier", tx, penstock.Retry(penstock.RetryPolicy{Multiplier: 2, Backoff: penstock.Fixed}))
	rejects("options", tx, penstock.Group("\xff"))
	flow := penstock.Workflow{Name: "invalid"}
	flow.Add("welcome", SendWelcome.With(Welcome{}, penstock.WorkerLabels(map[string]string{"gpu": ""})))
	_, err := penstock.DefineWorkflow[int, int]("q", &flow).EnqueueIn(t.Context(), client, tx, 1)
	if !errors.Is(err, penstock.ErrInvalid) || !strings.Contains(err.Error(), "worker_labels") {
		t.Errorf("a step: got %v", err)
	}
	rejects("Exec", penstock.Tx{})
	rejects("Dialect", penstock.Tx{Exec: tx.Exec})
	for _, table := range []string{`a"b`, "a`b", "a.b.c", "a\n", strings.Repeat("a", 57)} {
		tx.Table = table
		rejects("Table", tx)
	}
}

func TestOutboxIsReplacedByATestQueue(t *testing.T) {
	queue, recorded := penstocktest.NewQueue(t, penstocktest.QueueOptions{}), &recordingTx{}
	must(0, signUpIn(t.Context(), queue.Client(), recorded, "ada"))(t)
	queue.AssertEnqueued(SendWelcome.With(Welcome{To: "ada"}))
	if strings.Contains(recorded.statement, "penstock_outbox") {
		t.Error("a row was inserted")
	}
}
