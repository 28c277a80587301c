package penstock

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// ErrStepTimeout is the error of a step that exceeded RunOptions.Timeout. It wraps context.DeadlineExceeded.
var ErrStepTimeout = fmt.Errorf("the step timed out: %w", context.DeadlineExceeded)

// ErrStepInterrupted is the error of a step with MaxAttempts 1 whose run ended before its outcome was stored. The body may
// or may not have had its effect, and does not start again.
var ErrStepInterrupted = errors.New("the step was interrupted, and may have had its effect")

// RunOptions give a Step its own retries and timeout, which apply before the handler sees an error.
type RunOptions struct {
	// MaxAttempts includes the first attempt, and overrides Retry.MaxAttempts. Without it and Retry, the handler sees the
	// first error. With 1, the body starts at most once; see ErrStepInterrupted.
	MaxAttempts int
	// Retry sets the backoff. One of more than a second suspends the task.
	Retry RetryPolicy
	// Timeout limits each attempt. A body that ignores the end of its context counts as a stuck handler, and delays the
	// next attempt until it returns. Default: none.
	Timeout time.Duration
	// NamedCosts are the estimated amounts that each attempt uses, as in the TaskOption. The attempt waits until the task's
	// throttles have room for them, and Task.ReportCost corrects them.
	NamedCosts map[string]int64
}

// policy validates the options, and returns nil if the step has no retries of its own.
func (o RunOptions) policy() (*pb.RetryPolicy, error) {
	if o.Timeout < 0 {
		return nil, invalid("Timeout", "must not be negative, got %v", o.Timeout)
	}
	if o.Retry.MaxAttempts = orDefault(o.MaxAttempts, o.Retry.MaxAttempts); o.Retry == (RetryPolicy{}) {
		return nil, nil
	}
	policy := &pb.RetryPolicy{}
	if err := shape.Write(o.Retry, policy); err != nil {
		return nil, err
	}
	return policy, checkPolicy(policy)
}

// Step runs body on its own goroutine and stores the outcome, unless an earlier run of the task has done so. It returns the
// decoded stored value, or the error of body. If the handler returns that error, the retry runs body again. If the handler
// continues with another step, the failure is final and later runs get it too; see RegisterErrors. The name must be unique
// within the task.
func Step[T any](ctx context.Context, name string, body func(ctx context.Context) (T, error), options ...RunOptions) (zero T, _ error) {
	value, replayed, err := runStep(ctx, name, func(ctx context.Context) (any, error) { return body(ctx) }, last(options))
	if err != nil {
		return zero, err
	}
	result, err := decodeResult[T](ctx, name, value)
	if err != nil || !replayed {
		return result, err
	}
	if err := checkUnknown[T](RejectUnknownFields, "its stored result", payloadOf(value)); err != nil {
		return zero, TaskFrom(ctx).journal().Mismatch(ctx, name, err.Error()+", or roll back the code")
	}
	return result, nil
}

type stepBody func(context.Context) (any, error)

func runStep(ctx context.Context, name string, body stepBody, options RunOptions) (_ *pb.StepValue, replayed bool, _ error) {
	s, err := beginStep(ctx, durable.Spec{Name: name, Kind: pb.StepKind_STEP_KIND_RUN})
	if err != nil {
		return nil, false, err
	}
	defer s.End()
	var failure *stepFailure
	if s.IsNew() {
		if failure, err = s.runAttempts(ctx, body, options); err != nil {
			return nil, false, err
		}
	}
	step, err := s.Await()
	if err != nil {
		return nil, false, err
	}
	if step.State == pb.StepState_STEP_STATE_COMPLETED {
		return step.Result, !s.IsNew(), s.addFollowUps(step.FollowUps)
	}
	if failure == nil {
		failure = restoreFailure(step)
		if failure.CancelledAfter > 0 { // the handler may check ctx.Err()
			pause(ctx, failure.CancelledAfter+durable.Grace)
		}
	}
	return nil, false, failure.raise(s.Call)
}

// runAttempts runs the body until the step has ended. The failure is nil if it has completed.
func (s stepScope) runAttempts(ctx context.Context, body stepBody, options RunOptions) (*stepFailure, error) {
	policy, err := options.policy()
	if err != nil {
		return nil, s.journal.Refuse(s.Name, err.Error())
	}
	costs := &pb.TaskSpec{}
	if err := NamedCosts(options.NamedCosts).set(costs); err != nil {
		return nil, s.journal.Refuse(s.Name, "NamedCosts: "+err.Error())
	}
	start := &pb.ApplyStepRequest_Start{Once: policy.GetMaxAttempts() == 1, NamedCosts: costs.NamedCosts}
	for step := s.Stored; ; {
		if err := s.AwaitAttempt(start); err != nil {
			return nil, err
		}
		run, failure, err := s.attempt(ctx, body, options.Timeout)
		if err != nil {
			return nil, err
		}
		if failure != nil {
			if err := s.describeFailure(ctx, run, failure, policy, step.GetAttempts()+1); err != nil {
				return nil, err
			}
		}
		if step, err = s.Apply(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Run_{Run: run}}); err != nil {
			return nil, err
		}
		if step.State != pb.StepState_STEP_STATE_PENDING {
			return failure, nil
		}
		if failure != nil && failure.returned != nil {
			if err := s.awaitBody(failure.returned); err != nil {
				return nil, err
			}
		}
	}
}

