package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/types/known/apipb"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

type scriptHandler = func(context.Context, *script) error

// expectEdit runs the old code once, and the new code in all later runs.
func expectEdit(t *testing.T, want, effects string, old, edited scriptHandler) {
	expectScript(t, want, effects, func(ctx context.Context, s *script) (any, error) {
		if s.run > 1 {
			return "done", edited(ctx, s)
		}
		return nil, errors.Join(old(ctx, s), errReplay)
	})
}

// inOrder runs a step for each letter, and ignores errors until the end.
func inOrder(names string) scriptHandler {
	return func(ctx context.Context, s *script) (err error) {
		for _, name := range names {
			err = errors.Join(err, s.step(ctx, string(name), nil))
		}
		return err
	}
}

func inParallel(branches ...scriptHandler) scriptHandler {
	return func(ctx context.Context, s *script) error {
		var bound []func(context.Context) error
		for _, branch := range branches {
			bound = append(bound, func(ctx context.Context) error { return branch(ctx, s) })
		}
		return penstock.Parallel(ctx, bound...)
	}
}

func mapOver(items ...string) scriptHandler {
	return func(ctx context.Context, s *script) error {
		_, err := penstock.Map(ctx, "m", Pack, slices.Values(items))
		return err
	}
}

func TestAReplayThatDiffersStopsBeforeAnyNewStep(t *testing.T) {
	never := make(chan none)
	t.Cleanup(func() { close(never) })
	for name, test := range map[string]struct {
		want   string
		edited scriptHandler
	}{
		"renamed":      {`a: .*reached step "x".*`, inOrder("xb")},
		"added":        {`b: .*Patched.*`, inOrder("axb")},
		"reordered":    {`a: .*`, inOrder("ba")},
		"removed":      {`b: .*the handler returned.*`, inOrder("a")},
		"no step":      {`a: .*`, inOrder("")},
		"in branches":  {`b: .*`, inParallel(inOrder("ax"), inOrder("y"))},
		"rejected":     {`a: .*the handler failed: declined.*`, func(context.Context, *script) error { return penstock.Reject(errDeclined) }},
		"another kind": {`a: .*stored as a run step.*`, func(ctx context.Context, _ *script) error { return penstock.Sleep(ctx, "a", 0) }},
		"beside a blocked branch": {`a: .*`, inParallel(inOrder("x"), func(context.Context, *script) error {
			<-never
			return nil
		})},
		"another type": {`a: .*stored result.*`, func(ctx context.Context, s *script) error {
			_, _ = penstock.Step(ctx, "a", returning("text"))
			return inOrder("bx")(ctx, s)
		}},
	} {
		t.Run(name, func(t *testing.T) { expectEdit(t, "stopped mismatch "+test.want, "ab", inOrder("ab"), test.edited) })
	}
}

func TestARuntimePanicStopsOnlyAResumedWorkflow(t *testing.T) {
	bug := func(context.Context, *script) error { return []error{}[len(t.Name())] }
	bugInBody := func(ctx context.Context, s *script) error {
		_, err := penstock.Step(ctx, "a", func(ctx context.Context) (any, error) { return nil, bug(ctx, s) })
		return err
	}
	deferral := func(ctx context.Context, _ *script) error { return penstock.Defer(ctx, "d", Refund.With("r")) }
	const stopped, failed = "stopped mismatch m: .*index out of range.*roll back.*", "attempts_used_up panic: .*"
	for name, test := range map[string]struct {
		want     string
		attempts int
		handle   scriptHandler
	}{
		"in the handler":   {stopped, 2, inSequence(callPack, bug)},
		"in a branch":      {stopped, 2, inSequence(callPack, inParallel(bug))},
		"in a body":        {failed, 2, inSequence(callPack, bugInBody)},
		"after bodies":     {failed, 2, inSequence(inOrder("a"), bug)},
		"in the first run": {failed, 1, inSequence(deferral, bug)},
		"another panic":    {failed, 2, inSequence(callPack, func(context.Context, *script) error { panic("broken") })},
	} {
		t.Run(name, func(t *testing.T) {
			queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
			runDurable(t, queue, newOrderWorker(), test.want, func(ctx context.Context) (any, error) {
				return nil, test.handle(ctx, &script{})
			}, penstock.MaxAttempts(test.attempts))
		})
	}
}

