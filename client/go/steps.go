package penstock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/pb"
)

var (
	// ErrSuspended is returned by a step that has to wait. Return it from the handler, which frees the slot and runs again
	// from the top when the wait ends. If the handler ignores it, later steps return it too, and the task is still suspended.
	ErrSuspended = durable.ErrSuspended
	// ErrSignalTimeout is returned by WaitForSignal if no signal arrived in time. If the handler returns it, the task is
	// dead, because a retry would see the same timeout.
	ErrSignalTimeout = errors.New("no signal arrived before the timeout")
)

// Sleep returns ErrSuspended until the duration has passed since the task first reached this step. A negative duration
// means 0.
func Sleep(ctx context.Context, name string, duration time.Duration) error {
	return awaitStep(ctx, name, pb.StepKind_STEP_KIND_SLEEP, func(s stepScope) error {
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
// signal without a value yields an empty T.
func WaitForSignal[T any](ctx context.Context, name string, options ...SignalOptions) (zero T, _ error) {
	var value *pb.StepValue
	var timedOut bool
	err := awaitStep(ctx, name, pb.StepKind_STEP_KIND_SIGNAL, func(s stepScope) error {
		return s.create(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Signal_{Signal: last(options).wait(name)}})
	}, func(_ stepScope, step *pb.Step) { value, timedOut = step.Result, step.TimedOut })
	if timedOut {
		err = Reject(fmt.Errorf("step %s: %w", name, ErrSignalTimeout))
	}
	if err != nil {
		return zero, err
	}
	return decodeStepValue[T](ctx, name, value)
}

// Parallel runs each branch on its own goroutine and waits until all have returned. Pass the branch's context to its steps.
// Once a branch has failed, the others end at their next wait. Parallel returns the error or panic of the first listed branch
// that failed, or else ErrSuspended if any branch is waiting.
func Parallel(ctx context.Context, branches ...func(ctx context.Context) error) error {
	task, err := taskForSteps(ctx)
	if err != nil {
		return err
	}
	run := func(ctx context.Context, i int) error { return protect(func() error { return branches[i](ctx) }) }
	if ctx.Value(stepBodyKey{}) != task {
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

func (p Payload) stepValue() *pb.StepValue {
	return &pb.StepValue{Data: p.Bytes, ContentType: p.ContentType}
}

func decodeStepValue[T any](ctx context.Context, name string, value *pb.StepValue) (zero T, _ error) {
	if needsUnavailable(value.GetContentType(), &zero) {
		return zero, Reject(fmt.Errorf("a child of step %s completed, but %w", name, ErrResultUnavailable))
	}
	read := decode[T]
	if len(value.GetData()) == 0 {
		read = decodeInput[T]
	}
	payload := Payload{value.GetData(), value.GetContentType()}
	result, err := read(payload)
	if err != nil {
		return zero, Reject(fmt.Errorf("the result of step %s %w", name, err))
	}
	if message, ok := any(result).(proto.Message); ok {
		if task := TaskFrom(ctx); task.unknownFields() != IgnoreUnknownFields {
			if err := checkMessage(message.ProtoReflect().Type(), DefaultUnknownFields, "the result of step "+name, payload); err != nil {
				task.journal().FailAttempt(err) // an upgraded worker would not see this error
				return zero, err
			}
		}
	}
	return result, nil
}
