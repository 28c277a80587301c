package penstocktest

import (
	"testing"
	"time"

	"google.golang.org/grpc/status"

	"penstock.internal/penstock"
)

// QueueOptions configure a Queue.
type QueueOptions struct {
	// Inline runs due tasks before each enqueue or signal returns. Default: tasks wait for RunUntilIdle.
	Inline bool
}

// A Queue replaces the broker in unit tests. It records enqueues and runs real handlers with real encoding, middleware,
// hooks, follow-up tasks, durable steps and retries. Retries skip their backoff. Features that it does not model return an
// error or fail the test.
type Queue struct {
	recorder
	store  *store
	client *penstock.Client
}

// NewQueue creates an empty Queue, which holds tasks for any number of queue names.
func NewQueue(tb testing.TB, options QueueOptions) *Queue {
	store := newStore(options.Inline)
	return &Queue{recorder{tb, store.specs}, store, library.NewClient(store)}
}

// Client returns a client that can enqueue and signal tasks, and read their state, steps, result, log and output.
func (q *Queue) Client() *penstock.Client { return q.client }

// Work adds the handlers of a worker, which does not connect. Its OnStart hook runs now, and OnStop when the test ends.
func (q *Queue) Work(worker *penstock.Worker) {
	q.tb.Helper()
	runner, err := library.NewRunner(q.tb.Context(), worker, q.store)
	if err != nil {
		q.tb.Fatal(err)
	}
	q.tb.Cleanup(runner.Stop)
	q.store.mu.Lock()
	defer q.store.mu.Unlock()
	q.store.runners = append(q.store.runners, runner)
}

// RunUntilIdle runs tasks on the caller's goroutine until none is due. A due task without a handler fails the test.
func (q *Queue) RunUntilIdle() {
	q.tb.Helper()
	if err := q.store.runUntilIdle(); err != nil {
		q.tb.Fatal(status.Convert(err).Message())
	}
}

// Advance moves the Queue's clock, so that delayed, snoozed and sleeping tasks become due.
func (q *Queue) Advance(by time.Duration) {
	q.store.mu.Lock()
	defer q.store.mu.Unlock()
	q.store.advanced += by
}
