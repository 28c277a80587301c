package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

// The examples of docs/output.md.

var Recite = penstock.Define[string, penstock.None]("poems", "recite", penstock.NamedCosts(map[string]int64{"tokens": 12000}))

func recite(ctx context.Context, task *penstock.Task, poem string) (none penstock.None, _ error) {
	words := strings.Fields(poem)
	for _, word := range words {
		if err := task.Emit(ctx, word); err != nil {
			return none, err
		}
	}
	return none, task.ReportCost("tokens", int64(len(words)))
}

func collect(ctx context.Context, client *penstock.Client, id string) (items []*penstock.OutputEvent, failure error) {
	for event, err := range client.Stream(ctx, id, 0) {
		if err != nil {
			return nil, err
		}
		switch event.Kind {
		case penstock.OutputItem:
			items = append(items, event)
		case penstock.OutputRestart:
			items = slices.DeleteFunc(items, event.Discards)
		case penstock.OutputEnd:
			_, failure = penstock.ResultOf[penstock.None](event.Task)
		}
	}
	return items, failure
}

func startEmitter(t *testing.T, backend testBackend, handle func(context.Context, *penstock.Task) error, options ...penstock.TaskOption) string {
	worker := newOrderWorker()
	durableTask.Handle(worker, func(ctx context.Context, task *penstock.Task, _ penstock.None) (any, error) {
		return nil, handle(ctx, task)
	})
	backend.Work(worker)
	return must(durableTask.Enqueue(t.Context(), backend.Client(), penstock.None{}, options...))(t)
}

// expectOutput compares the valid items, each as STEP:VALUE.
func expectOutput(t *testing.T, backend testBackend, id, want string) {
	t.Helper()
	var got []string
	for _, item := range must(collect(t.Context(), backend.Client(), id))(t) {
		got = append(got, item.Step+":"+string(item.Value))
	}
	if strings.Join(got, " ") != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

var quickRetry = penstock.RetryPolicy{MaxAttempts: 3, InitialBackoff: time.Millisecond}

func TestAttemptRecordsOutputAndCosts(t *testing.T) {
	attempt := penstocktest.NewAttempt(t, Recite.With(""))
	ctx, task, mutable := attempt.Context, attempt.Task, []int{1}
	must(recite(ctx, task, "a b"))(t)
	must(0, errors.Join(task.Emit(ctx, mutable), task.Emit(ctx, durationpb.New(time.Second)), task.SaveCheckpoint(7), task.ReportCost("tokens", 3)))(t)
	mutable[0] = 2
	if err := task.Emit(ctx, "\xff"); !errors.Is(err, penstock.ErrInvalid) {
		t.Errorf("invalid UTF-8: got %v", err)
	}
	reported := attempt.Reported()
	if got := fmt.Sprintf("%s %s %v", reported.Output, reported.Checkpoint, reported.Costs); got != `["a" "b" [1] "1s"] 7 map[tokens:5]` {
		t.Error(got)
	}
}

func TestOutputSurvivesRetriesAndReplays(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		var bodies atomic.Int32
		id := startEmitter(t, backend, func(ctx context.Context, task *penstock.Task) error {
			defer task.Emit(ctx, "deferred")
			if err := task.Emit(ctx, 0); err != nil {
				return err
			}
			_, err := penstock.Step(ctx, "draft", func(context.Context) (any, error) {
				count := bodies.Add(1)
				if err := task.Emit(ctx, count); err != nil || count > 1 { // not the body's context
					return nil, err
				}
				return nil, errDeclined
			})
			if err == nil {
				_, err = penstock.WaitForSignal[any](ctx, "go")
			}
			return err
		}, penstock.Retry(quickRetry))
		client := backend.Client()
		eventually(func() bool { return must(client.Get(t.Context(), id))(t).State == penstock.Blocked })
		must(0, client.Signal(t.Context(), id, "go", 1))(t)
		expectOutput(t, backend, id, `:0 draft:2 :"deferred"`)
	})
}

func TestOutputResumesAtItsCheckpoint(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		id := startEmitter(t, backend, func(ctx context.Context, task *penstock.Task) error {
			if task.Attempt > 1 {
				return task.Emit(ctx, string(task.Checkpoint))
			}
			return errors.Join(task.SaveCheckpoint(0), task.Emit(ctx, 1), task.SaveCheckpoint(1), task.SaveCheckpoint(2), task.Emit(ctx, 3), errDeclined)
		}, penstock.Retry(quickRetry))
		expectOutput(t, backend, id, `:1 :"2"`)
	})
}

