package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func async(call func() error) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- call() }()
	return ended
}

func TestStepsThatCannotBeReplayedAreRefusedBeforeTheyStart(t *testing.T) {
	for name, test := range map[string]struct {
		want   string
		handle scriptHandler
	}{
		"a body on a goroutine": {"Parallel", func(ctx context.Context, s *script) error {
			return <-async(func() error { return s.step(ctx, "a", nil) })
		}},
		"a goroutine of a branch": {"Parallel", inParallel(func(ctx context.Context, s *script) error {
			return <-async(func() error { return s.step(ctx, "a", nil) })
		})},
		"a wait beside a timer": {"Select", func(ctx context.Context, s *script) error {
			select {
			case <-async(func() error { return waitFor("a", "go")(ctx, s) }):
			case <-time.After(time.Hour):
			}
			return nil
		}},
		"the context of the parent": {"context of a branch", func(ctx context.Context, s *script) error {
			return penstock.Parallel(ctx, func(context.Context) error { return s.step(ctx, "a", nil) })
		}},
		"nested with the context of the handler": {"nested", func(ctx context.Context, s *script) error {
			_, err := penstock.Step(ctx, "outer", func(context.Context) (any, error) { return nil, s.step(ctx, "a", nil) })
			return err
		}},
		"a pulled iterator": {"iter.Pull", func(ctx context.Context, s *script) error {
			next, stop := iter.Pull(func(yield func(error) bool) { yield(s.step(ctx, "a", nil)) })
			defer stop()
			err, _ := next()
			return err
		}},
		"a cleared flag": {"SetPanicOnFault", func(ctx context.Context, s *script) error {
			debug.SetPanicOnFault(false)
			return s.step(ctx, "a", nil)
		}},
		"beside a branch that waits for its context": {"Parallel", inParallel(func(ctx context.Context, s *script) error {
			return <-async(func() error { return s.step(ctx, "a", nil) })
		}, func(ctx context.Context, _ *script) error {
			<-ctx.Done()
			return nil
		})},
	} {
		t.Run(name, func(t *testing.T) {
			expectScript(t, `rejected step: .*step "a": .*`+test.want+".*", "", untilReplay(test.handle, nil))
		})
	}
}

func TestAStepOnAGoroutineOfABatchIsRefused(t *testing.T) {
	queue, worker := penstocktest.NewQueue(t, penstocktest.QueueOptions{}), penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"q"}})
	s := &script{}
	penstock.HandleBatch(worker, "t", func(_ context.Context, tasks []*penstock.BatchTask[none, none]) error {
		tasks[0].Err = s.step(tasks[0].Context, "a", nil)
		tasks[1].Err = <-async(func() error { return s.step(tasks[1].Context, "b", nil) })
		return nil
	}, penstock.BatchOptions{})
	queue.Work(worker)
	task := penstock.NewTask{Queue: "q", Type: "t"}
	ids := must(queue.Client().EnqueueMany(t.Context(), []penstock.NewTask{task, task}))(t)
	queue.RunUntilIdle()
	if refused := must(queue.Client().Get(t.Context(), ids[1].ID))(t); s.effects != "a" || !strings.Contains(refused.LastError().Message, "Parallel") {
		t.Errorf("got %q and %v", s.effects, refused.LastError())
	}
}

func TestStepsWorkInMiddlewareAndOnItsGoroutines(t *testing.T) {
	worker, s := newOrderWorker(), &script{}
	worker.Use(func(next penstock.Handler) penstock.Handler {
		return func(ctx context.Context, task *penstock.Task) (result penstock.Payload, err error) {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			err = errors.Join(s.step(ctx, "a", nil), <-async(func() (err error) {
				result, err = next(ctx, task)
				return err
			}))
			return result, err
		}
	})
	runDurable(t, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true}), worker, "completed 1", func(ctx context.Context) (any, error) {
		return 1, penstock.Sleep(ctx, "nap", 0)
	})
}

func TestTheFaultFlagDoesNotLeakBetweenTasksOrIntoTheApplication(t *testing.T) {
	clearFlag := penstock.Define[none, bool]("orders", "clear")
	for _, onOwnGoroutine := range []bool{false, true} {
		worker := newOrderWorker()
		clearFlag.Handle(worker, func(context.Context, *penstock.Task, none) (bool, error) { return debug.SetPanicOnFault(false), nil })
		if onOwnGoroutine {
			worker.Use(func(next penstock.Handler) penstock.Handler {
				return func(ctx context.Context, task *penstock.Task) (result penstock.Payload, err error) {
					leaked := <-async(func() error {
						if result, err = next(ctx, task); debug.SetPanicOnFault(false) {
							return errors.New("the flag is still set")
						}
						return nil
					})
					return result, errors.Join(err, leaked)
				}
			})
		}
		runDurable(t, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true}), worker, "completed false", func(ctx context.Context) (any, error) {
			if _, err := penstock.Call(ctx, "child", clearFlag, none{}); err != nil {
				return nil, err
			}
			return penstock.Step(ctx, "body", func(context.Context) (bool, error) { return debug.SetPanicOnFault(false), nil })
		})
		if debug.SetPanicOnFault(false) {
			t.Error("the test's goroutine has the flag")
		}
	}
}

