package penstocktest

import (
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/pb"
)

func (s *store) cancel(method string, request *pb.CancelTaskRequest, response proto.Message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	t, err := s.target(method, request)
	switch {
	case err != nil:
		return err
	case t.State == pb.TaskState_TASK_STATE_CANCELLED:
	case t.finished():
		return status.Errorf(codes.FailedPrecondition, "task %s has already finished", t.TaskId)
	case t.State == pb.TaskState_TASK_STATE_RUNNING || t.ending != 0 || t.Spec.Cache != nil:
		return bridge.Unsupported("the cancellation of a task that is running, ending or cached")
	default:
		t.CancelReason = request.Reason
		s.endWorkflow(t, pb.TaskState_TASK_STATE_CANCELLED)
	}
	proto.Merge(response, &pb.CancelTaskResponse{TaskId: t.TaskId, State: t.State})
	return nil
}

func (s *store) cancelStep(one *step) {
	if one.State != stepRunning {
		return
	}
	one.State = pb.StepState_STEP_STATE_CANCELLED
	for _, child := range one.children {
		if !child.finished() && child.ending == 0 {
			s.endWorkflow(child, pb.TaskState_TASK_STATE_CANCELLED)
		}
	}
}

// endWorkflow cancels a task's open steps. If it has deferred tasks to run, it stays blocked until they have ended.
func (s *store) endWorkflow(t *task, state pb.TaskState) {
	t.State, t.EndTime, t.awaited = state, s.now(), nil
	for _, one := range t.steps {
		s.cancelStep(one)
		if one.deferred != nil && state != pb.TaskState_TASK_STATE_COMPLETED {
			t.State, t.EndTime, t.ending = pb.TaskState_TASK_STATE_BLOCKED, nil, state
		}
	}
}

// updateWorkflows repeats its pass after a task has ended, because that can end a step of its parent.
func (s *store) updateWorkflows() error {
	for _, t := range s.open {
		s.updateSteps(t)
		if t.ending == 0 {
			continue
		}
		if err := s.runDeferred(t); err != nil {
			return err
		}
		if t.finished() {
			return s.updateWorkflows()
		}
	}
	return nil
}

func (s *store) runDeferred(t *task) error {
	for _, one := range slices.Backward(t.steps) {
		switch {
		case one.deferred == nil:
		case len(one.children) == 0:
			return s.addChild(t, one, one.deferred, nil)
		case !one.children[0].finished():
			return nil
		}
	}
	t.State, t.EndTime, t.ending = t.ending, s.now(), 0
	return nil
}
