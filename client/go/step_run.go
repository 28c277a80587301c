package penstock

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
	"penstock.internal/penstock/internal/warning"
)

// ErrStepTimeout is the error of a step that exceeded RunOptions.Timeout. It wraps context.DeadlineExceeded.
var ErrStepTimeout = fmt.Errorf("the step timed out: %w", context.DeadlineExceeded)

// RunOptions give a Step its own retries and timeout, which apply before the handler sees an error.
type RunOptions struct {
	// MaxAttempts includes the first attempt, and overrides Retry.MaxAttempts. Without it and Retry, the handler sees the
	// first error.
	MaxAttempts int
	// Retry sets the backoff. One of more than a second suspends the task.
	Retry RetryPolicy
	// Timeout limits each attempt. A body that ignores the end of its context counts as a stuck handler, and delays the
	// next attempt until it returns. Default: none.
	Timeout time.Duration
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
	value, err := runStep(ctx, name, func(ctx context.Context) (any, error) { return body(ctx) }, last(options))
	if err != nil {
		return zero, err
	}
	result, err := decodeStepValue[T](ctx, name, value)
	if task := TaskFrom(ctx); err == nil && task.run.Delivery.HasSteps {
		err = checkUnknown[T](task, "the stored result of step "+name, Payload{value.GetData(), value.GetContentType()})
	}
	return result, err
}

type stepBody func(context.Context) (any, error)

func runStep(ctx context.Context, name string, body stepBody, options RunOptions) (*pb.StepValue, error) {
	s, err := beginStep(ctx, name, pb.StepKind_STEP_KIND_RUN)
	if err != nil {
		return nil, err
	}
	defer s.End()
	var failure *stepFailure
	if s.IsNew() {
		if failure, err = s.runAttempts(ctx, body, options); err != nil {
			return nil, err
		}
	}
	step, err := s.Await()
	if err != nil {
		return nil, err
	}
	if step.State == pb.StepState_STEP_STATE_COMPLETED {
		if !s.IsNew() {
			err = s.addFollowUps(step.FollowUps)
		}
		return step.Result, err
	}
	if failure == nil {
		failure = restoreFailure(step)
		if failure.CancelledAfter > 0 { // the handler may check ctx.Err()
			pause(ctx, failure.CancelledAfter+durable.Grace)
		}
	}
	return nil, failure.raise(s.Call)
}

// runAttempts runs the body until the step has ended. The failure is nil if it has completed.
func (s stepScope) runAttempts(ctx context.Context, body stepBody, options RunOptions) (*stepFailure, error) {
	policy, err := options.policy()
	if err != nil {
		return nil, s.journal.Reject(s.Name, err.Error())
	}
	if err := s.Prepare(); err != nil {
		return nil, err
	}
	if policy.GetMaxAttempts() == 1 && s.task.MaxAttempts != 1 {
		defer s.watchShutdown()()
	}
	for step := s.Stored; ; {
		if err := s.AwaitRetry(); err != nil {
			return nil, err
		}
		start := time.Now()
		value, followUps, failure := s.runBody(ctx, body, options.Timeout)
		run := &pb.ApplyStepRequest_Run{Duration: durationpb.New(time.Since(start)), FollowUps: followUps}
		switch {
		case failure == nil && context.Cause(s.task.context()) == ErrWorkerStops: // its work may be partial
			return nil, ErrWorkerStops
		case failure == nil:
			var result Payload
			result, err = encodeResult(value)
			run.Result = result.stepValue()
		case s.task.context().Err() != nil:
			return nil, failure.err
		default:
			if ctx.Err() != nil {
				failure.CancelledAfter = time.Since(s.task.context().start.Time)
			} else if run.RetryPolicy = policyFor(failure.cause(), policy); run.RetryPolicy != nil {
				run.Attempt, failure.Retried = step.GetAttempts()+1, true
			}
			err = failure.encode(run, s.task.worker)
		}
		if err != nil {
			return nil, s.journal.Reject(s.Name, err.Error())
		}
		if step, err = s.Apply(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Run_{Run: run}}); err != nil {
			return nil, err
		}
		if step.State != pb.StepState_STEP_STATE_PENDING {
			return failure, s.addFollowUps(followUps)
		}
		if failure != nil && failure.returned != nil {
			if err := s.awaitBody(failure.returned); err != nil {
				return nil, err
			}
		}
	}
}

// watchShutdown warns as soon as a shutdown interrupts the step, because its body may never return.
func (s stepScope) watchShutdown() (stop func()) {
	run := s.task.context()
	check := sync.OnceFunc(func() {
		if context.Cause(run) == ErrWorkerStops {
			s.task.warn(warning.InterruptedStep, fmt.Sprintf("step %q: a shutdown interrupted it, so it may run again despite MaxAttempts 1; to run it at most once, call a child task with MaxAttempts(1)", s.Name))
		}
	})
	unregister := context.AfterFunc(run, check)
	return func() { unregister(); check() }
}

// policyFor returns the policy under which an error is retried, or nil.
func policyFor(err error, policy *pb.RetryPolicy) *pb.RetryPolicy {
	decided := findError[*decision](err)
	if decided == nil || policy == nil {
		return policy
	}
	if decided.kind != retryAfter {
		return nil
	}
	delay := durationpb.New(min(max(decided.delay, time.Millisecond), month))
	return &pb.RetryPolicy{MaxAttempts: policy.MaxAttempts, InitialBackoff: delay, MaxBackoff: delay, Jitter: proto.Float64(0)}
}

// runBody runs one attempt.
func (s stepScope) runBody(ctx context.Context, body stepBody, timeout time.Duration) (any, []*pb.TaskSpec, *stepFailure) {
	if ctx.Err() != nil {
		return nil, nil, &stepFailure{err: context.Cause(ctx)}
	}
	ctx = context.WithValue(ctx, stepBodyKey{}, s.task)
	var expired <-chan time.Time
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, ErrStepTimeout)
		defer cancel()
		expired = time.After(timeout)
	}
	var value any
	failure := &stepFailure{err: errGoexit} // unless the body returns or panics
	running := s.journal.StartBody(ctx, s.Name, func(ctx context.Context) {
		defer func() {
			if failure.thrown = recover(); failure.thrown != nil {
				failure.err = &panicError{panicText(failure.thrown), string(debug.Stack())}
			}
		}()
		value, failure.err = body(ctx)
	})
	defer running.End()
	select {
	case <-running.Done:
	case <-expired:
		<-ctx.Done()
		return nil, nil, &stepFailure{err: ErrStepTimeout, returned: running.Done}
	}
	switch {
	case failure.err == nil:
		return value, running.FollowUps(), nil
	case failure.err == errGoexit:
		runtime.Goexit()
	case context.Cause(ctx) == ErrStepTimeout:
		failure = &stepFailure{err: ErrStepTimeout}
	}
	return nil, nil, failure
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
		s.journal.FailAttempt(&decision{err: ErrSuspended, kind: snooze})
		return s.journal.Err()
	}
}

func (s stepScope) addFollowUps(specs []*pb.TaskSpec) error {
	for _, spec := range specs {
		if err := s.task.appendFollowUp(spec); err != nil {
			return s.journal.Reject(s.Name, err.Error())
		}
	}
	return nil
}
