package penstock

import (
	"context"
	"errors"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/pb"
)

// Defer registers a task that the broker runs if the workflow fails, times out or is cancelled. Deferred tasks run one by
// one, the last one first. Defer works even if ctx has just ended.
func Defer(ctx context.Context, name string, task NewTask) error {
	ctx = context.WithoutCancel(ctx)
	err := deferStep(ctx, name, task)
	if parent := TaskFrom(ctx); err != nil && parent != nil && errors.Is(err, context.Cause(parent.context())) {
		if request := parent.journal().LateRequest(ctx, name, errors.Is(err, ErrTaskCancelled)); request != nil {
			return deferAfterCancellation(ctx, parent, request, task)
		}
	}
	return err
}

func deferStep(ctx context.Context, name string, task NewTask) error {
	s, err := beginStep(ctx, durable.Spec{Name: name, Kind: pb.StepKind_STEP_KIND_DEFER})
	if err != nil {
		return err
	}
	defer s.End()
	if !s.IsNew() {
		return nil
	}
	spec, err := s.childSpec(ctx, name, task)
	if err != nil {
		return err
	}
	if err := s.AwaitTurn(); err != nil {
		return err
	}
	return s.create(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Deferred{Deferred: spec}})
}

// deferAfterCancellation bypasses the journal, which stops with the run. The broker accepts the step while the lease lasts.
func deferAfterCancellation(ctx context.Context, parent *Task, request *pb.ApplyStepRequest, task NewTask) error {
	ctx, cancel := context.WithTimeout(ctx, stepCallTimeout)
	defer cancel()
	s := stepScope{task: parent, journal: parent.journal()}
	spec, err := s.childSpec(ctx, request.Name, task)
	if err != nil {
		return err
	}
	request.Action = &pb.ApplyStepRequest_Deferred{Deferred: spec}
	return fromStatus(parent.worker.call(ctx, "WorkflowService/ApplyStep", request, &pb.ApplyStepResponse{}))
}
