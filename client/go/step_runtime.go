package penstock

import (
	"cmp"
	"context"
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
)

const stepCallTimeout = 30 * time.Second // of one try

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
		// A held wait would delay the other tasks of a batch. The handler of penstocktest.NewAttempt has no function.
		handler := t.worker.handlers[t.run.Delivery.Spec.Type]
		options := durable.Options{Start: run.start, Drain: t.worker.drain, MayHold: handler.single != nil, AnyGoroutine: handler.single == nil && handler.batch == nil}
		run.journal.CompareAndSwap(nil, durable.NewJournal(run, stepHost{t}, t.run.Delivery, options))
	}
	return run.journal.Load()
}

func taskForSteps(ctx context.Context, step string) (*Task, error) {
	task := TaskFrom(ctx)
	if task == nil || ctx.Value(batchKey{}) != nil {
		return nil, invalidStep(step, invalid("ctx", "a step needs the context of a handler; in a batch handler, pass BatchTask.Context"))
	}
	return task, nil
}

// invalidStep stops the workflow only if the handler returns it.
func invalidStep(step string, err error) error {
	return &decision{err: err, kind: reject, stop: pb.StopReason_STOP_REASON_INVALID_STEP, step: step}
}

// beginStep fails if no step may start with this context. Otherwise, the caller must call End.
func beginStep(ctx context.Context, spec durable.Spec) (stepScope, error) {
	task, err := taskForSteps(ctx, spec.Name)
	if err != nil {
		return stepScope{}, err
	}
	journal := task.journal()
	call, err := journal.Begin(ctx, spec)
	return stepScope{call, task, journal}, err
}

func (s stepScope) create(request *pb.ApplyStepRequest) error {
	_, err := s.Apply(request)
	return err
}

// awaitStep runs a step that the broker ends. send creates or extends it, and read copies what it needs from the outcome.
func awaitStep(ctx context.Context, spec durable.Spec, send func(stepScope) error, read func(stepScope, *pb.Step)) error {
	s, err := beginStep(ctx, spec)
	if err != nil {
		return err
	}
	defer s.End()
	switch {
	case s.IsNew() && ctx.Err() != nil:
		err = context.Cause(ctx)
	case spec.Kind == pb.StepKind_STEP_KIND_MAP:
		err = send(s)
	case s.IsNew():
		if err = s.AwaitTurn(); err == nil {
			err = send(s)
		}
	}
	if err != nil {
		return err
	}
	step, err := s.Await()
	if err != nil {
		return err
	}
	read(s, step)
	if step.State != pb.StepState_STEP_STATE_COMPLETED {
		err = newChildError(spec.Name, step.TaskId, step.Error)
	}
	if step.State == pb.StepState_STEP_STATE_FAILED {
		s.Fail(&durable.Failure{Err: err})
	}
	return err
}

// settleSteps waits for the steps in flight, and returns the error that decides the outcome of the run.
func (t *Task) settleSteps(returned error) error {
	journal, run := t.journal(), t.context()
	ending := journal.Close(func(ofStep error) bool { return includesError(returned, ofStep) })
	t.countStrayBodies(journal.RunningBodies())
	switch {
	case ending.Drained:
		return Release()
	case ending.Awaited != nil:
		return &decision{kind: suspend, steps: ending.Awaited}
	case ending.Halt != nil:
		return ending.Halt
	case returned == nil:
		return journal.CheckEnd(nil)
	case run.Err() != nil:
		return returned
	}
	explained := returned
	if ending.Failure != nil {
		explained = explainFailure(returned, ending.Failure)
	}
	decided := findError[*decision](explained)
	if decided != nil && (decided.kind != reject || decided.stop == pb.StopReason_STOP_REASON_MISMATCH) {
		return explained
	}
	if decided == nil && ending.Failure == nil {
		explained = t.stopAtBug(returned)
	}
	text, _ := errorText(returned)
	return cmp.Or(journal.CheckEnd(&text), explained)
}

// stopAtBug turns a runtime panic of a resumed workflow into a stop, because retries of a bad release would end in the cleanup.
func (t *Task) stopAtBug(returned error) error {
	step, onlyRuns := t.journal().LastStep()
	panicked := findError[*panicError](returned)
	if panicked == nil || !panicked.isRuntime || !t.run.Delivery.HasSteps || onlyRuns && t.run.Delivery.Spec.Parent == nil {
		return returned
	}
	err := fmt.Errorf("penstock: step %q: the handler panicked after this step: %w; roll back or fix the code", step, returned)
	return &decision{err: err, kind: reject, stop: pb.StopReason_STOP_REASON_MISMATCH, step: step}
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

// A stepHost serves the journal of one run.
type stepHost struct{ task *Task }

func (h stepHost) Log(at time.Time, text string) { h.task.sendLog(at, text) }

func (h stepHost) Cancel(cause error) { h.task.context().end(cause) }

func (h stepHost) RestartTimeout(timeout time.Duration) {
	w := h.task.worker
	w.tell(func(core *session.Core) {
		if core.RestartTimeout(h.task.run, timeout, w.now()) {
			h.task.context().restart(timeout)
		}
	})
}

// Stop makes a mismatch match ErrSuspended, because the workflow has not failed and continues later.
func (h stepHost) Stop(reason pb.StopReason, step, problem string) error {
	err := &Error{Message: fmt.Sprintf("step %q: %s", step, problem), code: codes.FailedPrecondition, kind: ErrSuspended}
	if reason == pb.StopReason_STOP_REASON_INVALID_STEP {
		err.code, err.kind = codes.InvalidArgument, ErrInvalid
	}
	return &decision{err: err, kind: reject, stop: reason, step: step}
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

func (h stepHost) Call(ctx context.Context, method string, request, response proto.Message) error {
	return h.task.worker.call(ctx, method, request, response)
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
	if status.Code(err) == codes.Aborted {
		h.task.loseLease()
		return ErrLeaseLost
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