func TestAReplayStopsIfAResultTypeLosesAField(t *testing.T) {
	expectEdit(t, `stopped mismatch a: .*"Pages".*`, "", func(ctx context.Context, _ *script) error {
		_, err := penstock.Step(ctx, "a", returning(Book{Pages: 3}))
		return err
	}, func(ctx context.Context, _ *script) error {
		_, err := penstock.Step(ctx, "a", returning(Welcome{}))
		return err
	})
}

// untilReplay runs the old code until it has got past its waits, and then the new code.
func untilReplay(old, edited scriptHandler) func(context.Context, *script) (any, error) {
	return func(ctx context.Context, s *script) (any, error) {
		if s.edited {
			return "done", edited(ctx, s)
		}
		err := old(ctx, s)
		s.edited = err == nil
		return nil, errors.Join(err, errReplay)
	}
}

func TestAReplayComparesTheItemsOfAFinishedMap(t *testing.T) {
	for _, items := range [][]string{{"a", "c"}, {"a"}, {"a", "b", "c"}, {}} {
		t.Run(fmt.Sprint(items), func(t *testing.T) {
			expectScript(t, "stopped mismatch m: .*items have changed.*", "", untilReplay(mapOver("a", "b"), inParallel(mapOver(items...), inOrder("x"))))
		})
	}
}

func TestTheIteratorOfAMapCanCallSteps(t *testing.T) {
	paged := func(ctx context.Context, s *script) error {
		_, err := penstock.MapSeq2(ctx, "m", Pack, func(yield func(string, error) bool) {
			_ = yield("a", s.step(ctx, "a", nil)) && yield("b", penstock.Sleep(ctx, "nap", 0)) && yield("c", s.step(ctx, "c", nil))
		})
		return err
	}
	expectScript(t, `completed "done"`, "acx", untilReplay(paged, inParallel(paged, inOrder("x"))))
}

func TestARetrySendsAMapAgainWhoseIteratorCallsSteps(t *testing.T) {
	broker := penstocktest.Start(t, penstocktest.Options{Arguments: []string{"--limits.message", "256KiB", "--limits.payload", "64KiB", "--limits.result", "64KiB"}})
	worker, s, flaky := newOrderWorker(), &script{}, penstock.Define[string, none]("orders", "flaky")
	var fixed atomic.Bool
	flaky.Handle(worker, func(_ context.Context, task *penstock.Task, _ string) (none, error) {
		if *task.Parent.Index == 11 && !fixed.Load() {
			return none{}, penstock.Reject(errDeclined)
		}
		return none{}, nil
	})
	var id atomic.Value
	runDurable(t, broker, worker, "child_failed .*", func(ctx context.Context) (any, error) {
		id.Store(penstock.TaskFrom(ctx).ID)
		_, err := penstock.MapSeq2(ctx, "m", flaky, func(yield func(string, error) bool) {
			for _, page := range "abcdefghijkl" {
				if !yield(strings.Repeat("x", 30_000), s.step(ctx, string(page), nil)) {
					return
				}
			}
		})
		return nil, err
	})
	fixed.Store(true)
	must(0, broker.Client().RetryWorkflow(t.Context(), id.Load().(string), ""))(t)
	var task *penstock.TaskInfo
	eventually(func() bool {
		task = must(broker.Client().Get(t.Context(), id.Load().(string)))(t)
		return task.State.Finished() || task.Stop != nil
	})
	if task.State != penstock.Completed || s.effects != "abcdefghijkl" {
		t.Errorf("got %s and %+v after %q", task.State, task.Stop, s.effects)
	}
}

func waitFor(step, signal string) scriptHandler {
	return func(ctx context.Context, _ *script) error {
		_, err := penstock.WaitForSignal[int](ctx, step, penstock.SignalOptions{Signal: signal})
		return err
	}
}

func selectFrom(cases penstock.Cases) scriptHandler {
	return func(ctx context.Context, _ *script) error {
		_, err := penstock.Select(ctx, "w", cases)
		return err
	}
}

// leaving stores a wait, and ends the run while it is still waiting.
func leaving(wait scriptHandler) scriptHandler {
	return inParallel(wait, func(context.Context, *script) error { return errReplay })
}

