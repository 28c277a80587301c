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
	// OnDead runs in one worker for each task of its queues and types that becomes dead, whatever the cause. It follows
	// OnFailed if an attempt of this worker was the cause.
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

// onFailure logs a failed attempt and starts its hook. Under the lock.
func (w *Worker) onFailure(run *session.Run, failure *pb.TaskOutcome_Failed) {
	w.logOtherFailure(run, failure)
	if hook := w.options.Hooks.OnFailed; hook != nil {
		w.startHook("OnFailed", run, failure, hook)
	}
}

// onSettled starts the hook of a dead task. Under the lock.
func (w *Worker) onSettled(run *session.Run, outcome *pb.TaskOutcome, verdict session.Verdict) {
	w.logVerdict(run, outcome, verdict)
	hook, failure := w.options.Hooks.OnDead, outcome.GetFailed()
	if hook == nil || verdict == session.Discarded {
		return
	}
	// If a stop makes its task dead, the broker sends that task. A test queue fails every stopped task.
	fatal := failure != nil && (failure.Stop == 0 || w.backend != nil) && isFatal(run, failure)
	switch {
	case fatal && verdict != session.Unknown:
		w.startHook("OnDead", run, failure, hook)
	case fatal:
		w.startHook("OnDead", run, failure, func(ctx context.Context, task *Task, err error) {
			if w.diedOfAttempt(ctx, task) {
				hook(ctx, task, err)
			}
		})
	}
}

// onDeadTask starts the hook for a task that the broker has sent. These calls run one at a time. Under the lock.
func (w *Worker) onDeadTask(dead *pb.DeadTask) {
	var err error
	switch cause := dead.Error; cause.GetType() {
	case "interrupted":
		err = ErrWorkerStops
	case "timeout":
		err = ErrRunTimeout
	default:
		err = fmt.Errorf("%s: %s", cause.GetType(), cause.GetMessage())
	}
	run := session.Ended(dead.Task)
	own := newTaskContext(w.base, run)
	own.reports.end(errRunEnded)
	run.Value = own
	w.lastDeadHook = w.callAfter(w.lastDeadHook, "OnDead", run, err, w.options.Hooks.OnDead)
}

// diedOfAttempt asks the broker.
func (w *Worker) diedOfAttempt(ctx context.Context, task *Task) bool {
	response := &pb.GetTaskResponse{}
	if err := w.call(ctx, "TaskService/GetTask", &pb.GetTaskRequest{TaskId: task.ID}, response); err != nil {
		w.options.Logger.Error("penstock: cannot confirm that a task is dead, so OnDead does not run; use OnDeadEvent", "task", task.ID, "error", err)
	}
	return response.Task.GetState() == pb.TaskState_TASK_STATE_DEAD && int(response.Task.Attempt) <= task.Attempt
}

// startHook calls a hook after the run's previous one. Under the lock.
func (w *Worker) startHook(name string, run *session.Run, failure *pb.TaskOutcome_Failed, call func(context.Context, *Task, error)) {
	own := run.Value.(*taskContext)
	err := own.failure
	switch {
	case run.TimedOut():
		err = ErrRunTimeout
	case err == nil:
		err = errors.New(failure.Error.Message)
	}
	own.lastHook = w.callAfter(own.lastHook, name, run, err, call)
}

// callAfter calls a hook once previous, which may be nil, is closed. Its result is closed after that call. Under the lock.
func (w *Worker) callAfter(previous chan struct{}, name string, run *session.Run, err error, call func(context.Context, *Task, error)) chan struct{} {
	done := make(chan struct{})
	w.hooks++
	go func() {
		defer w.tell(func(*session.Core) { w.hooks-- })
		defer close(done)
		if previous != nil {
			<-previous
		}
		if text, ok := errorText(err); !ok {
			err = errors.New(text)
		}
		task := newTask(w, run)
		task.ended = true
		ctx := context.WithValue(w.base, taskKey{}, task)
		if hook.Extract != nil {
			ctx = hook.Extract(ctx, task.Headers)
		}
		w.callHook(ctx, name, func() { call(ctx, task, err) })
	}()
	return done
}

func (w *Worker) callHook(ctx context.Context, name string, call func()) {
	if err := protect(func() error { call(); return nil }); err != nil {
		w.options.Logger.ErrorContext(ctx, "penstock: a hook panicked", errorFields(err, "hook", name)...)
	}
}
