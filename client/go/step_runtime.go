package penstock

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
	"penstock.internal/penstock/internal/session"
)

const (
	stepCallTimeout = 30 * time.Second // of one try
	oldBrokerDelay  = 30 * time.Second
)

type (
	branchKey   struct{} // the *durable.Branch of a function passed to Parallel
	stepBodyKey struct{} // the *Task whose step body is running
)

// A stepScope is the task and branch that a context belongs to.
type stepScope struct {
	task    *Task
	journal *durable.Journal
	branch  *durable.Branch
}

// scopeOf fails if no step may start with this context.
func scopeOf(ctx context.Context) (stepScope, error) {
	task := TaskFrom(ctx)
	if task == nil || ctx.Value(batchSizeKey{}) != nil {
		return stepScope{}, Reject(invalid("ctx", "a step needs the context of a handler; in a batch handler, pass BatchTask.Context"))
	}
	run := task.run.Value.(*taskContext)
	if run.Err() != nil {
		return stepScope{}, context.Cause(run)
	}
	if run.journal.Load() == nil {
		run.journal.CompareAndSwap(nil, durable.NewJournal(stepHost{task, run}, task.run.Delivery))
	}
	journal := run.journal.Load()
	branch, _ := ctx.Value(branchKey{}).(*durable.Branch)
	scope := stepScope{task, journal, orDefault(branch, &journal.Root)}
	return scope, scope.check(ctx)
}

func (s stepScope) check(ctx context.Context) error {
	if s.branch.Suspended() {
		return ErrSuspended
	}
	return context.Cause(ctx)
}

// deferFailure passes the error of a step's body to the journal, unless it is a cancellation or selects an outcome.
func (s stepScope) deferFailure(name string, err error, duration time.Duration) {
	kind, cancelled := "error", false
	if !wrapsEndlessly(err, 0) {
		catch(func() { kind, cancelled = typeOf(err), errors.Is(err, context.Canceled) })
	}
	if cancelled || findError[*decision](err) != nil || findError[*suspension](err) != nil {
		return
	}
	text, _ := errorText(err)
	run := &pb.ApplyStepRequest_Run{Error: &pb.TaskError{Type: kind, Message: session.Abridge(text)}, Duration: durationpb.New(duration)}
	s.journal.DeferFailure(&pb.ApplyStepRequest{Name: name, Action: &pb.ApplyStepRequest_Run_{Run: run}})
}

// runStep lets advance create or extend a step, and succeeds if the step is then completed.
func runStep(ctx context.Context, name string, kind pb.StepKind, advance func(stepScope, *pb.Step) (*pb.Step, error)) (*durable.Journal, *pb.Step, error) {
	scope, err := scopeOf(ctx)
	if err != nil {
		return nil, nil, err
	}
	if ctx.Value(stepBodyKey{}) == scope.task {
		return nil, nil, scope.journal.Reject(name, "steps cannot be nested; move it out of the other step's body")
	}
	var step *pb.Step
	err = scope.journal.Do(name, kind, func(stored *pb.Step) (err error) {
		if step = stored; stored == nil || kind == pb.StepKind_STEP_KIND_MAP {
			if step, err = advance(scope, stored); err != nil {
				return err
			}
		}
		switch step.GetState() {
		case pb.StepState_STEP_STATE_COMPLETED:
			return nil
		case pb.StepState_STEP_STATE_RUNNING:
			scope.branch.Await(name)
			return ErrSuspended
		}
		if kind == pb.StepKind_STEP_KIND_RUN {
			return errors.New(step.GetError().GetMessage())
		}
		return newChildError(name, step.GetTaskId(), step.GetError())
	})
	return scope.journal, step, err
}

// settleSteps waits for the steps in flight, and returns the error that decides the outcome of the run.
func settleSteps(journal *durable.Journal, returned error) error {
	journal.Close()
	if err := journal.Err(); err != nil {
		return err
	}
	if journal.Root.Suspended() {
		if err := journal.StoreFailures(); err != nil {
			return err
		}
		return &decision{kind: suspend, steps: journal.Root.Awaited()}
	}
	return returned
}

// A stepHost makes the step calls of one run. They use the run's context, so that a context derived by the handler cannot
// discard the result of a finished body.
type stepHost struct {
	task *Task
	run  *taskContext
}

func (h stepHost) Call(method string, request, response proto.Message) error {
	w := h.task.worker
	if w.backend != nil {
		return w.backend.Call(method, request, response)
	}
	caller, err := w.stepCaller()
	if err != nil {
		return err
	}
	for failures := 1; ; failures++ {
		err := caller.Call(h.run, method, request, response, false)
		delay, busy := rpc.RetryAfter(err)
		if h.run.Err() != nil || !busy && status.Code(err) != codes.DeadlineExceeded {
			return err
		}
		pause(h.run, delay+caller.Pause(failures))
	}
}

func (h stepHost) Abort(err error) error {
	w := h.task.worker
	switch code := status.Code(err); {
	case h.run.Err() != nil:
		return context.Cause(h.run)
	case code == codes.Aborted:
		stale := &pb.Refusal{TaskId: h.task.ID, FencingToken: h.task.FencingToken, Reason: pb.Refusal_REASON_STALE_LEASE}
		w.tell(func(core *session.Core) { w.cancel(core.OnRefusal(stale, nil)) })
		return ErrLeaseLost
	case code == codes.Unimplemented && w.backend == nil:
		w.options.Logger.Warn("penstock: the broker does not support durable steps; snoozing the task until the broker is upgraded", "task", h.task.ID, "type", h.task.Type)
		return &decision{err: ErrSuspended, kind: snooze, delay: oldBrokerDelay}
	case code == codes.InvalidArgument, code == codes.FailedPrecondition, code == codes.Unimplemented, rpc.MessageLimit(err) > 0:
		return Reject(fromStatus(err))
	}
	return fromStatus(err)
}

// stepCaller opens the worker's connection for steps on first use.
func (w *Worker) stepCaller() (*rpc.Caller, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.over {
		return nil, ErrWorkerStops
	}
	if w.steps == nil {
		options := w.connection
		options.Timeout, options.PauseMax = stepCallTimeout, pauseWithTasks
		channel, err := rpc.NewChannel(options)
		if err != nil {
			return nil, err
		}
		w.steps = rpc.NewCaller(options, channel)
	}
	return w.steps, nil
}

// closeStepCaller requires that w.over is set.
func (w *Worker) closeStepCaller() {
	if w.steps == nil {
		return
	}
	if err := w.steps.Channel.Close(); err != nil {
		w.options.Logger.Warn("penstock: cannot close the connection for steps", "error", err)
	}
}