func TestAReplayComparesWaits(t *testing.T) {
	first, other := selectFrom(penstock.Cases{"a": penstock.After(0)}), selectFrom(penstock.Cases{"b": penstock.After(0)})
	t.Run("signal", func(t *testing.T) {
		expectEdit(t, "stopped mismatch w: .*signal go.*", "", leaving(waitFor("w", "go")), waitFor("w", "stop"))
	})
	t.Run("cases", func(t *testing.T) {
		expectEdit(t, "stopped mismatch w: .*other cases.*", "", leaving(selectFrom(penstock.Cases{"a": penstock.OnSignal("go")})), first)
	})
	t.Run("winner", func(t *testing.T) { expectScript(t, "stopped mismatch w: .*winner a.*", "", untilReplay(first, other)) })
}

func TestAReplayRenamesAWaitForTheSameSignal(t *testing.T) {
	sequence := func(wait string) scriptHandler {
		return func(ctx context.Context, s *script) error {
			return errors.Join(s.signal(ctx), waitFor(wait, "go")(ctx, s), s.step(ctx, "a", nil))
		}
	}
	expectScript(t, `completed "done"`, "a", untilReplay(sequence("old"), sequence("new")))
}

func TestPatchedKeepsItsAnswerInAReplay(t *testing.T) {
	expectScript(t, `completed "false true"`, "ax", func(ctx context.Context, s *script) (any, error) {
		if s.run == 1 {
			return nil, errors.Join(s.step(ctx, "a", nil), errReplay)
		}
		before, first := penstock.Patched(ctx, "before")
		second := s.step(ctx, "a", nil)
		after, third := penstock.Patched(ctx, "after")
		if err := errors.Join(first, second, third, s.step(ctx, "x", nil)); err != nil || s.run == 2 {
			return nil, errors.Join(err, errReplay)
		}
		return fmt.Sprint(before, after), nil
	})
}

func TestAnUndecodableSignalStopsTheWorkflowUnlessItIsCaught(t *testing.T) {
	for want, catches := range map[string]bool{"stopped mismatch go: .*retry ID --from go.*": false, "completed true": true} {
		t.Run(fmt.Sprint(catches), func(t *testing.T) {
			expectScript(t, want, "", func(ctx context.Context, s *script) (any, error) {
				sent := s.signal(ctx)
				_, err := penstock.WaitForSignal[string](ctx, "go")
				if catches {
					return err != nil, sent
				}
				return nil, errors.Join(sent, err)
			})
		})
	}
}

func TestAnUnknownEnumNameInASignalStopsTheWorkflow(t *testing.T) {
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
	runDurable(t, queue, newOrderWorker(), `stopped mismatch go: .*enum name "NEW".*`, func(ctx context.Context) (any, error) {
		must(0, queue.Client().Signal(ctx, penstock.TaskFrom(ctx).ID, "go", map[string]string{"syntax": "NEW"}))(t)
		api, _ := penstock.WaitForSignal[*apipb.Api](ctx, "go") // ignoring the error does not complete the task
		return api, nil
	})
}

func TestAStoppedWorkflowIsLoggedAndCallsNoDeadHook(t *testing.T) {
	book, runs := &logBook{}, 0
	hooks := penstock.Hooks{OnDead: func(context.Context, *penstock.Task, error) { t.Error("OnDead ran") }}
	worker := penstock.NewWorker(penstock.WorkerOptions{Logger: book.logger(), Hooks: hooks})
	runDurable(t, penstocktest.Start(t), worker, "stopped mismatch 1: .*", func(ctx context.Context) (any, error) {
		runs++
		_, err := penstock.Step(ctx, fmt.Sprint(runs), returning(0))
		return nil, errors.Join(err, errReplay)
	}, penstock.MaxAttempts(2))
	if worker.Stop(); !book.has("a workflow stopped") || book.has("dead") {
		t.Errorf("logged %s", book.text.String())
	}
}

func TestAnIteratorErrorRetriesItsStepEvenIfItIsIgnored(t *testing.T) {
	expectScript(t, "completed 3", "", func(ctx context.Context, s *script) (any, error) {
		weights, err := penstock.MapSeq2(ctx, "pack", Pack, func(yield func(string, error) bool) {
			_ = yield("a", nil) && yield("bb", s.once(errDeclined))
		})
		if err == errDeclined {
			return "ignored", nil
		} else if err != nil {
			return nil, err
		}
		total := 0
		for grams := range weights {
			total += grams
		}
		return total, nil
	})
}
