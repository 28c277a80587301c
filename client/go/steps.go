package penstock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/pb"
)

var (
	// ErrSuspended is returned by a step that has to wait. Return it from the handler, which frees the slot and runs again
	// from the top when the wait ends. The handler's context is cancelled. If the handler ignores the error, later steps
	// return it too, and the task is still suspended. It also matches the error of a step at a drain or a mismatch.
	ErrSuspended = durable.ErrSuspended
	// ErrSignalTimeout is returned by WaitForSignal if no signal arrived in time. If the handler returns it, the task is
	// dead, because a retry would see the same timeout.
	ErrSignalTimeout = errors.New("no signal arrived before the timeout")
)

// Sleep returns ErrSuspended until the duration has passed since the task first reached this step. A negative duration
// means 0.
func Sleep(ctx context.Context, name string, duration time.Duration) error {
	return awaitStep(ctx, durable.Spec{Name: name, Kind: pb.StepKind_STEP_KIND_SLEEP}, func(s stepScope) error {
		return s.create(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Sleep{Sleep: durationpb.New(max(duration, 0))}})
	}, func(stepScope, *pb.Step) {})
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
// signal without a value yields an empty T. If the value is no T and the handler returns that error, the workflow stops.
func WaitForSignal[T any](ctx context.Context, name string, options ...SignalOptions) (zero T, _ error) {
	var value *pb.StepValue
	var timedOut bool
	wait := last(options).wait(name)
	err := awaitStep(ctx, durable.Spec{Name: name, Kind: pb.StepKind_STEP_KIND_SIGNAL, Signal: wait.Name}, func(s stepScope) error {
		wait.Replaces = s.Replaces
		return s.create(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Signal_{Signal: wait}})
	}, func(_ stepScope, step *pb.Step) { value, timedOut = step.Result, step.TimedOut })
	if timedOut {
		err = Reject(fmt.Errorf("step %s: %w", name, ErrSignalTimeout))
	}
	if err != nil {
		return zero, err
	}
	result, err := decodeStored[T](value)
	if err != nil {
		return zero, undecodableSignal(name, err)
	}
	return result, checkEnumNames(ctx, name, result, value)
}

// Patched guards a change to the steps of a handler. It is false for a workflow that has passed this point with code that
// did not call it, and true for all others. Remove the call and the old path once no such workflow remains.
func Patched(ctx context.Context, name string) (bool, error) {
	task, err := taskForSteps(ctx, name)
	if err != nil {
		return false, err
	}
	return task.journal().Patched(ctx, name)
}

// Parallel runs each branch on its own goroutine and waits until all have returned. Pass the branch's context to its steps.
// Once a branch has failed, the others end at their next wait. Parallel returns the error or panic of the first listed branch
// that failed, or ErrSuspended if the task is suspended. No step returns while any branch is outside a step.
func Parallel(ctx context.Context, branches ...func(ctx context.Context) error) error {
	task, err := taskForSteps(ctx, "(Parallel)")
	if err != nil {
		return err
	}
	run := func(ctx context.Context, i int) error { return protect(func() error { return branches[i](ctx) }) }
	if !task.journal().IsInBody(ctx) {
		return task.journal().Parallel(ctx, len(branches), run, errGoexit)
	}
	// Inside a body, the branches are ordinary goroutines.
	errs := slices.Repeat([]error{errGoexit}, len(branches))
	var group sync.WaitGroup
	for i := range branches {
		group.Go(func() { errs[i] = run(ctx, i) })
	}
	group.Wait()
	return cmp.Or(errs...)
}
