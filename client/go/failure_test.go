package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

// eventually polls for a state that has no event. The test binary's timeout ends a hang.
func eventually(condition func() bool) {
	for !condition() {
		time.Sleep(5 * time.Millisecond)
	}
}

type funcError func() string

func (e funcError) Error() string { return e() }

type cyclicError struct{}

func (cyclicError) Error() string   { return "cyclic" }
func (e cyclicError) Unwrap() error { return e }

type selfPanickingError struct{}

func (e selfPanickingError) Error() string { panic(e) }

func TestAnyErrorFailsOneAttemptReadably(t *testing.T) {
	var typedNil *fs.PathError
	huge := strings.Repeat("x", 5<<20)
	cases := map[string]func() error{
		"nil *fs.PathError":                func() error { return typedNil },
		"(rejected): *fs.PathError":        func() error { return penstock.Reject(typedNil) },
		"wrapped: <nil>":                   func() error { return fmt.Errorf("wrapped: %w", typedNil) },
		"nil or unprintable *fs.PathError": func() error { panic(typedNil) },
		"panicked: inner":                  func() error { return funcError(func() string { panic("inner") }) },
		"Goexit":                           func() error { return funcError(func() string { runtime.Goexit(); return "" }) },
		"selfPanickingError":               func() error { panic(selfPanickingError{}) },
		"cyclic":                           func() error { return cyclicError{} },
		"binary ?":                         func() error { return errors.New("binary \xff") },
		"huge error":                       func() error { return errors.New("huge error" + huge) },
		"huge panic":                       func() error { panic("huge panic" + huge) },
	}
	broker := penstocktest.Start(t)
	client := broker.Client()
	var book logBook
	worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: broker.Endpoint, Queues: []string{"mail"}, Concurrency: 1, Logger: slog.New(slog.NewJSONHandler(&book, nil))})
	penstock.Handle(worker, "single", func(_ context.Context, _ *penstock.Task, name string) (none, error) { return none{}, cases[name]() })
	penstock.HandleBatch(worker, "batch", func(_ context.Context, tasks []*penstock.BatchTask[string, none]) error {
		return cases[tasks[0].Input]()
	}, penstock.BatchOptions{})
	broker.Work(worker)
	for _, taskType := range []string{"single", "batch"} {
		for want := range cases {
			id := must(client.Enqueue(t.Context(), "mail", taskType, want, penstock.MaxAttempts(1)))(t)
			task := must(client.Wait(t.Context(), id))(t)
			if _, err := penstock.ResultOf[none](task); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %.200v, want %q", taskType, err, want)
			}
			if want == "huge panic" && !strings.Contains(task.LastError().Detail, "failure_test.go") {
				t.Errorf("%s: the message displaced the stack", taskType)
			}
		}
	}
	if !book.has("huge panic") || book.has(huge[:10_000]) {
		t.Error("huge messages must be logged abridged")
	}
}

func TestAPanicWhileMiddlewareIsBuiltFailsTheAttempt(t *testing.T) {
	broker := penstocktest.Start(t)
	client, worker := broker.Client(), newWorker(broker)
	worker.Use(func(penstock.Handler) penstock.Handler { panic("misconfigured") })
	penstock.Handle(worker, "x", echo)
	broker.Work(worker)
	id := must(client.Enqueue(t.Context(), "mail", "x", nil, penstock.MaxAttempts(1)))(t)
	if got := must(client.Wait(t.Context(), id))(t).LastError().Message; got != "misconfigured" {
		t.Errorf("got %q", got)
	}
}

type panickingResult struct{}

func (panickingResult) MarshalJSON() ([]byte, error) { panic("unencodable") }

func TestAnInvalidResultDoesNotRepeatTheWorkAndListsShowTheError(t *testing.T) {
	results := []any{panickingResult{}, "\xff", penstock.Payload{ContentType: strings.Repeat("x", 200)}}
	broker := penstocktest.Start(t)
	client, worker := broker.Client(), newWorker(broker)
	penstock.Handle(worker, "x", func(_ context.Context, _ *penstock.Task, i int) (any, error) { return results[i], nil })
	broker.Work(worker)
	for i := range results {
		id := must(client.Enqueue(t.Context(), "mail", "x", i, penstock.MaxAttempts(2)))(t)
		if task := must(client.Wait(t.Context(), id))(t); task.Attempt != 1 || task.State != penstock.Dead {
			t.Errorf("result %d: %s after %d attempts", i, task.State, task.Attempt)
		}
	}
	page := must(client.TaskPage(t.Context(), penstock.TaskFilter{Queue: "mail", States: []penstock.State{penstock.Dead}}, 10, ""))(t)
	if failure := page.Tasks[0].LastError(); failure == nil || !strings.Contains(failure.Message, "result") {
		t.Errorf("the listed task has the error %v", failure)
	}
}

// With signal.NotifyContext, Run may see the end of its context before the signal that caused it.
func TestTheFirstSignalDoesNotExitAWorkerThatAlreadyDrains(t *testing.T) {
	if !inChildProcess(t) {
		return
	}
	broker := penstocktest.Start(t)
	worker := newWorker(broker)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	penstock.Handle(worker, "x", func(context.Context, *penstock.Task, none) (none, error) {
		cancel()
		eventually(worker.Draining)
		err := syscall.Kill(os.Getpid(), syscall.SIGTERM)
		<-signals
		return none{}, err
	})
	must(broker.Client().Enqueue(t.Context(), "mail", "x", nil))(t)
	if err := worker.Run(ctx); err != nil {
		t.Fatal(err)
	}
}

func TestPanickingWithAnErrorKeepsItsOutcome(t *testing.T) {
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
	worker := penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"q"}, Logger: slog.New(slog.DiscardHandler)})
	runs := 0
	body := func(context.Context) (none, error) {
		runs++
		panic(fmt.Errorf("must: %w", penstock.Reject(errors.New("no such user"))))
	}
	penstock.Handle(worker, "plain", func(ctx context.Context, _ *penstock.Task, _ none) (none, error) { return body(ctx) })
	penstock.Handle(worker, "step", func(ctx context.Context, _ *penstock.Task, _ none) (none, error) {
		return penstock.Step(ctx, "load", body, penstock.RunOptions{MaxAttempts: 2})
	})
	queue.Work(worker)
	for _, taskType := range []string{"plain", "step"} {
		runs = 0
		id := must(queue.Client().EnqueueMany(t.Context(), []penstock.NewTask{{Queue: "q", Type: taskType}}))(t)[0].ID
		ended := must(queue.Client().Get(t.Context(), id))(t)
		if got := fmt.Sprint(ended.DeadReason, " ", runs); got != "rejected 1" {
			t.Errorf("%s: got %q, %v", taskType, got, ended.LastError())
		}
	}
}
