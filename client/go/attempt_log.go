package penstock

import (
	"context"
	"errors"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/session"
)

// logHandlerFailure logs what a handler has returned. It runs without the lock, because an error's methods are user
// code. If the handler's context has ended, the core replaces the outcome, and logs it if it is a failure.
func (w *Worker) logHandlerFailure(ctx context.Context, run *session.Run, outcome *pb.TaskOutcome, err error) {
	if own, failure := run.Value.(*taskContext), outcome.GetFailed(); failure != nil && own.Err() == nil {
		own.logged.Store(failure)
		w.logFailure(ctx, run, failure, err)
	}
}

// logOtherFailure logs a failure that the core or the broker has caused, such as a timeout or an oversized result.
func (w *Worker) logOtherFailure(run *session.Run, failure *pb.TaskOutcome_Failed) {
	if run.Value.(*taskContext).logged.Load() != failure {
		w.logFailure(w.base, run, failure, errors.New(failure.Error.Message))
	}
}

// logVerdict logs the outcomes that are not failures, but do not have their usual effect.
func (w *Worker) logVerdict(run *session.Run, outcome *pb.TaskOutcome, verdict session.Verdict) {
	switch {
	case verdict == session.Discarded && outcome.GetCompleted() != nil:
		w.options.Logger.Warn("penstock: the broker discarded a result", errorFields(ErrLeaseLost, attemptFields(run)...)...)
	case verdict != session.Discarded && outcome.GetReleased().GetInterrupted() && run.Delivery.MaxAttempts == 1:
		w.logAttempt(w.base, run, errors.New("a shutdown interrupted the task's only attempt"), false)
	}
}

func (w *Worker) logFailure(ctx context.Context, run *session.Run, failure *pb.TaskOutcome_Failed, err error) {
	if failure.Stop == 0 {
		w.logAttempt(ctx, run, err, !isFatal(run, failure))
		return
	}
	w.options.Logger.ErrorContext(ctx, "penstock: a workflow stopped", errorFields(err, append(attemptFields(run), "step", failure.Step)...)...)
}

func (w *Worker) logAttempt(ctx context.Context, run *session.Run, err error, retry bool) {
	message := "penstock: an attempt failed"
	if !retry {
		message += ", and its task is dead"
	}
	w.options.Logger.ErrorContext(ctx, message, errorFields(err, append(attemptFields(run), "retry", retry)...)...)
}

func attemptFields(run *session.Run) []any {
	delivery := run.Delivery
	return []any{"task", delivery.TaskId, "type", delivery.Spec.Type, "attempt", int(delivery.Attempt), "queue", delivery.Spec.Queue}
}

// isFatal reports whether a failure makes its task dead.
func isFatal(run *session.Run, failure *pb.TaskOutcome_Failed) bool {
	if journal := run.Value.(*taskContext).journal.Load(); journal != nil && journal.Progressed() {
		return failure.Reject || run.Delivery.MaxAttempts == 1
	}
	return failure.Reject || run.IsLastAttempt()
}
