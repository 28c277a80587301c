package penstock_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestADrainReleasesAWorkflowBetweenItsSteps(t *testing.T) {
	broker, s, first := penstocktest.Start(t), &script{}, penstock.NewWorker(penstock.WorkerOptions{DrainGrace: time.Hour})
	drained := make(chan none)
	handle := func(ctx context.Context, _ *penstock.Task, _ none) (any, error) {
		_, _ = penstock.Step(ctx, "a", func(context.Context) (any, error) {
			s.note("a")
			first.Drain()
			close(drained)
			return nil, errDeclined
		})
		return "done", s.step(ctx, "b", nil)
	}
	durableTask.Handle(first, handle)
	broker.Work(first)
	id := must(durableTask.Enqueue(t.Context(), broker.Client(), none{}))(t)
	<-drained
	first.Stop()
	s.note("|")
	second := penstock.NewWorker(penstock.WorkerOptions{})
	durableTask.Handle(second, handle)
	broker.Work(second)
	if got := must(durableTask.Result(t.Context(), broker.Client(), id))(t); got != "done" || s.effects != "a|b" {
		t.Errorf("got %v after %q", got, s.effects)
	}
}

func TestAStoredStepRestartsTheRunTimeout(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		runDurable(t, backend, newOrderWorker(), "completed true", func(ctx context.Context) (any, error) {
			var before time.Time
			_, err := penstock.Step(ctx, "a", func(ctx context.Context) (any, error) {
				before, _ = ctx.Deadline()
				return nil, nil
			})
			after, _ := ctx.Deadline()
			return after.After(before), err
		}, penstock.RunTimeout(time.Hour))
	})
}

func TestAStepWithOneAttemptStartsAtMostOnce(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		var starts atomic.Int32
		runDurable(t, backend, newOrderWorker(), "completed 1", func(ctx context.Context) (any, error) {
			_, err := penstock.Step(ctx, "charge", func(ctx context.Context) (any, error) {
				starts.Add(1)
				return <-ctx.Done(), ctx.Err()
			}, penstock.RunOptions{MaxAttempts: 1})
			if err == penstock.ErrStepInterrupted {
				return starts.Load(), nil
			}
			return nil, err
		}, penstock.RunTimeout(2*time.Second), penstock.Retry(quickRetries))
	})
}

func TestAStepWithOneAttemptRunsAgainOnlyIfItAsksTo(t *testing.T) {
	options := penstock.RunOptions{MaxAttempts: 1}
	expectScript(t, "completed 3", "aab", func(ctx context.Context, s *script) (any, error) {
		if err := s.step(ctx, "a", s.once(penstock.Release()), options); err != nil {
			return nil, err
		}
		if err := s.step(ctx, "b", penstock.Reject(errDeclined), options); s.run == 2 && errors.Is(err, errDeclined) {
			return nil, errReplay
		}
		return s.run, nil
	})
}
