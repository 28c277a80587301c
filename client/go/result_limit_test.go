package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"penstock.internal/penstock"
)

func TestMiddlewareSeesAnOversizedResultAsARejection(t *testing.T) {
	const limit = 1 << 20
	single, batch := penstock.Define[int, []byte]("q", "single"), penstock.Define[int, []byte]("q", "batch")
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		client, worker := backend.Client(), penstock.NewWorker(penstock.WorkerOptions{Logger: (&logBook{}).logger()})
		seen := make(chan error, 1)
		worker.Use(func(next penstock.Handler) penstock.Handler {
			return func(ctx context.Context, task *penstock.Task) (penstock.Payload, error) {
				result, err := next(ctx, task)
				seen <- err
				if len(result.Bytes) == limit+2 {
					return penstock.Payload{Bytes: []byte("reference")}, nil
				}
				return result, err
			}
		})
		single.Handle(worker, func(_ context.Context, _ *penstock.Task, size int) ([]byte, error) { return make([]byte, size), nil })
		batch.HandleBatch(worker, func(_ context.Context, tasks []*penstock.BatchTask[int, []byte]) error {
			tasks[0].Result = make([]byte, tasks[0].Input)
			return nil
		}, penstock.BatchOptions{MaxSize: 1})
		backend.Work(worker)
		for _, job := range []penstock.Definition[int, []byte]{single, batch} {
			for size, want := range map[int]string{limit: "completed false", limit + 1: "dead true", limit + 2: "completed true"} {
				task := must(client.Wait(t.Context(), must(job.Enqueue(t.Context(), client, size))(t)))(t)
				if got := fmt.Sprintf("%v %v", task.State, errors.Is(<-seen, penstock.ErrResultTooLarge)); got != want {
					t.Errorf("%d bytes: got %q, want %q", size, got, want)
				}
				if size == limit+1 && task.LastError().Type != "result too large" {
					t.Errorf("got %+v", task.LastError())
				}
			}
		}
	})
}