func TestOutputOfATimedOutBodyIsRejected(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		timedOut, late := make(chan struct{}), make(chan error)
		id := startEmitter(t, backend, func(ctx context.Context, task *penstock.Task) error {
			_, err := penstock.Step(ctx, "slow", func(ctx context.Context) (any, error) {
				<-timedOut
				late <- task.Emit(context.WithoutCancel(ctx), 1)
				return nil, nil
			}, penstock.RunOptions{Timeout: time.Millisecond})
			close(timedOut)
			return task.Emit(ctx, []bool{errors.Is(err, penstock.ErrStepTimeout), <-late != nil})
		})
		expectOutput(t, backend, id, ":[true,true]")
	})
}

func TestOutputAndCostsAfterTheRunAreErrors(t *testing.T) {
	for _, poem := range []string{"", "a"} {
		var ended *penstock.Task
		startEmitter(t, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true}), func(ctx context.Context, task *penstock.Task) error {
			ended = task
			_, err := recite(ctx, task, poem)
			return err
		})
		for _, err := range []error{ended.Emit(t.Context(), 1), ended.ReportCost("tokens", 1)} {
			if !errors.Is(err, penstock.ErrState) {
				t.Errorf("after %q: got %v", poem, err)
			}
		}
	}
}

func TestOutputOfEachGoroutineKeepsItsOrder(t *testing.T) {
	const writers, count = 4, 5000
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		id := startEmitter(t, backend, func(ctx context.Context, task *penstock.Task) error {
			var group sync.WaitGroup
			errs := make([]error, writers)
			for writer := range writers {
				group.Go(func() {
					for i := 0; i < count && errs[writer] == nil; i++ {
						errs[writer] = task.Emit(ctx, [2]int{writer, i})
					}
				})
			}
			group.Wait()
			return errors.Join(errs...)
		})
		next := make([]int, writers)
		for _, item := range must(collect(t.Context(), backend.Client(), id))(t) {
			var pair [2]int
			if err := item.Decode(&pair); err != nil || pair[1] != next[pair[0]] {
				t.Fatalf("got %s, %v after %v", item.Value, err, next)
			}
			next[pair[0]]++
		}
		if slices.Min(next) != count {
			t.Errorf("got %v items", next)
		}
	})
}

func TestOutputDuringAnOutageEndsWithItsContextAndRunTimeout(t *testing.T) {
	book, emitted := &logBook{}, 0
	broker, worker := penstocktest.Start(t), penstock.NewWorker(penstock.WorkerOptions{Logger: book.logger()})
	enqueued, blocked := make(chan struct{}), make(chan error, 1)
	durableTask.Handle(worker, func(ctx context.Context, task *penstock.Task, _ penstock.None) (_ any, err error) {
		<-enqueued
		broker.Stop()
		for err == nil {
			if err = task.Emit(ctx, strings.Repeat("x", 100_000)); err == nil {
				emitted++
			}
		}
		blocked <- err
		return nil, err
	})
	broker.Work(worker)
	must(durableTask.Enqueue(t.Context(), broker.Client(), penstock.None{}, penstock.RunTimeout(300*time.Millisecond)))(t)
	close(enqueued)
	if err := <-blocked; !errors.Is(err, penstock.ErrRunTimeout) {
		t.Errorf("got %v", err)
	}
	eventually(func() bool { return worker.Running() == 0 })
	if emitted > 0 && !book.has(fmt.Sprintf("items=%d ", emitted)) {
		t.Errorf("the %d discarded items were not logged", emitted)
	}
	broker.Restart()
}

func TestOutputRejectsStreams(t *testing.T) {
	attempt := penstocktest.NewAttempt(t, Recite.With(""))
	for _, value := range []any{strings.Lines("a"), make(chan string), strings.NewReader("a")} {
		if err := attempt.Task.Emit(attempt.Context, value); !strings.Contains(fmt.Sprint(err), "emit each item") {
			t.Errorf("%T: got %v", value, err)
		}
	}
}

func TestNamedCostsAreMergedWithThoseOfTheDefinition(t *testing.T) {
	client := penstocktest.NewQueue(t, penstocktest.QueueOptions{}).Client()
	for unit, want := range map[string]string{"pages": "map[pages:1 tokens:12000]", "tokens": "map[tokens:1]"} {
		id := must(Recite.Enqueue(t.Context(), client, "", penstock.NamedCosts(map[string]int64{unit: 1})))(t)
		if got := fmt.Sprint(must(client.Get(t.Context(), id))(t).Spec.NamedCosts); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
