package penstock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/session"
)

// ErrChildFailed is what errors.Is finds in a ChildError.
var ErrChildFailed = errors.New("child failed")

// A ChildError reports that a child of Call or Map is dead, cancelled or deleted. If the handler returns it, wrapped or
// not, the task is dead without further attempts.
type ChildError struct {
	Step    string
	TaskID  string
	Failure TaskFailure
}

func newChildError(step, taskID string, failure *pb.TaskError) *ChildError {
	return &ChildError{step, taskID, TaskFailure{Type: failure.GetType(), Message: failure.GetMessage()}}
}

func (e *ChildError) Error() string {
	return fmt.Sprintf("step %s (task %s) failed: %s", e.Step, e.TaskID, e.Failure)
}

// Is matches ErrChildFailed.
func (e *ChildError) Is(target error) bool { return target == ErrChildFailed }

// Call enqueues a child task once. It returns ErrSuspended until the child has ended, and then its result or a *ChildError.
// With child.OnQueue(""), the child uses its parent's queue.
func Call[In, Out any](ctx context.Context, name string, child Definition[In, Out], in In, options ...TaskOption) (zero Out, _ error) {
	var value *pb.StepValue
	err := awaitStep(ctx, durable.Spec{Name: name, Kind: pb.StepKind_STEP_KIND_CALL}, func(scope stepScope) error {
		spec, err := scope.childSpec(ctx, name, child.With(in, options...))
		if err != nil {
			return err
		}
		return scope.create(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Call{Call: spec}})
	}, func(_ stepScope, step *pb.Step) { value = step.Result })
	if err != nil {
		return zero, err
	}
	return decodeResult[Out](ctx, name, value)
}

// MapOptions configure a fan-out.
type MapOptions struct {
	// MaxFailures is how many children may fail without failing the step. Default: 0.
	MaxFailures int
	// TaskOptions apply to each child.
	TaskOptions []TaskOption
}

// Map enqueues one child per item, up to a million. It returns ErrSuspended until all children have ended, and then their
// results in input order or a *ChildError. Among the results, a tolerated failure is a zero value with a *ChildError.
//
// Items and results are streamed in pages. Every run reads all items, and the workflow stops if they have changed, so load
// them in a Step. If reading the items can fail, use MapSeq2.
func Map[In, Out any](ctx context.Context, name string, child Definition[In, Out], items iter.Seq[In], options ...MapOptions) (iter.Seq2[Out, error], error) {
	return MapSeq2(ctx, name, child, func(yield func(In, error) bool) {
		for in := range items {
			if !yield(in, nil) {
				return
			}
		}
	}, options...)
}

// MapSeq2 is Map for an iterator that can fail, such as a database cursor. Its first error fails the attempt, even if the
// handler ignores it. The next attempt continues after the stored items.
func MapSeq2[In, Out any](ctx context.Context, name string, child Definition[In, Out], items iter.Seq2[In, error], options ...MapOptions) (iter.Seq2[Out, error], error) {
	settings := last(options)
	var results iter.Seq2[*pb.StepChild, error]
	err := awaitStep(ctx, durable.Spec{Name: name, Kind: pb.StepKind_STEP_KIND_MAP}, func(scope stepScope) error {
		if settings.MaxFailures < 0 || settings.MaxFailures > 1_000_000 {
			return scope.journal.Refuse(name, fmt.Sprintf("MaxFailures must be 0 to 1,000,000, got %d", settings.MaxFailures))
		}
		fanOut := durable.FanOut{MaxFailures: uint32(settings.MaxFailures)}
		scope.task.worker.tell(func(core *session.Core) { fanOut.MessageLimit = core.MessageLimit() })
		fanOut.Items = func(yield func(durable.Item, error) bool) {
			for in, err := range items {
				if err = cmp.Or(scope.journal.Admit(ctx), err); err != nil {
					yield(durable.Item{}, err)
					return
				}
				if !yield(scope.mapItem(ctx, name, child.With(in, settings.TaskOptions...))) {
					return
				}
			}
			if err := cmp.Or(scope.journal.Admit(ctx), context.Cause(ctx)); err != nil { // the iterator may have been cut short
				yield(durable.Item{}, err)
			}
		}
		err := scope.Send(fanOut)
		if err != nil && scope.journal.Admit(ctx) == nil && ctx.Err() == nil { // the handler must not continue without the other items
			return scope.journal.FailAttempt(err)
		}
		return err
	}, func(scope stepScope, step *pb.Step) { results = scope.journal.Results(step) })
	if err != nil {
		return nil, err
	}
	return func(yield func(Out, error) bool) {
		for child, err := range results {
			var result Out
			if child.GetState() == pb.StepState_STEP_STATE_COMPLETED {
				result, err = decodeResult[Out](ctx, name, child.Result)
			} else if err == nil {
				err = newChildError(name, child.TaskId, child.Error)
			}
			if !yield(result, err) {
				return
			}
		}
	}, nil
}

// mapItem identifies an item by its payload before middleware, which may encrypt it differently in each run.
func (s stepScope) mapItem(ctx context.Context, step string, task NewTask) (durable.Item, error) {
	payload, err := encode(task.Payload)
	if err != nil {
		return durable.Item{}, s.journal.Refuse(step, "an item cannot be encoded: "+err.Error())
	}
	if len(s.task.worker.options.EnqueueMiddleware) == 0 {
		task.Payload = payload
	}
	return durable.Item{Payload: payload.Bytes, Task: func() (*pb.TaskSpec, error) { return s.childSpec(ctx, step, task) }}, nil
}

// childSpec passes a child through the worker's enqueue middleware and encodes it.
func (s stepScope) childSpec(ctx context.Context, step string, task NewTask) (*pb.TaskSpec, error) {
	task.Queue = orDefault(task.Queue, s.task.Queue)
	var specs []*pb.TaskSpec
	_, err := enqueueThrough(ctx, s.task.worker.options.EnqueueMiddleware, []NewTask{task}, func(ctx context.Context, tasks []NewTask) ([]Enqueued, error) {
		for _, task := range tasks {
			spec, err := task.spec()
			if err == nil {
				err = checkIndirectSpec(spec)
			}
			if err == nil {
				err = continueTrace(ctx, s.task, spec)
			}
			if err != nil {
				return nil, s.journal.Refuse(step, err.Error())
			}
			spec.Payload = slices.Clone(spec.Payload) // an iterator may reuse its buffer
			specs = append(specs, spec)
		}
		return make([]Enqueued, len(tasks)), nil
	})
	if err != nil {
		return nil, err
	}
	if len(specs) != 1 {
		return nil, s.journal.Refuse(step, fmt.Sprintf("enqueue middleware turned a child into %d tasks; pass on exactly one", len(specs)))
	}
	return specs[0], nil
}
