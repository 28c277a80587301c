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

func TestAWorkerThatIsStoppedBeforeItRunsTakesNoTask(t *testing.T) {
	broker := penstocktest.Start(t)
	client, worker := broker.Client(), newWorker(broker)
	penstock.Handle(worker, "x", echo)
	id := must(client.Enqueue(t.Context(), "mail", "x", nil))(t)
	worker.Stop()
	worker.Stop()
	must(0, errors.Join(worker.Run(t.Context()), worker.Wait()))(t)
	if state := must(client.Get(t.Context(), id))(t).State; state != penstock.Available || worker.Health().Live {
		t.Errorf("got %s, %+v", state, worker.Health())
	}
}

func TestWaitReturnsTheErrorOfTheLastStart(t *testing.T) {
	broker := penstocktest.Start(t)
	for _, second := range []error{errReplay, nil} {
		failure := errDeclined
		worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: broker.Endpoint, Hooks: penstock.Hooks{OnStart: func(context.Context) error { return failure }}})
		SendWelcome.Handle(worker, sendWelcome)
		if started, ended := worker.Start(t.Context()), worker.Wait(); !errors.Is(started, failure) || !errors.Is(ended, failure) {
			t.Errorf("got %v and %v", started, ended)
		}
		failure = second
		started := worker.Start(t.Context())
		worker.Stop()
		if ended := worker.Wait(); !errors.Is(started, failure) || !errors.Is(ended, failure) {
			t.Errorf("second start: got %v and %v", started, ended)
		}
	}
}

func TestABodyThatReturnsAfterAShutdownIsNotStored(t *testing.T) {
	broker, book, started := penstocktest.Start(t), &logBook{}, make(chan none)
	client, worker := broker.Client(), penstock.NewWorker(penstock.WorkerOptions{DrainGrace: time.Millisecond, Logger: book.logger()})
	durableTask.Handle(worker, func(ctx context.Context, _ *penstock.Task, _ none) (any, error) {
		return penstock.Step(ctx, "archive", func(ctx context.Context) (none, error) {
			close(started)
			return <-ctx.Done(), nil
		})
	})
	broker.Work(worker)
	id := must(durableTask.Enqueue(t.Context(), client, none{}, penstock.MaxAttempts(1)))(t)
	<-started
	worker.Stop()
	task, steps := must(client.Wait(t.Context(), id))(t), must(client.GetWorkflow(t.Context(), id))(t).Steps
	if task.State != penstock.Dead || len(steps) > 0 || !book.has(`retry=false error="a shutdown interrupted`) {
		t.Errorf("got %s, %+v, and the log %s", task.State, steps, book.text.String())
	}
}

func TestAWorkerThatStopsInABackoffSaysGoodbye(t *testing.T) {
	broker := penstocktest.Start(t, penstocktest.Options{Arguments: []string{"--sessions.grace=5m", "--sessions.lease-default=5m"}})
	client, worker := broker.Client(), newWorker(broker)
	hasSession := func() bool {
		return strings.Contains(string(must(client.Call(t.Context(), "AdminService.ListWorkers", nil))(t)), `"mail"`)
	}
	penstock.Handle(worker, "x", echo)
	broker.Work(worker)
	eventually(func() bool { return worker.Health().Connected })
	worker.LengthenBackoff()
	broker.Stop()
	eventually(func() bool { return !worker.Health().Connected })
	broker.Restart()
	before := hasSession()
	worker.Stop()
	if after := hasSession(); !before || after {
		t.Errorf("the session exists before Stop: %v, after Stop: %v", before, after)
	}
}
