package penstock

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/output"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
	"penstock.internal/penstock/internal/session"
	"penstock.internal/penstock/internal/token"
	"penstock.internal/penstock/internal/warning"
)

const stepCallTimeout = 30 * time.Second // of one try

type stepBodyKey struct{} // the *Task whose step body is running

// A stepScope is a call of a step, with its task.
type stepScope struct {
	*durable.Call
	task    *Task
	journal *durable.Journal
}

func (t *Task) context() *taskContext { return t.run.Value.(*taskContext) }

// journal creates the run's journal on first use.
func (t *Task) journal() *durable.Journal {
	run := t.context()
	if run.journal.Load() == nil {
		run.journal.CompareAndSwap(nil, durable.NewJournal(run, stepHost{t, run}, t.run.Delivery, run.start))
	}
	return run.journal.Load()
}

func taskForSteps(ctx context.Context) (*Task, error) {
	task := TaskFrom(ctx)
	if task == nil || ctx.Value(batchKey{}) != nil {
		return nil, Reject(invalid("ctx", "a step needs the context of a handler; in a batch handler, pass BatchTask.Context"))
	}
	return task, nil
}

// beginStep fails if no step may start with this context. Otherwise, the caller must call End.
func beginStep(ctx context.Context, name string, kind pb.StepKind) (stepScope, error) {
	task, err := taskForSteps(ctx)
	if err != nil {
		return stepScope{}, err
	}
	journal := task.journal()
	if ctx.Value(stepBodyKey{}) == task {
		return stepScope{}, journal.Reject(name, durable.Nested)
	}
	call, err := journal.Begin(ctx, name, kind, task.addsDeadline(ctx))
	return stepScope{call, task, journal}, err
}

// addsDeadline reports whether a context has a deadline that the handler's own does not have.
func (t *Task) addsDeadline(ctx context.Context) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	deadline, limited := ctx.Deadline()
	own, _ := orDefault(t.ctx, ctx).Deadline()
	return limited && !deadline.Equal(own)
}

func (s stepScope) create(request *pb.ApplyStepRequest) error {
	_, err := s.Apply(request)
	return err
}

// awaitStep runs a step that the broker ends. send creates or extends it, and read copies what it needs from the outcome.
func awaitStep(ctx context.Context, name string, kind pb.StepKind, send func(stepScope) error, read func(stepScope, *pb.Step)) error {
	s, err := beginStep(ctx, name, kind)
	if err != nil {
		return err
	}
	defer s.End()
	if s.IsNew() {
		if err := s.checkContext(ctx); err != nil {
			return err
		}
		if err := s.Prepare(); err != nil {
			return err
		}
		if err := s.checkContext(ctx); err != nil { // Prepare may have waited
			return err
		}
	}
	if s.IsNew() || kind == pb.StepKind_STEP_KIND_MAP {
		if err := send(s); err != nil {
			return err
		}
	}
	step, err := s.Await()
	if err != nil {
		return err
	}
	read(s, step)
	if step.State != pb.StepState_STEP_STATE_COMPLETED {
		err = newChildError(name, step.TaskId, step.Error)
	}
	if step.State == pb.StepState_STEP_STATE_FAILED {
		s.Fail(&durable.Failure{Err: err})
	}
	return err
}

// checkContext keeps a wait from starting after its context has ended. A replay is faster and would meet a deadline that
// this run has missed, so the miss is stored as a failed step.
func (s stepScope) checkContext(ctx context.Context) error {
	marker := s.Name + "/$deadline"
	if len(marker) <= 256 && (errors.Is(ctx.Err(), context.DeadlineExceeded) || s.journal.HasOutcome(marker)) {
		_, err := runStep(ctx, marker, nil, RunOptions{})
		return err
	}
	return context.Cause(ctx)
}

