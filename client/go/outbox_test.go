package penstock_test

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"slices"
	"strconv"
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
	if !regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`).MatchString(uid) {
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

func TestOutboxInsertsManyRowsWithinTheLimitsOfDrivers(t *testing.T) {
	client := penstocktest.Start(t).Client()
	for _, test := range []struct {
		dialect    penstock.Dialect
		inputs     []string
		statements int
		lastValue  string
	}{
		{penstock.Postgres, numerals(2002), 3, "$5), ($6, $7, $8, $9, $10)"},
		{penstock.SQLite, numerals(200), 2, "VALUES (?, ?, ?, ?, ?)"},
		{penstock.MySQL, slices.Repeat([]string{strings.Repeat("x", 400_000)}, 4), 2, "VALUES (?, ?, ?, ?, ?), (?, ?, ?, ?, ?)"},
		{penstock.MySQL, nil, 0, ""},
	} {
		statements, last, inserted := 0, "", []string(nil)
		tx := penstock.Tx{Dialect: test.dialect, Exec: func(_ context.Context, statement string, args ...any) error {
			statements, last = statements+1, statement
			for row := range slices.Chunk(args, 5) {
				if string(row[3].([]byte)) != strconv.Quote(test.inputs[len(inserted)]) {
					t.Errorf("row %d is out of order", len(inserted))
				}
				inserted = append(inserted, row[0].(string))
			}
			return nil
		}}
		uids := must(SendDigest.EnqueueAllIn(t.Context(), client, tx, slices.Values(test.inputs)))(t)
		if !slices.Equal(uids, inserted) || len(uids) != len(test.inputs) || statements != test.statements || !strings.HasSuffix(last, test.lastValue) {
			t.Errorf("got %d uids after %d statements, the last being %.200s", len(uids), statements, last)
		}
	}
	recorded, tasks := &recordingTx{}, append(slices.Repeat([]penstock.NewTask{SendDigest.With("")}, 300), SendDigest.With("", penstock.Priority(10)))
	_, err := client.EnqueueAllIn(t.Context(), penstock.SQLTx(recorded, penstock.SQLite), slices.Values(tasks))
	if err == nil || !strings.Contains(err.Error(), "tasks[300].priority") || recorded.statement != "" {
		t.Errorf("got %v after %.100q", err, recorded.statement)
	}
}

func TestOutboxUIDsAreTaskIDsInATestQueue(t *testing.T) {
	queue, ctx, tx := penstocktest.NewQueue(t, penstocktest.QueueOptions{}), t.Context(), penstock.SQLTx(&recordingTx{}, penstock.SQLite)
	client, worker := queue.Client(), penstock.NewWorker(penstock.WorkerOptions{})
	SendWelcome.Handle(worker, sendWelcome)
	queue.Work(worker)
	uid := must(SendWelcome.EnqueueIn(ctx, client, tx, Welcome{To: "ada"}))(t)
	others := must(SendWelcome.EnqueueAllIn(ctx, client, tx, slices.Values([]Welcome{{To: "bob"}, {To: "eve"}})))(t)
	must(client.Cancel(ctx, others[0], ""))(t)
	if _, err := SendWelcome.WaitAll(ctx, client, others); !errors.Is(err, penstock.ErrState) {
		t.Errorf("before the tasks have run: got %v", err)
	}
	queue.RunUntilIdle()
	must(client.Get(ctx, strings.ToUpper(strings.ReplaceAll(uid, "-", ""))))(t)
	got, outcomes := must(SendWelcome.Result(ctx, client, uid))(t), must(SendWelcome.WaitAll(ctx, client, others))(t)
	if got != "sent to ada" || !errors.Is(outcomes[0].Err, penstock.ErrCancelled) || outcomes[1].Value != "sent to eve" {
		t.Errorf("got %q and %+v", got, outcomes)
	}
}

func TestOutboxUIDCanBeAwaitedBeforeTheRelayRuns(t *testing.T) {
	broker, ctx, recorded := penstocktest.Start(t), t.Context(), &recordingTx{}
	client, worker := broker.Client(), penstock.NewWorker(penstock.WorkerOptions{})
	SendWelcome.Handle(worker, sendWelcome)
	broker.Work(worker)
	uid := must(SendWelcome.EnqueueIn(ctx, client, penstock.SQLTx(recorded, penstock.SQLite), Welcome{To: "ada"}))(t)
	early, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	if _, err := SendWelcome.Result(early, client, uid); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "penstock-relay") {
		t.Errorf("before the relay: got %v", err)
	}
	row := map[string]any{"queue": recorded.args[1], "type": recorded.args[2], "payload": recorded.args[3]}
	must(client.Call(ctx, "SourceService.AdvanceCursor", map[string]any{"queue": "mail", "name": "outbox", "tasks": []any{row}, "uids": []string{uid}}))(t)
	if got, err := SendWelcome.Result(ctx, client, uid); got != "sent to ada" {
		t.Errorf("got %q, %v", got, err)
	}
}
