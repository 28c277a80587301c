package penstock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/pb"
)

var (
	// ErrSuspended is returned by a step that has to wait. Return it from the handler, which frees the slot and runs again
	// from the top when the wait ends. If the handler ignores it, later steps return it too, and the task is still suspended.
	ErrSuspended error = &suspension{}
	// ErrSignalTimeout is returned by WaitForSignal if no signal arrived in time. If the handler returns it, the task is
	// dead, because a retry would see the same timeout.
	ErrSignalTimeout = errors.New("no signal arrived before the timeout")
)

type suspension struct{}

func (*suspension) Error() string { return "penstock: the task is suspended until a step ends" }

// Step runs body and stores its result, unless an earlier run of the task has done so. It always returns the decoded stored
// value. An error of body is returned unchanged. If the handler continues and is suspended, later runs get an error with the
// same message instead of running body. The name must be unique within the task.
func Step[T any](ctx context.Context, name string, body func(ctx context.Context) (T, error)) (T, error) {
	return stepResult[T](runStep(ctx, name, pb.StepKind_STEP_KIND_RUN, func(scope stepScope, _ *pb.Step) (*pb.Step, error) {
		start := time.Now()
		value, err := body(context.WithValue(ctx, stepBodyKey{}, scope.task))
		if err != nil {
			scope.deferFailure(name, err, time.Since(start))
			return nil, err
		}
		result, err := encodeResult(value)
		if err != nil {
			return nil, scope.journal.Reject(name, err.Error())
		}
		run := &pb.ApplyStepRequest_Run{Result: result.stepValue(), Duration: durationpb.New(time.Since(start))}
		step, err := scope.journal.Apply(&pb.ApplyStepRequest{Name: name, Action: &pb.ApplyStepRequest_Run_{Run: run}})
		if step.GetResultOmitted() { // only this run can have stored it
			step.Result, step.ResultOmitted = run.Result, false
		}
		return step, err
	}))
}

// Sleep returns ErrSuspended until the duration has passed since the task first reached this step. A negative duration
// means 0.
func Sleep(ctx context.Context, name string, duration time.Duration) error {
	_, _, err := runStep(ctx, name, pb.StepKind_STEP_KIND_SLEEP, func(scope stepScope, _ *pb.Step) (*pb.Step, error) {
		return scope.journal.Apply(&pb.ApplyStepRequest{Name: name, Action: &pb.ApplyStepRequest_Sleep{Sleep: durationpb.New(max(duration, 0))}})
	})
	return err
}

// SignalOptions configure a wait for a signal.
type SignalOptions struct {
	// Signal is the name of the signal. Default: the name of the step.
	Signal string
	// Timeout ends the wait. Default: none. With a negative timeout, only a buffered signal is received.
	Timeout time.Duration
}

func (o SignalOptions) wait(step string) *pb.ApplyStepRequest_Signal {
	wait := &pb.ApplyStepRequest_Signal{Name: orDefault(o.Signal, step)}
	if o.Timeout != 0 {
		wait.Timeout = durationpb.New(max(o.Timeout, 0))
	}
	return wait
}

// WaitForSignal returns the value of the oldest unread signal, ErrSuspended until there is one, or ErrSignalTimeout. A
// signal without a value yields an empty T.
func WaitForSignal[T any](ctx context.Context, name string, options ...SignalOptions) (T, error) {
	journal, step, err := runStep(ctx, name, pb.StepKind_STEP_KIND_SIGNAL, func(scope stepScope, _ *pb.Step) (*pb.Step, error) {
		return scope.journal.Apply(&pb.ApplyStepRequest{Name: name, Action: &pb.ApplyStepRequest_Signal_{Signal: last(options).wait(name)}})
	})
	if step.GetTimedOut() {
		err = Reject(fmt.Errorf("step %s: %w", name, ErrSignalTimeout))
	}
	return stepResult[T](journal, step, err)
}

// Parallel runs each branch on its own goroutine and waits until all have returned. A step that waits suspends only its own
// branch, provided that it gets the branch's context. Parallel returns the error or panic of the first listed branch that
// failed, or else ErrSuspended if any branch is waiting.
func Parallel(ctx context.Context, branches ...func(ctx context.Context) error) error {
	scope, err := scopeOf(ctx)
	if err != nil {
		return err
	}
	states, errs := make([]durable.Branch, len(branches)), make([]error, len(branches))
	var group sync.WaitGroup
	for i, branch := range branches {
		group.Go(func() {
			errs[i] = errGoexit // unless it returns
			errs[i] = protect(func() error { return branch(context.WithValue(ctx, branchKey{}, &states[i])) })
		})
	}
	group.Wait()
	for i, err := range errs {
		if err != nil && !states[i].Suspended() {
			return err
		}
	}
	for i := range states {
		scope.branch.Await(states[i].Awaited()...)
	}
	if scope.branch.Suspended() {
		return ErrSuspended
	}
	return nil
}

func (p Payload) stepValue() *pb.StepValue {
	return &pb.StepValue{Data: p.Bytes, ContentType: p.ContentType}
}

// stepResult decodes what runStep returned.
func stepResult[T any](journal *durable.Journal, step *pb.Step, err error) (zero T, _ error) {
	if err != nil {
		return zero, err
	}
	value, err := journal.Result(step)
	if err != nil {
		return zero, err
	}
	return decodeStepValue[T](step.Name, value)
}

func decodeStepValue[T any](name string, value *pb.StepValue) (zero T, _ error) {
	read := decode[T]
	if len(value.GetData()) == 0 {
		read = decodeInput[T]
	}
	result, err := read(Payload{value.GetData(), value.GetContentType()})
	if err != nil {
		return zero, Reject(fmt.Errorf("the result of step %s %w", name, err))
	}
	return result, nil
}
