package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// outbox enqueues through a PostgreSQL table and penstock-relay.
type outbox struct {
	queue
	pool *pgxpool.Pool
	pid  int
}

// server is PostgreSQL, as for River.
func (o *outbox) server() int { return o.pid }

// startOutbox expects penstock-relay beside the broker's executable.
func startOutbox(ctx context.Context, broker, postgres, folder string, connections int) (queue, func(), error) {
	pool, database, err := startPostgres(ctx, postgres, folder, connections)
	if err != nil {
		return nil, nil, err
	}
	stopDatabase := func() { pool.Close(); end(database) }
	direct, stopBroker, err := startPenstock(broker, folder)
	if err != nil {
		stopDatabase()
		return nil, nil, err
	}
	programs, _ := filepath.Split(broker)
	relay, err := startRelay(ctx, programs+"penstock-relay", direct.endpoint, folder, pool)
	if err != nil {
		stopBroker()
		stopDatabase()
		return nil, nil, err
	}
	return &outbox{direct, pool, database.Process.Pid}, func() { end(relay); stopBroker(); stopDatabase() }, nil
}

func startRelay(ctx context.Context, program, endpoint, folder string, pool *pgxpool.Pool) (*exec.Cmd, error) {
	schema, err := exec.Command(program, "schema", "postgres").Output()
	if err != nil {
		return nil, err
	}
	if _, err := pool.Exec(ctx, string(schema)); err != nil {
		return nil, err
	}
	config := filepath.Join(folder, "relay.yaml")
	text := fmt.Appendf(nil, "sources: [{name: bench, postgres: {url: 'postgres://bench@127.0.0.1:%d/postgres'}}]", pool.Config().ConnConfig.Port)
	if err := os.WriteFile(config, text, 0o600); err != nil {
		return nil, err
	}
	relay := exec.Command(program, "--config", config, "--broker", endpoint, "--log.level", "warn")
	relay.Stderr = os.Stderr
	return relay, relay.Start()
}

func outboxRow(at time.Time) ([]any, error) {
	data, err := json.Marshal(payload{at.UnixNano()})
	return []any{"bench", "bench", data, `{"contentType":"application/json"}`}, err
}

func (o *outbox) enqueue(ctx context.Context, at time.Time) error {
	row, err := outboxRow(at)
	if err != nil {
		return err
	}
	// River's Insert also opens a transaction.
	return pgx.BeginFunc(ctx, o.pool, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "INSERT INTO penstock_outbox (queue, type, payload, options) VALUES ($1, $2, $3, $4)", row...)
		return err
	})
}

// enqueueMany uses COPY, as River's InsertManyFast does.
func (o *outbox) enqueueMany(ctx context.Context, count int) error {
	rows := pgx.CopyFromSlice(count, func(int) ([]any, error) { return outboxRow(time.Now()) })
	_, err := o.pool.CopyFrom(ctx, pgx.Identifier{"penstock_outbox"}, []string{"queue", "type", "payload", "options"}, rows)
	return err
}

func measureSingleInserts(ctx context.Context, queue queue, with settings) (figure, error) {
	return measureToCompletion(ctx, queue, with, 30, 1, func() error { return queue.enqueue(ctx, time.Now()) })
}

func measureBulkInserts(ctx context.Context, queue queue, with settings) (figure, error) {
	return measureToCompletion(ctx, queue, with, with.callers, with.batch, func() error { return queue.enqueueMany(ctx, with.batch) })
}

// measureToCompletion times from the first insert until the server has stored the last completion.
func measureToCompletion(ctx context.Context, queue queue, with settings, writers, rows int, insert func() error) (figure, error) {
	// The warm-up batch gives River's table statistics.
	if err := queue.enqueueMany(ctx, with.batch); err != nil {
		return figure{}, err
	}
	var started atomic.Int64
	stop, err := queue.work(func(time.Time) { started.Add(1) })
	if err != nil {
		return figure{}, err
	}
	defer stop()
	if err := awaitCompleted(ctx, queue, &started, with.batch); err != nil {
		return figure{}, err
	}
	calls := max(1, with.tasks/rows/writers)
	failures := make([]error, writers)
	var all sync.WaitGroup
	begin := time.Now()
	for writer := range writers {
		all.Go(func() {
			for call := 0; call < calls && failures[writer] == nil; call++ {
				failures[writer] = insert()
			}
		})
	}
	all.Wait()
	if err := errors.Join(failures...); err != nil {
		return figure{}, err
	}
	count := calls * rows * writers
	err = awaitCompleted(ctx, queue, &started, with.batch+count)
	return figure{count: count, perSecond: float64(count) / time.Since(begin).Seconds()}, err
}

func awaitCompleted(ctx context.Context, queue queue, started *atomic.Int64, want int) error {
	for begin := time.Now(); time.Since(begin) < 10*time.Minute; time.Sleep(10 * time.Millisecond) {
		if started.Load() < int64(want) {
			continue // counting would slow the server down
		}
		if got, err := queue.completed(ctx); err != nil || got >= want {
			return err
		}
	}
	return fmt.Errorf("timed out after starting %d of %d tasks", started.Load(), want)
}
