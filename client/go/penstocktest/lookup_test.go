package penstocktest_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

var (
	doubleOrder  = penstock.Define[int, int]("orders", "double")
	invoiceOrder = penstock.Define[int, string]("orders", "invoice")
)

func orderWorker() *penstock.Worker {
	worker := penstock.NewWorker(penstock.WorkerOptions{})
	doubleOrder.Handle(worker, func(ctx context.Context, _ *penstock.Task, n int) (int, error) {
		return penstock.Step(ctx, "double", func(context.Context) (int, error) { return 2 * n, nil })
	})
	invoiceOrder.Handle(worker, func(_ context.Context, task *penstock.Task, _ int) (string, error) {
		return task.Group, errors.Join(
			task.EnqueueTask(doubleOrder.With(1, penstock.Unique("inherited"))),
			task.EnqueueTask(doubleOrder.With(1, penstock.Unique("own"), penstock.Group("other"), penstock.Tags("own"))))
	})
	return worker
}

func TestLookupInAQueue(t *testing.T) {
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
	queue.Work(orderWorker())
	checkTypedLookup(t, queue.Client())
	checkTypesAndGroups(t, queue.Client())
}

func TestLookupInABroker(t *testing.T) {
	broker := penstocktest.Start(t)
	broker.Work(orderWorker())
	checkTypedLookup(t, broker.Client())
	checkTypesAndGroups(t, broker.Client())
}

func checkTypedLookup(t *testing.T, client *penstock.Client) {
	ctx := t.Context()
	for _, n := range []int{1, 2} {
		must(doubleOrder.Enqueue(ctx, client, n, penstock.Unique("k"), penstock.KeepInput(true)))
		result := must(doubleOrder.ResultUnique(ctx, client, "k"))
		id := must(client.GetUnique(ctx, "orders", "k")).ID
		value := must(penstock.ValueOf[int](must(client.GetWorkflowWithValues(ctx, id, "double")).Steps[0].Value))
		if result != 2*n || value != 2*n {
			t.Errorf("input %d: got the result %d and the step value %d", n, result, value)
		}
	}
	if _, err := batch.OnQueue("orders").ResultUnique(ctx, client, "k"); !errors.Is(err, penstock.ErrNotFound) {
		t.Errorf("another type: got %v", err)
	}
	if _, err := client.GetUnique(ctx, "other", "k"); !errors.Is(err, penstock.ErrNotFound) {
		t.Errorf("another queue: got %v", err)
	}
}

func checkTypesAndGroups(t *testing.T, client *penstock.Client) {
	ctx := t.Context()
	doubled := must(doubleOrder.Enqueue(ctx, client, 3, penstock.Unique("shared")))
	for _, group := range []string{"", "acme"} {
		must(invoiceOrder.Enqueue(ctx, client, 0, penstock.Unique("shared"), penstock.Group(group), penstock.Tags("t")))
		if got := must(invoiceOrder.ResultUnique(ctx, client, "shared", penstock.InGroup(group))); got != group {
			t.Errorf("got the invoice of %q, want %q", got, group)
		}
	}
	if got := must(doubleOrder.ResultUnique(ctx, client, "shared")); got != 6 {
		t.Errorf("got %d", got)
	}
	if _, err := invoiceOrder.ResultUnique(ctx, client, "shared"); !errors.Is(err, penstock.ErrState) {
		t.Errorf("several groups: got %v", err)
	}
	if _, err := penstock.Define[int, int]("orders", "other").Result(ctx, client, doubled); !errors.Is(err, penstock.ErrState) {
		t.Errorf("the ID of another type: got %v", err)
	}
	inherited := must(client.GetUnique(ctx, "orders", "inherited", penstock.InGroup("acme"))).Spec.Tags
	own := must(client.GetUnique(ctx, "orders", "own", penstock.InGroup("other"))).Spec.Tags
	if !slices.Equal(inherited, []string{"t"}) || !slices.Equal(own, []string{"own"}) {
		t.Errorf("the follow-up tasks have the tags %v and %v", inherited, own)
	}
}

func TestEveryCallByKeyTakesATypeAndAGroup(t *testing.T) {
	client, ctx := penstocktest.Start(t).Client(), t.Context()
	enqueue := func(taskType, group string) string {
		return must(client.Enqueue(ctx, "q", taskType, nil, penstock.Unique("k"), penstock.Group(group)))
	}
	id, others := enqueue("a", "x"), []string{enqueue("a", "y"), enqueue("b", "x")}
	which := []penstock.LookupOption{penstock.OfType("a"), penstock.InGroup("x")}
	found := []string{must(client.ExplainUnique(ctx, "q", "k", which...)).TaskID, must(client.SignalUnique(ctx, "q", "k", "go", nil, which...))}
	must(client.CancelUnique(ctx, "q", "k", "", which...))
	for task, err := range client.WatchUnique(ctx, "q", "k", which...) {
		found = append(found, must(task, err).ID)
	}
	previewed, deleted := must(client.PreviewDeleteUnique(ctx, "q", "k", which...)), must(client.DeleteUnique(ctx, "q", "k", which...))
	if !slices.Equal(found, []string{id, id, id}) || previewed.Deleted != 1 || deleted.Deleted != 1 {
		t.Errorf("found %v, previewed %d and deleted %d", found, previewed.Deleted, deleted.Deleted)
	}
	for _, other := range others {
		if state := must(client.Get(ctx, other)).State; state != penstock.Available {
			t.Errorf("another task is %s", state)
		}
	}
}

func TestAnIncompleteValueIsNotDecoded(t *testing.T) {
	for extent, want := range map[string]error{"preview": penstock.ErrState, "truncated": penstock.ErrState, "withheld": penstock.ErrDenied} {
		if _, err := penstock.ValueOf[[]byte](&penstock.ValueView{Extent: extent}); !errors.Is(err, want) {
			t.Errorf("%s: got %v", extent, err)
		}
	}
}
