package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

// The shared cases in tests/languages cover what all libraries have in common.

var durableTask = penstock.Define[penstock.None, any]("orders", "durable", penstock.MaxAttempts(1))

type testBackend interface {
	Client() *penstock.Client
	Work(*penstock.Worker)
}

// onBothBackends keeps the model of penstocktest.Queue consistent with the broker.
func onBothBackends(t *testing.T, test func(*testing.T, testBackend)) {
	t.Run("queue", func(t *testing.T) { test(t, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})) })
	t.Run("broker", func(t *testing.T) { test(t, penstocktest.Start(t)) })
}

// runDurable runs a handler to its end, and matches "completed RESULT", "DEAD_REASON ERROR" or "stopped REASON STEP: MESSAGE"
// against a pattern.
func runDurable(t *testing.T, backend testBackend, worker *penstock.Worker, want string, handle func(context.Context) (any, error), options ...penstock.TaskOption) {
	t.Helper()
	durableTask.Handle(worker, func(ctx context.Context, _ *penstock.Task, _ penstock.None) (any, error) { return handle(ctx) })
	backend.Work(worker)
	client := backend.Client()
	id := must(durableTask.Enqueue(t.Context(), client, penstock.None{}, options...))(t)
	var task *penstock.TaskInfo
	eventually(func() bool {
		task = must(client.Get(t.Context(), id))(t)
		_, offline := backend.(*penstocktest.Queue)
		return offline || task.State.Finished() || task.Stop != nil
	})
	got := fmt.Sprintf("%s %s", task.State, task.Result)
	if task.Stop != nil {
		got = fmt.Sprintf("stopped %s %s: %s", task.Stop.Reason, task.Stop.Step, task.Stop.Message)
	} else if task.State == penstock.Dead {
		got = fmt.Sprintf("%s %s", task.DeadReason, task.LastError())
	}
	if !regexp.MustCompile("^" + want + "$").MatchString(got) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func expectDurable(t *testing.T, want string, handle func(context.Context) (any, error)) {
	onBothBackends(t, func(t *testing.T, backend testBackend) { runDurable(t, backend, newOrderWorker(), want, handle) })
}

func returning[T any](value T) func(context.Context) (T, error) {
	return func(context.Context) (T, error) { return value, nil }
}

func TestStepReturnsTheDecodedValueOnItsFirstRun(t *testing.T) {
	type secret struct {
		Kept    int
		Dropped int `json:"-"`
	}
	expectDurable(t, `completed "{1 0} true"`, func(ctx context.Context) (any, error) {
		value, err := penstock.Step(ctx, "a", returning(secret{1, 2}))
		pointer, other := penstock.Step(ctx, "b", returning[*secret](nil))
		return fmt.Sprint(value, pointer == nil), errors.Join(err, other)
	})
}

func TestNestedStepsRejectTheTaskEvenIfTheErrorIsIgnored(t *testing.T) {
	expectDurable(t, `rejected .*"inner": steps cannot be nested.*`, func(ctx context.Context) (any, error) {
		_, _ = penstock.Step(ctx, "outer", func(ctx context.Context) (int, error) { return penstock.Step(ctx, "inner", returning(1)) })
		return nil, nil
	})
}

func TestStepChecksItsContextAndNameBeforeItsBody(t *testing.T) {
	body := func(context.Context) (int, error) { return 0, errors.New("the body ran") }
	for name, ctx := range map[string]context.Context{"a": t.Context(), "$a": penstocktest.NewAttempt(t, Pack.With("")).Context} {
		if _, err := penstock.Step(ctx, name, body); !errors.Is(err, penstock.ErrInvalid) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestAttemptRunsStepsAndRecordsChildren(t *testing.T) {
	attempt := penstocktest.NewAttempt(t, Checkout.With(Order{}))
	item := must(penstock.Step(attempt.Context, "a", returning("pen")))(t)
	if _, err := penstock.Call(attempt.Context, "b", Pack, item); !errors.Is(err, penstock.ErrSuspended) {
		t.Errorf("got %v", err)
	}
	attempt.AssertEnqueued(Pack.With("pen"))
}

func TestAWaitingStepDoesNotHideThePanicOfAnotherBranch(t *testing.T) {
	expectDurable(t, "attempts_used_up panic: broken", func(ctx context.Context) (any, error) {
		return nil, penstock.Parallel(ctx, func(ctx context.Context) error {
			_, err := penstock.WaitForSignal[any](ctx, "never")
			return err
		}, func(context.Context) error { panic("broken") })
	})
}

func TestAWrappedErrorOfAChildStepEndsTheParent(t *testing.T) {
	expectDurable(t, `child_failed child failed: packing: step pack \(task \w+\) failed: error: no stock`, func(ctx context.Context) (any, error) {
		_, err := packAll(ctx, Order{Items: []string{"", "a", ""}})
		return nil, fmt.Errorf("packing: %w", err)
	})
}

func TestAFailedIteratorDoesNotSealItsStep(t *testing.T) {
	expectDurable(t, "attempts_used_up error: the cursor broke", func(ctx context.Context) (any, error) {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		_, err := penstock.Map(ctx, "pack", Pack, func(yield func(string) bool) {
			yield("a")
			cancel(errors.New("the cursor broke"))
		})
		return nil, err
	})
}

func TestAStepCallsAGraph(t *testing.T) {
	flow := &penstock.Workflow{Name: "inner"}
	flow.Add("pack", Pack.Task(), penstock.StepOptions{Input: penstock.FromInput})
	runDurable(t, penstocktest.Start(t), newOrderWorker(), "completed 3", func(ctx context.Context) (any, error) {
		return penstock.Call(ctx, "graph", penstock.DefineWorkflow[string, int]("", flow), "pen")
	})
}

func TestStepPagesFitASmallMessageLimit(t *testing.T) {
	broker := penstocktest.Start(t, penstocktest.Options{Arguments: []string{"--limits.message", "256KiB", "--limits.payload", "64KiB", "--limits.result", "64KiB"}})
	runDurable(t, broker, newOrderWorker(), "completed 600000", func(ctx context.Context) (any, error) {
		return packAll(ctx, Order{Items: slices.Repeat([]string{strings.Repeat("x", 30_000)}, 20)})
	})
}

func TestChildStepsUseEnqueueMiddlewareAndCopyBuffers(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		worker := penstock.NewWorker(penstock.WorkerOptions{EnqueueMiddleware: []penstock.EnqueueMiddleware{addTenant}})
		echo := penstock.Define[[]byte, string]("orders", "echo")
		echo.Handle(worker, func(_ context.Context, task *penstock.Task, in []byte) (string, error) {
			return fmt.Sprint(task.Group, in, *task.Parent.Index), nil
		})
		runDurable(t, backend, worker, regexp.QuoteMeta(`completed ["acme[7] 0","acme[8] 1"]`), func(ctx context.Context) (any, error) {
			results, err := penstock.Map(context.WithValue(ctx, tenantKey{}, "acme"), "all", echo, func(yield func([]byte) bool) {
				for buffer := []byte{7}; buffer[0] < 9 && yield(buffer); {
					buffer[0]++
				}
			})
			if err != nil {
				return nil, err
			}
			var all []string
			for result := range results {
				all = append(all, result)
			}
			return all, nil
		})
	})
}

func TestOnDeadKnowsThatAStepResetsTheAttempts(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		var runs, deaths atomic.Int32
		worker := penstock.NewWorker(penstock.WorkerOptions{Hooks: penstock.Hooks{OnDead: func(context.Context, *penstock.Task, error) { deaths.Add(1) }}})
		runDurable(t, backend, worker, "attempts_used_up error: broken", func(ctx context.Context) (any, error) {
			if runs.Add(1) > 1 {
				if _, err := penstock.Step(ctx, "a", returning(1)); err != nil {
					return nil, err
				}
			}
			return nil, penstock.RetryAfter(0, errors.New("broken"))
		}, penstock.MaxAttempts(2))
		worker.Stop() // waits for the hooks
		if runs.Load() != 3 || deaths.Load() != 1 {
			t.Errorf("%d runs and %d calls of OnDead", runs.Load(), deaths.Load())
		}
	})
}

func TestAStepBodySurvivesABrokerRestart(t *testing.T) {
	broker := penstocktest.Start(t)
	var runs atomic.Int32
	runDurable(t, broker, newOrderWorker(), "completed 1", func(ctx context.Context) (any, error) {
		return penstock.Step(ctx, "a", func(context.Context) (int32, error) {
			if runs.Add(1) == 1 {
				broker.Stop()
				broker.Restart()
			}
			return runs.Load(), nil
		})
	})
}

func TestTooManyFollowUpsRejectTheTask(t *testing.T) {
	for _, size := range []int{0, 100_000} {
		flood := func(ctx context.Context) (any, error) {
			for {
				if err := penstock.TaskFrom(ctx).Enqueue("q", "t", make([]byte, size)); err != nil {
					return nil, fmt.Errorf("flood: %w", err)
				}
			}
		}
		inStep := func(ctx context.Context) (any, error) { return penstock.Step(ctx, "a", flood) }
		for _, handle := range []func(context.Context) (any, error){flood, inStep} {
			runDurable(t, penstocktest.Start(t), newOrderWorker(), "rejected .*can enqueue at most.*", handle, penstock.MaxAttempts(2))
		}
	}
}