// settleSteps waits for the steps in flight, and returns the error that decides the outcome of the run.
func settleSteps(run *taskContext, journal *durable.Journal, returned error) error {
	decided := findError[*decision](returned)
	final := returned == nil || decided != nil && decided.kind == reject
	ending := journal.Close(final, func(ofStep error) bool { return includesError(returned, ofStep) })
	run.task.countStrayBodies(journal.RunningBodies())
	switch {
	case journal.Err() != nil:
		return journal.Err()
	case ending.Rerun:
		return Snooze(0)
	case ending.Awaited != nil:
		run.checkSuspension()
		return &decision{kind: suspend, steps: ending.Awaited}
	case ending.Failure != nil && run.Err() == nil:
		return explainFailure(returned, ending.Failure)
	}
	return returned
}

// countStrayBodies treats the bodies that outlast the handler like a handler that has timed out.
func (t *Task) countStrayBodies(bodies []*durable.Body) {
	w := t.worker
	if len(bodies) == 0 || w.backend != nil { // a test queue has no slots
		return
	}
	var stray *session.Run
	w.tell(func(core *session.Core) { stray = core.OnStrayBodies(t.run, w.now()) })
	go func() {
		for _, body := range bodies {
			<-body.Done
		}
		w.tell(func(core *session.Core) {
			core.OnFinish(stray, nil, w.now())
			w.begin(w.now())
		})
	}()
}

// A stepHost makes the step calls of one run. They use the run's context, so that a context derived by the handler cannot
// discard the result of a finished body.
type stepHost struct {
	task *Task
	run  context.Context
}

func (h stepHost) Log(at time.Time, text string) { h.task.sendLog(at, text) }

func (h stepHost) Warn(code warning.Code, step, problem string) {
	h.task.warn(code, fmt.Sprintf("step %q: %s", step, problem))
}

func (h stepHost) Output() *output.Stream {
	if stream := h.task.context().reports.output.Load(); stream != nil {
		return stream.Stream
	}
	return nil
}

func (h stepHost) ReportCost(unit string, amount uint64) {
	if err := h.task.addCost(unit, amount); err != nil {
		h.task.logCostError(err)
	}
}

func (h stepHost) Call(method string, request, response proto.Message) error {
	return h.task.worker.call(h.run, method, request, response)
}

// call retries an idempotent RPC through outages, overload and failures of the token function, until the context ends or
// the worker has stopped.
func (w *Worker) call(ctx context.Context, method string, request, response proto.Message) error {
	if w.backend != nil {
		return w.backend.Call(method, request, response)
	}
	caller, err := w.stepCaller()
	if err != nil {
		return err
	}
	for failures := 1; ; failures++ {
		err := caller.Call(ctx, method, request, response, false)
		delay, busy := rpc.RetryAfter(err)
		if token.IsFailure(err) && ctx.Err() == nil {
			if failures == 1 {
				w.options.Logger.Error("penstock: a call has no token; retrying", "reason", status.Convert(err).Message())
			}
		} else if ctx.Err() != nil || !busy && status.Code(err) != codes.DeadlineExceeded {
			return err
		}
		pause(ctx, delay+caller.Pause(failures))
	}
}

func (h stepHost) Abort(err error) error {
	switch code := status.Code(err); {
	case h.run.Err() != nil:
		return context.Cause(h.run)
	case err == ErrSuspended:
		return &decision{err: err, kind: snooze}
	case code == codes.Aborted:
		h.task.loseLease()
		return ErrLeaseLost
	case code == codes.InvalidArgument, code == codes.FailedPrecondition, code == codes.Unimplemented, rpc.MessageLimit(err) > 0:
		return Reject(fromStatus(err))
	}
	return fromStatus(err)
}

// loseLease stops the handler after the broker has rejected its fencing token.
func (t *Task) loseLease() {
	stale := &pb.Refusal{TaskId: t.ID, FencingToken: t.FencingToken, Reason: pb.Refusal_REASON_STALE_LEASE}
	t.worker.tell(func(core *session.Core) { t.worker.cancel(core.OnRefusal(stale, nil)) })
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
