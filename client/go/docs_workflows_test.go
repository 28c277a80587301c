package penstock_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

// The examples of docs/workflows.md.

type Order struct {
	ID    string
	Items []string
}

var (
	Checkout = penstock.Define[Order, string]("orders", "order.checkout")
	Refund   = penstock.Define[string, string]("orders", "order.refund")
	Pack     = penstock.Define[string, int]("orders", "item.pack")
)

func charge(context.Context, Order) (string, error) { return "receipt-1", nil }

func checkout(ctx context.Context, _ *penstock.Task, order Order) (string, error) {
	receipt, err := penstock.Step(ctx, "charge", func(ctx context.Context) (string, error) {
		return charge(ctx, order)
	})
	if err != nil {
		return "", err
	}
	by, err := penstock.WaitForSignal[string](ctx, "approved", penstock.SignalOptions{Timeout: 48 * time.Hour})
	if errors.Is(err, penstock.ErrSignalTimeout) {
		return penstock.Call(ctx, "refund", Refund, receipt)
	} else if err != nil {
		return "", err
	}
	if err := penstock.Sleep(ctx, "cool-off", 24*time.Hour); err != nil {
		return "", err
	}
	return "approved by " + by, nil
}

func packAll(ctx context.Context, order Order) (total int, _ error) {
	weights, err := penstock.Map(ctx, "pack", Pack, slices.Values(order.Items), penstock.MapOptions{MaxFailures: 1})
	if err != nil {
		return 0, err
	}
	for grams, err := range weights {
		if err != nil && !errors.Is(err, penstock.ErrChildFailed) {
			return 0, err
		}
		total += grams
	}
	return total, nil
}

func newOrderWorker() *penstock.Worker {
	worker := penstock.NewWorker(penstock.WorkerOptions{})
	Checkout.Handle(worker, checkout)
	Refund.Handle(worker, func(_ context.Context, _ *penstock.Task, receipt string) (string, error) {
		return "refunded " + receipt, nil
	})
	Pack.Handle(worker, func(_ context.Context, _ *penstock.Task, item string) (int, error) {
		if item == "" {
			return 0, penstock.Reject(errors.New("no stock"))
		}
		return len(item), nil
	})
	return worker
}

func TestUnapprovedOrderIsRefunded(t *testing.T) {
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{})
	queue.Work(newOrderWorker())
	id, err := Checkout.Enqueue(t.Context(), queue.Client(), Order{})
	if err != nil {
		t.Fatal(err)
	}
	queue.RunUntilIdle()
	queue.Advance(48 * time.Hour)
	queue.RunUntilIdle()
	if got, err := Checkout.Result(t.Context(), queue.Client(), id); got != "refunded receipt-1" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestDocsApprovedOrderSleeps(t *testing.T) {
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
	queue.Work(newOrderWorker())
	client, ctx := queue.Client(), t.Context()
	must(Checkout.Enqueue(ctx, client, Order{}, penstock.Unique("7")))(t)
	id := must(client.SignalUnique(ctx, "orders", "7", "approved", "ann"))(t)
	if steps := must(client.GetWorkflow(ctx, id))(t).Steps; len(steps) != 3 || must(client.Get(ctx, id))(t).State != penstock.Blocked {
		t.Errorf("the task is not sleeping: %+v", steps)
	}
	queue.Advance(24 * time.Hour)
	queue.RunUntilIdle()
	if got, err := Checkout.Result(ctx, client, id); got != "approved by ann" {
		t.Errorf("got %q, %v", got, err)
	}
}

func fulfil(ctx context.Context, order Order) (string, error) {
	if err := penstock.Defer(ctx, "refund", Refund.With(order.ID)); err != nil {
		return "", err
	}
	receipt, err := penstock.Step(ctx, "charge", func(ctx context.Context) (string, error) {
		return charge(ctx, order)
	}, penstock.RunOptions{MaxAttempts: 3, Timeout: time.Minute})
	if err != nil {
		return "", err
	}
	_, err = penstock.Call(ctx, "pack", Pack, order.Items[0])
	return receipt, err
}

func TestDocsSagaStepsRefundOnlyAfterAFailure(t *testing.T) {
	for item, want := range map[string]string{"pen": `completed "receipt-1"`, "": "child_failed .*no stock"} {
		queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
		runDurable(t, queue, newOrderWorker(), want, func(ctx context.Context) (any, error) {
			return fulfil(ctx, Order{ID: "order-1", Items: []string{item}})
		})
		if item == "" {
			queue.AssertEnqueued(Refund.With("order-1"))
		} else if got := queue.Enqueued(); len(got) != 2 {
			t.Errorf("got %+v", got)
		}
	}
}

