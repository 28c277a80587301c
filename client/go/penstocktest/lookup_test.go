package penstocktest_test

import (
	"context"
	"errors"
	"testing"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

var doubleOrder = penstock.Define[int, int]("orders", "double")

func orderWorker() *penstock.Worker {
	worker := penstock.NewWorker(penstock.WorkerOptions{})
	doubleOrder.Handle(worker, func(ctx context.Context, _ *penstock.Task, n int) (int, error) {
		return penstock.Step(ctx, "double", func(context.Context) (int, error) { return 2 * n, nil })
	})
	return worker
}

func TestLookupInAQueue(t *testing.T) {
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
	queue.Work(orderWorker())
	checkTypedLookup(t, queue.Client())
}

func TestLookupInABroker(t *testing.T) {
	broker := penstocktest.Start(t)
	broker.Work(orderWorker())
	checkTypedLookup(t, broker.Client())
}

func checkTypedLookup(t *testing.T, client *penstock.Client) {
	ctx := t.Context()
	for _, n := range []int{1, 2} {
		must(doubleOrder.Enqueue(ctx, client, n, penstock.Unique("k")))
		result := must(doubleOrder.ResultUnique(ctx, client, "k"))
		id := must(client.GetUnique(ctx, "orders", "k")).ID
		value := must(penstock.ValueOf[int](must(client.GetWorkflowWithValues(ctx, id, "double")).Steps[0].Value))
		if result != 2*n || value != 2*n {
			t.Errorf("input %d: got the result %d and the step value %d", n, result, value)
		}
	}
	if _, err := batch.OnQueue("orders").ResultUnique(ctx, client, "k"); !errors.Is(err, penstock.ErrInvalid) {
		t.Errorf("another type: got %v", err)
	}
	if _, err := client.GetUnique(ctx, "other", "k"); !errors.Is(err, penstock.ErrNotFound) {
		t.Errorf("another queue: got %v", err)
	}
}

func TestAnIncompleteValueIsNotDecoded(t *testing.T) {
	for extent, want := range map[string]error{"preview": penstock.ErrState, "truncated": penstock.ErrState, "withheld": penstock.ErrDenied} {
		if _, err := penstock.ValueOf[[]byte](&penstock.ValueView{Extent: extent}); !errors.Is(err, want) {
			t.Errorf("%s: got %v", extent, err)
		}
	}
}
