package penstock_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestOnDeadEventSeesAnExpiredTask(t *testing.T) {
	broker, ctx, events := penstocktest.Start(t), t.Context(), make(chan penstock.DeadEvent, 1)
	client, worker := broker.Client(), newWorker(broker)
	must(client.Queues().Create(ctx, "events", penstock.QueueSettings{}))(t)
	must(client.Queues().Create(ctx, "orders", penstock.QueueSettings{Events: &penstock.EventSettings{Queue: "events"}}))(t)
	id := must(Pack.Enqueue(ctx, client, "", penstock.StartWithin(time.Minute)))(t)
	broker.Advance(time.Hour)
	worker.OnDeadEvent("events", func(_ context.Context, event penstock.DeadEvent) error { events <- event; return nil })
	broker.Work(worker)
	if event := <-events; event.TaskID != id || event.DeadReason != "expired" || event.ID == "" {
		t.Errorf("got %+v", event)
	}
}

func TestOnDeadSeesAnExpiredTask(t *testing.T) {
	broker, deaths := penstocktest.Start(t), make(chan string, 1)
	id := must(durableTask.Enqueue(t.Context(), broker.Client(), none{}, penstock.StartWithin(time.Minute)))(t)
	broker.Advance(2 * time.Minute)
	worker := penstock.NewWorker(penstock.WorkerOptions{Hooks: penstock.Hooks{OnDead: func(_ context.Context, task *penstock.Task, err error) {
		task.Log("ignored")
		deaths <- task.ID + " " + err.Error()
	}}})
	durableTask.Handle(worker, func(context.Context, *penstock.Task, none) (any, error) { return nil, nil })
	broker.Work(worker)
	if got := <-deaths; got != id+" expired: the task did not start in time" {
		t.Errorf("got %q", got)
	}
}

func TestOnDeadAndMetricsSeeARejectedCompletion(t *testing.T) {
	broker, deaths := penstocktest.Start(t, penstocktest.Options{Arguments: []string{"--limits.payload", "1KiB"}}), 0
	worker := penstock.NewWorker(penstock.WorkerOptions{Hooks: penstock.Hooks{OnDead: func(context.Context, *penstock.Task, error) { deaths++ }}})
	runDurable(t, broker, worker, "(rejected|attempts_used_up) .*", func(ctx context.Context) (any, error) {
		return nil, penstock.TaskFrom(ctx).EnqueueTask(Pack.With(strings.Repeat("x", 2000)))
	})
	worker.Stop()
	if text := worker.Metrics(); deaths != 1 || !strings.Contains(text, `"completed"} 0`) || !strings.Contains(text, `"failed"} 1`) {
		t.Errorf("got %d calls of OnDead, and\n%s", deaths, text)
	}
}

func TestAShutdownMakesAnInterruptedSingleAttemptDead(t *testing.T) {
	broker, started := penstocktest.Start(t), make(chan none)
	var causes []error
	hooks := penstock.Hooks{OnDead: func(_ context.Context, _ *penstock.Task, err error) { causes = append(causes, err) }}
	worker := penstock.NewWorker(penstock.WorkerOptions{DrainGrace: time.Millisecond, Hooks: hooks})
	durableTask.Handle(worker, func(ctx context.Context, _ *penstock.Task, _ none) (any, error) {
		close(started)
		return <-ctx.Done(), ctx.Err()
	})
	broker.Work(worker)
	id := must(durableTask.Enqueue(t.Context(), broker.Client(), none{}))(t)
	<-started
	worker.Stop()
	if task := must(broker.Client().Get(t.Context(), id))(t); task.State != penstock.Dead {
		t.Errorf("got %+v", task)
	}
	if len(causes) != 1 || !errors.Is(causes[0], penstock.ErrWorkerStops) {
		t.Errorf("OnDead got %v", causes)
	}
}

func TestATimedOutStepBodyHoldsItsKey(t *testing.T) {
	broker, release, ctx := penstocktest.Start(t), make(chan int), t.Context()
	runDurable(t, broker, newOrderWorker(), "completed true", func(ctx context.Context) (any, error) {
		_, err := penstock.Step(ctx, "a", func(context.Context) (int, error) { return <-release, nil }, penstock.RunOptions{Timeout: time.Millisecond})
		return errors.Is(err, penstock.ErrStepTimeout), nil
	}, penstock.Key("k"))
	client := broker.Client()
	held := must(Pack.Enqueue(ctx, client, "a", penstock.Key("k")))(t)
	must(client.Wait(ctx, must(Pack.Enqueue(ctx, client, "b"))(t)))(t)
	if task := must(client.Get(ctx, held))(t); task.State != penstock.Available {
		t.Errorf("got %+v", task)
	}
	close(release)
	must(Pack.Result(ctx, client, held))(t)
}