func TestAStepWithAForeignContextStopsTheWorkflow(t *testing.T) {
	detached := func(_ context.Context, s *script) error { return s.step(context.Background(), "a", nil) }
	t.Run("new", func(t *testing.T) {
		expectScript(t, "(?s)stopped invalid_step a: .*context of a handler.*", "", untilReplay(inSequence(callPack, detached), nil))
	})
	t.Run("stored", func(t *testing.T) {
		expectEdit(t, "stopped mismatch a: .*context of a handler.*", "a", inOrder("a"), detached)
	})
}

func TestAnUnavailableWinnerStopsTheWorkflow(t *testing.T) {
	worker, lost := newOrderWorker(), penstock.Define[none, penstock.Payload]("orders", "lost")
	lost.Handle(worker, func(context.Context, *penstock.Task, none) (penstock.Payload, error) {
		return penstock.Payload{ContentType: "application/vnd.penstock.unavailable"}, nil
	})
	runDurable(t, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true}), worker, "stopped invalid_step w: .*", func(ctx context.Context) (any, error) {
		winner, err := penstock.Select(ctx, "w", penstock.Cases{"child": lost.With(none{})})
		if err == nil {
			err = winner.Decode(new(int))
		}
		return nil, err
	})
}

func TestABranchThatHoldsUpAStepIsRefused(t *testing.T) {
	t.Parallel()
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
	runDurable(t, queue, newOrderWorker(), "stopped invalid_step a: .*10 s.*Select.*", func(ctx context.Context) (any, error) {
		return nil, inParallel(waitFor("a", "go"), func(context.Context, *script) error {
			<-t.Context().Done()
			return nil
		})(ctx, nil)
	})
}

func TestASuspensionCancelsTheContextAfterTheBodiesInFlight(t *testing.T) {
	expectScript(t, "completed 1", "a", func(ctx context.Context, s *script) (any, error) {
		_, stop := iter.Pull(slices.Values([]int{1})) // a coroutine would not survive a change of the thread's lock
		defer stop()
		err := inParallel(inOrder("a"), func(ctx context.Context, _ *script) error {
			_, err := penstock.Call(ctx, "pack", Pack, "pen")
			return err
		})(ctx, s)
		if context.Cause(ctx) != err {
			t.Errorf("got %v, but the context has %v", err, context.Cause(ctx))
		}
		return 1, err
	})
}

func TestTheStepLimitIsCheckedBeforeTheBody(t *testing.T) {
	s := &script{}
	runDurable(t, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true}), newOrderWorker(), "rejected .*limit on steps.*", func(ctx context.Context) (any, error) {
		branches := make([]func(context.Context) error, 3)
		for i := range branches {
			branches[i] = func(ctx context.Context) (err error) {
				for turn := 0; err == nil; turn++ {
					_, err = penstock.Step(ctx, fmt.Sprint(i, turn), func(context.Context) (int, error) { s.note("x"); return 0, nil })
				}
				return err
			}
		}
		return nil, penstock.Parallel(ctx, branches...)
	})
	if len(s.effects) != 1000 {
		t.Errorf("%d bodies ran", len(s.effects))
	}
}

func TestAFollowUpTaskNeedsAContextWhileSeveralBodiesRun(t *testing.T) {
	t.Parallel()
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
	var refused error
	runDurable(t, queue, newOrderWorker(), `completed "done"`, func(ctx context.Context) (any, error) {
		task, started, tried := penstock.TaskFrom(ctx), make(chan none), make(chan none)
		err := penstock.Parallel(ctx, func(ctx context.Context) error {
			_, err := penstock.Step(ctx, "a", func(ctx context.Context) (any, error) {
				<-started
				defer close(tried)
				refused = task.EnqueueTask(Pack.With("refused"))
				return nil, task.EnqueueContext(ctx, Pack.With("stored"))
			})
			return err
		}, func(ctx context.Context) error {
			_, err := penstock.Step(ctx, "b", func(context.Context) (any, error) { close(started); return <-tried, nil })
			return err
		})
		if err == nil {
			_, err = penstock.Call(ctx, "replay", Refund, "r")
		}
		return "done", err
	})
	queue.AssertEnqueued(Pack.With("stored"))
	if !strings.Contains(fmt.Sprint(refused), "EnqueueContext") || len(queue.Enqueued()) != 3 {
		t.Errorf("got %v and %+v", refused, queue.Enqueued())
	}
}
