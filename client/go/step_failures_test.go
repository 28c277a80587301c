package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

var (
	errDeclined     = errors.New("declined")
	errUnregistered = errors.New("unregistered")
	errReplay       = penstock.RetryAfter(0, errors.New("replay"))
	quickRetries    = penstock.RetryPolicy{MaxAttempts: 5, InitialBackoff: time.Millisecond}
)

func init() { penstock.RegisterErrors(errDeclined) }

// A script records the runs of one task and the bodies that they execute.
type script struct {
	backend testBackend
	run     int
	edited  bool
	mu      sync.Mutex
	effects string
}

func (s *script) step(ctx context.Context, name string, result error, options ...penstock.RunOptions) error {
	_, err := penstock.Step(ctx, name, func(context.Context) (int, error) { s.note(name); return 0, result }, options...)
	return err
}

func (s *script) note(effect string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.effects += effect
}

// once returns an error only in the first run.
func (s *script) once(err error) error {
	if s.run > 1 {
		return nil
	}
	return err
}

func expectScript(t *testing.T, want, effects string, handle func(context.Context, *script) (any, error)) {
	t.Parallel()
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		s := &script{backend: backend}
		runDurable(t, backend, newOrderWorker(), want, func(ctx context.Context) (any, error) {
			s.run++
			return handle(ctx, s)
		}, penstock.Retry(quickRetries))
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.effects != effects {
			t.Errorf("got the effects %q, want %q", s.effects, effects)
		}
	})
}

func TestAFinalStepFailureRejectsTheTaskButItsCompensationRetries(t *testing.T) {
	expectScript(t, "rejected error: order: declined; step a failed .* --from STEP` with the first step that the handler has undone", "abb", func(ctx context.Context, s *script) (any, error) {
		err := s.step(ctx, "a", s.once(errDeclined))
		if err != errDeclined {
			return "shipped", err
		}
		if err := s.step(ctx, "b", s.once(errDeclined)); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("order: %w", err)
	})
}

func TestAnInexactStepErrorCannotChangeThePathSilently(t *testing.T) {
	expectScript(t, "stopped mismatch b: .*RegisterErrors.*", "ab", func(ctx context.Context, s *script) (any, error) {
		if s.step(ctx, "a", errUnregistered) == errUnregistered {
			return nil, errors.Join(s.step(ctx, "b", nil), errReplay)
		}
		return nil, s.step(ctx, "c", nil)
	})
}

func TestCaughtPanicsAndDecisionsOfStepsAreReplayed(t *testing.T) {
	expectScript(t, `completed "broken snoozed for 1h0m0s"`, "abc", func(ctx context.Context, s *script) (any, error) {
		panicked := penstock.Parallel(ctx, func(ctx context.Context) error {
			_, _ = penstock.Step(ctx, "a", func(context.Context) (int, error) { s.note("a"); panic("broken") })
			return nil
		})
		snoozed := s.step(ctx, "b", penstock.Snooze(time.Hour), penstock.RunOptions{MaxAttempts: 3})
		return fmt.Sprint(panicked, snoozed), errors.Join(s.step(ctx, "c", nil), s.once(errReplay))
	})
}

func TestStepsOfASiblingDoNotMakeAFailureFinal(t *testing.T) {
	expectScript(t, "completed 2", "aca", func(ctx context.Context, s *script) (any, error) {
		failed := make(chan int)
		return s.run, penstock.Parallel(ctx, func(ctx context.Context) error {
			defer close(failed)
			return s.step(ctx, "a", s.once(errDeclined))
		}, func(ctx context.Context) error {
			_, err := penstock.Step(ctx, "b", func(context.Context) (int, error) { return <-failed, nil })
			return errors.Join(err, s.step(ctx, "c", nil))
		})
	})
}

func TestTheStepOfACancelledSiblingMakesAFailureFinal(t *testing.T) {
	expectScript(t, "rejected .*step a failed and the handler continued.*", "ab", func(ctx context.Context, s *script) (any, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return nil, penstock.Parallel(ctx, func(ctx context.Context) error {
			defer cancel()
			return s.step(ctx, "a", s.once(errDeclined))
		}, func(ctx context.Context) error {
			_ = penstock.Sleep(ctx, "nap", time.Hour)
			return s.step(context.WithoutCancel(ctx), "b", nil)
		})
	})
}

