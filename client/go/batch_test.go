package penstock_test

import (
	"context"
	"fmt"
	"testing"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestABatchHasOnlyTheValuesOfItsWorker(t *testing.T) {
	type workerKey struct{}
	broker, job := penstocktest.Start(t), penstock.Define[none, string]("q", "t")
	client, worker := broker.Client(), penstock.NewWorker(penstock.WorkerOptions{Endpoint: broker.Endpoint})
	worker.Use(restoreTenant)
	job.HandleBatch(worker, func(ctx context.Context, tasks []*penstock.BatchTask[none, string]) error {
		for _, task := range tasks {
			task.Result = fmt.Sprintf("%v %v %v %v", ctx.Value(workerKey{}), ctx.Value(tenantKey{}), penstock.TaskFrom(ctx), task.Context.Value(tenantKey{}))
		}
		return nil
	}, penstock.BatchOptions{})
	enqueued := must(client.EnqueueMany(t.Context(), []penstock.NewTask{job.With(none{}, penstock.Group("0")), job.With(none{}, penstock.Group("1"))}))(t)
	must(0, worker.Start(context.WithValue(t.Context(), workerKey{}, "pool")))(t)
	defer worker.Stop()
	for i, task := range enqueued {
		if got := must(job.Result(t.Context(), client, task.ID))(t); got != fmt.Sprint("pool <nil> <nil> ", i) {
			t.Errorf("got %q", got)
		}
	}
}