func approver(ctx context.Context) (name string, _ error) {
	winner, err := penstock.Select(ctx, "decision", penstock.Cases{
		"approved": penstock.OnSignal("approved"),
		"late":     penstock.After(48 * time.Hour),
	})
	if err == nil && winner.Case == "approved" {
		err = winner.Decode(&name)
	}
	return name, err
}

func TestDocsSelectStep(t *testing.T) {
	expectScript(t, `completed "ann"`, "", func(ctx context.Context, s *script) (any, error) {
		if err := s.backend.Client().Signal(ctx, penstock.TaskFrom(ctx).ID, "approved", "ann"); err != nil {
			return nil, err
		}
		return approver(ctx)
	})
}

func TestDocsParallelSteps(t *testing.T) {
	expectDurable(t, "completed 5", func(ctx context.Context) (any, error) {
		order := Order{Items: []string{"ab", "", "cde"}}
		var grams int
		err := penstock.Parallel(ctx,
			func(ctx context.Context) (err error) {
				grams, err = packAll(ctx, order)
				return err
			},
			func(ctx context.Context) error {
				_, err := penstock.Call(ctx, "pack-gift", Pack, "sticker")
				return err
			})
		return grams, err
	})
}

func labelParcel(ctx context.Context, order Order) error {
	withLabels, err := penstock.Patched(ctx, "labels")
	if err == nil && withLabels {
		_, err = penstock.Call(ctx, "label", Pack, order.ID)
	}
	return err
}

func TestDocsPatchedSteps(t *testing.T) {
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
	runDurable(t, queue, newOrderWorker(), "completed 1", func(ctx context.Context) (any, error) { return 1, labelParcel(ctx, Order{ID: "7"}) })
	queue.AssertEnqueued(Pack.With("7"))
}

func TestDocsGraph(t *testing.T) {
	type Parcel struct {
		Carrier string `json:"carrier"`
		Weights []int  `json:"weights"`
	}
	Ship := penstock.Define[Parcel, Parcel]("orders", "order.ship")
	broker, worker := penstocktest.Start(t), newOrderWorker()
	client, ctx := broker.Client(), t.Context()
	Ship.Handle(worker, func(_ context.Context, _ *penstock.Task, parcel Parcel) (Parcel, error) { return parcel, nil })

	flow := &penstock.Workflow{Name: "delivery"}
	weights := flow.Add("pack", Pack.Task(), penstock.StepOptions{ForEach: penstock.FromInput})
	paid := flow.WaitForSignal("paid", penstock.SignalOptions{Timeout: 48 * time.Hour})
	flow.Output = flow.Add("ship", Ship.With(Parcel{Carrier: "post"}), penstock.StepOptions{
		Inputs:    map[string]penstock.Source{"weights": weights},
		DependsOn: []string{paid},
	})
	delivery := penstock.DefineWorkflow[[]string, Parcel]("orders", flow)
	id, err := delivery.Enqueue(ctx, client, []string{"book", "pen"})

	must(0, err)(t)
	worker.Periodic(penstock.NewSchedule{Task: delivery.With(nil), Times: penstock.ScheduleTimes{Cron: "@yearly"}})
	broker.Work(worker)
	must(0, client.Signal(ctx, id, "paid", nil))(t)
	if got := must(delivery.Result(ctx, client, id))(t); got.Carrier != "post" || !slices.Equal(got.Weights, []int{4, 3}) {
		t.Errorf("got %+v", got)
	}
	eventually(func() bool {
		_, err := client.Schedules().Get(ctx, "orders/delivery")
		return !errors.Is(err, penstock.ErrNotFound)
	})
	if graph := must(client.Schedules().Get(ctx, "orders/delivery"))(t).Task.Workflow; graph.Steps[2].Inputs["weights"] != "pack" {
		t.Errorf("got %+v", graph)
	}
	if _, err := delivery.Enqueue(ctx, penstocktest.NewQueue(t, penstocktest.QueueOptions{}).Client(), nil); err == nil {
		t.Error("penstocktest.Queue accepted a graph")
	}
	flow.Add("broken", penstock.NewTask{Type: "a", Payload: func() {}})
	_, err = penstock.DefineWorkflow[any, any]("orders", flow).Enqueue(ctx, client, nil)
	if !errors.Is(err, penstock.ErrInvalid) || !strings.Contains(err.Error(), "broken") {
		t.Errorf("got %v", err)
	}
}
