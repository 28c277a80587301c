package penstock

import (
	"context"
	"errors"
	"fmt"

	"penstock.internal/penstock/internal/hook"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/session"
)

// Hooks are optional callbacks of a worker. A panic in OnStart fails the start; a panic in another hook is logged.
type Hooks struct {
	// OnStart runs before the worker connects. An error fails the start. Stop, and a signal during Run, cancel its context.
	OnStart func(ctx context.Context) error
	// OnStop runs once after the worker has drained, before Stop, Wait and Run return.
	OnStop func(ctx context.Context)
	// OnFailed runs on its own goroutine after each failed attempt, including rejections and run timeouts.
	OnFailed func(ctx context.Context, task *Task, err error)
	// OnDead runs after OnFailed if the task was rejected or has no attempt left. It cannot run when the broker decides
	// that a task is dead: it expired, was dropped or quarantined, exceeded its life timeout, or its last attempt was lost
	// with the worker or had a follow-up task rejected. Client.Subscribe reports those too.
	OnDead func(ctx context.Context, task *Task, err error)
}

func (w *Worker) onStart(ctx context.Context) error {
	if hook := w.options.Hooks.OnStart; hook != nil {
		if err := protect(func() error { return hook(ctx) }); err != nil {
			return fmt.Errorf("penstock: the OnStart hook failed: %w", err)
		}
	}
	return nil
}

func (w *Worker) onStop(ctx context.Context) {
	if hook := w.options.Hooks.OnStop; hook != nil {
		w.callHook(ctx, "OnStop", func() { hook(ctx) })
	}
}

// onFailure starts the hooks of a failed attempt. Under the lock.
func (w *Worker) onFailure(run *session.Run, failure *pb.TaskOutcome_Failed) {
	hooks := w.options.Hooks
	lastAttempt := run.IsLastAttempt()
	if journal := run.Value.(*taskContext).journal.Load(); journal != nil && journal.Progressed() {
		lastAttempt = run.Delivery.MaxAttempts == 1
	}
	dead := hooks.OnDead != nil && (failure.Reject || lastAttempt)
	if hooks.OnFailed == nil && !dead {
		return
	}
	err := run.Value.(*taskContext).failure
	if run.TimedOut() {
		err = ErrRunTimeout
	} else if err == nil {
		err = errors.New(failure.Error.Message)
	}
	w.hooks++
	go func() {
		defer w.tell(func(*session.Core) { w.hooks-- })
		if text, ok := errorText(err); !ok {
			err = errors.New(text)
		}
		task := newTask(w, run)
		task.ended = true
		ctx := context.WithValue(w.base, taskKey{}, task)
		if hook.Extract != nil {
			ctx = hook.Extract(ctx, task.Headers)
		}
		if hooks.OnFailed != nil {
			w.callHook(ctx, "OnFailed", func() { hooks.OnFailed(ctx, task, err) })
		}
		if dead {
			w.callHook(ctx, "OnDead", func() { hooks.OnDead(ctx, task, err) })
		}
	}()
}

func (w *Worker) callHook(ctx context.Context, name string, call func()) {
	if err := protect(func() error { call(); return nil }); err != nil {
		w.options.Logger.ErrorContext(ctx, "penstock: a hook panicked", errorFields(err, "hook", name)...)
	}
}
