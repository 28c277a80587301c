package penstock_test

import (
	"context"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func withTimeout(timeout time.Duration, inner scriptHandler) scriptHandler {
	return func(ctx context.Context, s *script) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return inner(ctx, s)
	}
}

func withCancel(inner scriptHandler) scriptHandler {
	return func(ctx context.Context, s *script) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return inner(ctx, s)
	}
}

func withoutCancel(inner scriptHandler) scriptHandler {
	return func(ctx context.Context, s *script) error { return inner(context.WithoutCancel(ctx), s) }
}

func inSequence(parts ...scriptHandler) scriptHandler {
	return func(ctx context.Context, s *script) error {
		for _, part := range parts {
			if err := part(ctx, s); err != nil {
				return err
			}
		}
		return nil
	}
}

func callPack(ctx context.Context, _ *script) error {
	_, err := penstock.Call(ctx, "m", Pack, "pen")
	return err
}

// underTimeouts runs a handler with a run timeout of an hour, and with middleware timeouts on both sides of that.
func underTimeouts(t *testing.T, want string, handle scriptHandler) {
	for _, timeout := range []time.Duration{0, 30 * time.Minute, 2 * time.Hour} {
		worker := newOrderWorker()
		if timeout > 0 {
			worker.Use(func(next penstock.Handler) penstock.Handler {
				return func(ctx context.Context, task *penstock.Task) (penstock.Payload, error) {
					ctx, cancel := context.WithTimeout(ctx, timeout)
					defer cancel()
					return next(ctx, task)
				}
			})
		}
		runDurable(t, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true}), worker, want, func(ctx context.Context) (any, error) {
			return 1, handle(ctx, &script{})
		}, penstock.RunTimeout(time.Hour))
	}
}

func TestANativeTimeoutAroundAWaitIsRefused(t *testing.T) {
	for _, timeout := range []time.Duration{time.Minute, 24 * time.Hour} {
		for name, handle := range map[string]scriptHandler{
			"a call":            withTimeout(timeout, callPack),
			"a map":             withTimeout(timeout, mapOver("pen")),
			"after a step":      withTimeout(timeout, inSequence(inOrder("a"), inParallel(inOrder("b")), callPack)),
			"around Parallel":   withTimeout(timeout, inParallel(inParallel(withCancel(callPack)))),
			"inside Parallel":   inParallel(inOrder("a"), withTimeout(timeout, callPack)),
			"between Parallels": inParallel(withTimeout(timeout, inParallel(callPack))),
			"detached":          withoutCancel(withTimeout(timeout, callPack)),
		} {
			t.Run(name+" "+timeout.String(), func(t *testing.T) { underTimeouts(t, `rejected .*step "m": .*Select with After.*`, handle) })
		}
	}
}

func TestAWaitAcceptsAContextWithoutATimeout(t *testing.T) {
	limitedStep := withTimeout(24*time.Hour, inOrder("a"))
	limitedBody := func(ctx context.Context, _ *script) error {
		_, err := penstock.Step(ctx, "a", func(context.Context) (any, error) {
			return nil, withTimeout(time.Minute, inSequence())(ctx, nil)
		}, penstock.RunOptions{Timeout: time.Minute})
		return err
	}
	inIterator := func(ctx context.Context, _ *script) error {
		_, err := penstock.MapSeq2(ctx, "all", Pack, func(yield func(string, error) bool) { yield("pen", callPack(ctx, nil)) })
		return err
	}
	for name, handle := range map[string]scriptHandler{
		"in the iterator of a map":     withCancel(inIterator),
		"cancellable":                  withCancel(callPack),
		"after a timeout in a body":    withCancel(inSequence(limitedBody, callPack)),
		"after a timeout of a step":    inSequence(limitedStep, callPack),
		"after a timeout in a branch":  withCancel(inSequence(inParallel(limitedStep), callPack)),
		"beside a timeout in a branch": withCancel(inParallel(limitedStep, withCancel(callPack))),
		"detached from a timeout":      withTimeout(24*time.Hour, inParallel(withoutCancel(withCancel(callPack)))),
	} {
		t.Run(name, func(t *testing.T) { underTimeouts(t, "completed 1", handle) })
	}
}

func TestAWaitInMiddlewareIgnoresTheTimeoutOfInnerMiddleware(t *testing.T) {
	for want, wait := range map[string]scriptHandler{"completed 1": callPack, "rejected .*Select with After.*": withTimeout(24*time.Hour, callPack)} {
		worker := newOrderWorker()
		worker.Use(func(next penstock.Handler) penstock.Handler {
			return func(ctx context.Context, task *penstock.Task) (penstock.Payload, error) {
				limited, cancel := context.WithTimeout(ctx, time.Minute)
				defer cancel()
				result, err := next(limited, task)
				if err == nil && task.Parent == nil {
					err = wait(ctx, nil)
				}
				return result, err
			}
		})
		runDurable(t, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true}), worker, want, returning[any](1), penstock.RunTimeout(time.Hour))
	}
}

func TestOnlyABranchCanCancelAWait(t *testing.T) {
	var cancel context.CancelFunc
	interrupt := func(next penstock.EnqueueFunc) penstock.EnqueueFunc {
		cancel() // as a timer would, once the wait has begun
		return next
	}
	worker := penstock.NewWorker(penstock.WorkerOptions{EnqueueMiddleware: []penstock.EnqueueMiddleware{interrupt}})
	runDurable(t, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true}), worker, "stopped invalid_step m: .*Select.*", func(ctx context.Context) (any, error) {
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		return callPack(ctx, nil) == context.Canceled, nil
	})
}