func TestStepAttemptsApplyBeforeTheHandlerSeesTheError(t *testing.T) {
	expectScript(t, "rejected error: declined; step b has used up.*", "abbb", func(ctx context.Context, s *script) (any, error) {
		options := penstock.RunOptions{MaxAttempts: 3, Retry: quickRetries}
		_ = s.step(ctx, "a", penstock.Reject(errDeclined), options)
		return nil, s.step(ctx, "b", errDeclined, options)
	})
}

func TestALongStepBackoffSuspendsTheTask(t *testing.T) {
	broker, worker, s := penstocktest.Start(t), newOrderWorker(), &script{}
	client, ctx := broker.Client(), t.Context()
	durableTask.Handle(worker, func(ctx context.Context, _ *penstock.Task, _ penstock.None) (any, error) {
		policy := penstock.RetryPolicy{MaxAttempts: 2, InitialBackoff: time.Hour, Jitter: new(0.0)}
		return nil, s.step(ctx, "a", errDeclined, penstock.RunOptions{Retry: policy})
	})
	broker.Work(worker)
	id := must(durableTask.Enqueue(ctx, client, penstock.None{}))(t)
	eventually(func() bool { return must(client.Get(ctx, id))(t).State == penstock.Blocked })
	broker.Advance(time.Hour)
	must(client.Wait(ctx, id))(t)
	if step := must(client.GetWorkflow(ctx, id))(t).Steps[0]; step.Attempts != 2 || step.State != "failed" {
		t.Errorf("got %+v", step)
	}
}

func TestAReplayDoesNotRetryAStepThatParallelHasAbandoned(t *testing.T) {
	broker, s := penstocktest.Start(t), &script{}
	policy := penstock.RetryPolicy{InitialBackoff: time.Hour, Jitter: new(0.0)}
	runDurable(t, broker, newOrderWorker(), `completed "ac"`, func(ctx context.Context) (any, error) {
		s.run++
		_ = penstock.Parallel(ctx, func(ctx context.Context) error {
			return s.step(ctx, "a", errDeclined, penstock.RunOptions{Retry: policy})
		}, func(ctx context.Context) error {
			_, err := penstock.Step(ctx, "b", func(context.Context) (int, error) { return 0, errDeclined })
			return err
		})
		err := s.step(ctx, "c", nil)
		broker.Advance(time.Hour)
		return s.effects, errors.Join(err, s.once(errReplay))
	}, penstock.MaxAttempts(2))
}

func TestStepOptionsAreCheckedBeforeTheBody(t *testing.T) {
	expectScript(t, "rejected .*max_attempts.*", "", func(ctx context.Context, s *script) (any, error) {
		return nil, s.step(ctx, "a", nil, penstock.RunOptions{MaxAttempts: -1})
	})
}

func TestStepTimeoutEndsABodyThatIgnoresIt(t *testing.T) {
	expectScript(t, "completed true", "b", func(ctx context.Context, s *script) (any, error) {
		release := make(chan struct{})
		defer close(release) // a stuck body would delay the retry
		_, err := penstock.Step(ctx, "a", func(context.Context) (any, error) { return <-release, nil }, penstock.RunOptions{Timeout: time.Millisecond})
		return err == penstock.ErrStepTimeout, errors.Join(s.step(ctx, "b", nil), s.once(errReplay))
	})
}

func TestAContextDeadlineAroundStepsExpiresAgainInAReplay(t *testing.T) {
	expectScript(t, "completed true", "d", func(ctx context.Context, s *script) (any, error) {
		limited, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_, _ = penstock.Step(limited, "a", func(ctx context.Context) (any, error) { return <-ctx.Done(), nil })
		late := s.step(limited, "c", nil)
		return late != nil && late == limited.Err(), errors.Join(s.step(ctx, "d", nil), s.once(errReplay))
	})
}