// attempt runs the body once. After an error, there is nothing to store.
func (s stepScope) attempt(ctx context.Context, body stepBody, timeout time.Duration) (*pb.ApplyStepRequest_Run, *stepFailure, error) {
	if s.task.context().Err() != nil {
		return nil, nil, context.Cause(s.task.context())
	}
	run, start := &pb.ApplyStepRequest_Run{}, time.Now()
	if ctx.Err() != nil {
		return run, &stepFailure{err: context.Cause(ctx)}, nil
	}
	value, running, failure := s.runBody(ctx, body, timeout)
	followUps, valid := running.End()
	run.Duration = durationpb.New(time.Since(start))
	switch halt := s.journal.Halted(); {
	case !valid || failure != nil && halt != nil && includesError(failure.cause(), halt):
		return nil, nil, halt
	case failure != nil && s.task.context().Err() != nil:
		return nil, nil, failure.err
	case failure != nil:
		return run, failure, nil
	case context.Cause(s.task.context()) == ErrWorkerStops: // its work may be partial
		return nil, nil, ErrWorkerStops
	}
	result, err := encodeResult(value)
	if err != nil {
		return nil, nil, s.journal.Refuse(s.Name, err.Error())
	}
	run.Result, run.FollowUps = result.stepValue(), followUps
	return run, nil, nil
}

// describeFailure adds the error to a request, and the policy if that applies to the error.
func (s stepScope) describeFailure(ctx context.Context, run *pb.ApplyStepRequest_Run, failure *stepFailure, policy *pb.RetryPolicy, attempt uint32) error {
	once, cancelled := policy.GetMaxAttempts() == 1, ctx.Err() != nil
	decided := findError[*decision](failure.cause())
	if cancelled {
		failure.CancelledAfter = time.Since(s.task.context().start)
	}
	switch {
	case once && decided != nil && (decided.kind == snooze || decided.kind == release): // the body asks to run again
		if _, err := s.Apply(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Start_{Start: &pb.ApplyStepRequest_Start{}}}); err != nil {
			return err
		}
	case once && s.HasStartedBody() || policy != nil && !cancelled && (decided == nil || decided.kind == retryAfter):
		run.RetryPolicy, run.Attempt, failure.Retried = policy, attempt, true
		if decided != nil {
			failed := outcomeOf(Payload{}, decided).GetFailed()
			run.RetryAfter, run.Cool = failed.GetRetryAfter(), failed.GetCool()
		}
	}
	if err := failure.encode(run, s.task.worker); err != nil {
		return s.journal.Refuse(s.Name, err.Error())
	}
	return nil
}

// runBody returns when the body has returned or timed out.
func (s stepScope) runBody(ctx context.Context, body stepBody, timeout time.Duration) (any, *durable.Body, *stepFailure) {
	var expired <-chan time.Time
	cancel := func(error) {}
	if timeout > 0 {
		// If the run's deadline is earlier, the context has no timer, but another branch may still move that deadline.
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
		var stop context.CancelFunc
		ctx, stop = context.WithTimeoutCause(ctx, timeout, ErrStepTimeout)
		defer stop()
		expired = time.After(timeout)
	}
	var value any
	failure := &stepFailure{err: errGoexit} // unless the body returns or panics
	running := s.StartBody(ctx, func(ctx context.Context) {
		defer func() {
			if failure.thrown = recover(); failure.thrown != nil {
				failure.err = &panicError{message: panicText(failure.thrown), stack: string(debug.Stack())}
			}
		}()
		if value, failure.err = body(ctx); failure.err == nil && s.task.context().reports.attaching.Load() != nil {
			failure.err = s.task.checkAttached(s.journal.BodyOf(ctx))
		}
	})
	select {
	case <-running.Done:
	case <-expired:
		if deadline, _ := ctx.Deadline(); time.Until(deadline) > 0 {
			cancel(ErrStepTimeout)
		}
		<-ctx.Done()
		return nil, running, &stepFailure{err: ErrStepTimeout, returned: running.Done}
	}
	switch {
	case failure.err == nil:
		return value, running, nil
	case failure.err == errGoexit:
		runtime.Goexit()
	case context.Cause(ctx) == ErrStepTimeout:
		failure = &stepFailure{err: ErrStepTimeout}
	}
	return nil, running, failure
}

// awaitBody keeps an attempt from starting beside a body that has timed out. If the body is stuck, the run ends, and the
// broker holds the task back until the body has returned.
func (s stepScope) awaitBody(returned <-chan struct{}) error {
	var stuck <-chan time.Time
	if s.task.worker.backend == nil { // a test queue holds no task back
		stuck = time.After(durable.Grace)
	}
	select {
	case <-returned:
		return nil
	case <-s.task.context().Done():
		return context.Cause(s.task.context())
	case <-stuck:
		return s.journal.FailAttempt(&decision{err: ErrSuspended, kind: snooze})
	}
}

func (s stepScope) addFollowUps(specs []*pb.TaskSpec) error {
	for _, spec := range specs {
		if err := s.task.appendFollowUp(spec); err != nil {
			return s.journal.Refuse(s.Name, err.Error())
		}
	}
	return nil
}
