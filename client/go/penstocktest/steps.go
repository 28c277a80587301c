package penstocktest

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock"
	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/pb"
)

const (
	stepRunning   = pb.StepState_STEP_STATE_RUNNING
	stepCompleted = pb.StepState_STEP_STATE_COMPLETED
	stepFailed    = pb.StepState_STEP_STATE_FAILED
)

// A journal holds the durable steps of one task in a store.
type journal struct {
	steps   []*step
	signals []*pb.SignalTaskRequest // unread
	awaited []string
}

type step struct {
	*pb.Step
	wake        *time.Duration // on the scale of store.advanced
	children    []*task
	maxFailures uint32
}

func (j *journal) step(name string) *step {
	if at := slices.IndexFunc(j.steps, func(one *step) bool { return one.Name == name }); at >= 0 {
		return j.steps[at]
	}
	return nil
}

func (j *journal) hasUnfinishedChildren() bool {
	return slices.ContainsFunc(j.steps, func(one *step) bool {
		return slices.ContainsFunc(one.children, func(child *task) bool { return !child.finished() })
	})
}

func (s *store) callWorkflow(method string, request, response proto.Message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	t, err := s.target(method, request)
	if err != nil {
		return err
	}
	s.updateSteps(t)
	var steps []*pb.Step
	for _, one := range t.steps {
		steps = append(steps, one.Step)
	}
	switch request := request.(type) {
	case *pb.ReadStepsRequest:
		proto.Merge(response, &pb.ReadStepsResponse{Steps: steps})
	case *pb.GetWorkflowRequest:
		info := &pb.GetWorkflowResponse{Steps: steps}
		for _, signal := range t.signals {
			info.UnreadSignals = append(info.UnreadSignals, &pb.GetWorkflowResponse_UnreadSignal{Name: signal.Name})
		}
		proto.Merge(response, info)
	case *pb.ApplyStepRequest:
		if err := s.applyStep(t, proto.Clone(request).(*pb.ApplyStepRequest)); err != nil {
			return err
		}
		s.updateSteps(t)
		proto.Merge(response, &pb.ApplyStepResponse{Step: t.step(request.Name).Step})
	case *pb.ReadStepResultsRequest:
		for _, child := range t.step(request.Step).children {
			proto.Merge(response, &pb.ReadStepResultsResponse{Children: []*pb.StepChild{resultOf(child)}})
		}
	case *pb.SignalTaskRequest:
		if t.finished() {
			return status.Errorf(codes.FailedPrecondition, "task %s is finished and accepts no signals", t.TaskId)
		}
		t.signals, t.IsWorkflow = append(t.signals, proto.Clone(request).(*pb.SignalTaskRequest)), true
		s.updateSteps(t)
		proto.Merge(response, &pb.SignalTaskResponse{TaskId: t.TaskId})
	default:
		return bridge.Unsupported(method)
	}
	return nil
}

// target finds the task that a request names.
func (s *store) target(method string, request proto.Message) (*task, error) {
	if signal, _ := request.(*pb.SignalTaskRequest); signal.GetUniqueKey() != "" {
		holder, err := holderOfKey(s.tasks, &pb.TaskSpec{Queue: signal.Queue, UniqueKey: &pb.UniqueKey{Key: signal.UniqueKey}})
		if holder == nil && err == nil {
			err = status.Errorf(codes.NotFound, "no task in queue %s holds the unique key %q", signal.Queue, signal.UniqueKey)
		}
		return holder, err
	}
	named, ok := request.(interface{ GetTaskId() string })
	if !ok {
		return nil, bridge.Unsupported(method)
	}
	if found := s.byID[named.GetTaskId()]; found != nil {
		return found, nil
	}
	return nil, status.Errorf(codes.NotFound, "task %s not found", named.GetTaskId())
}

func (s *store) applyStep(t *task, request *pb.ApplyStepRequest) error {
	one := t.step(request.Name)
	if one == nil {
		one = &step{Step: &pb.Step{Name: request.Name, State: stepRunning, StartTime: s.now()}}
		t.steps, t.IsWorkflow, t.Attempt = append(t.steps, one), true, 1
	}
	switch action := request.Action.(type) {
	case *pb.ApplyStepRequest_Run_:
		one.Kind, one.State, one.Result = pb.StepKind_STEP_KIND_RUN, stepCompleted, action.Run.Result
		if action.Run.Error != nil {
			one.State, one.Error = stepFailed, action.Run.Error
		}
	case *pb.ApplyStepRequest_Sleep:
		one.Kind, one.wake = pb.StepKind_STEP_KIND_SLEEP, penstock.Ptr(s.advanced+action.Sleep.AsDuration())
	case *pb.ApplyStepRequest_Signal_:
		one.Kind, one.Type = pb.StepKind_STEP_KIND_SIGNAL, action.Signal.Name
		if timeout := action.Signal.Timeout; timeout != nil {
			one.wake = penstock.Ptr(s.advanced + timeout.AsDuration())
		}
	case *pb.ApplyStepRequest_Call:
		one.Kind, one.Sealed = pb.StepKind_STEP_KIND_CALL, true
		return s.addChild(t, one, action.Call, nil)
	case *pb.ApplyStepRequest_Map_:
		one.Kind, one.Sealed, one.maxFailures = pb.StepKind_STEP_KIND_MAP, action.Map.Last, action.Map.MaxFailures
		for i, spec := range action.Map.Tasks {
			if err := s.addChild(t, one, spec, proto.Uint32(one.Children)); err != nil {
				return err
			}
			one.Children++
			one.NextOffset, one.Fingerprint = one.Children, action.Map.Fingerprints[i]
		}
	}
	return nil
}

func (s *store) addChild(parent *task, of *step, spec *pb.TaskSpec, index *uint32) error {
	if spec.UniqueKey != nil {
		return status.Error(codes.InvalidArgument, "a child cannot have a unique key")
	}
	for ancestor := parent; ancestor != nil && spec.Key != ""; ancestor = s.byID[ancestor.Spec.Parent.GetTaskId()] {
		if ancestor.Spec.Queue == spec.Queue && ancestor.Spec.Key == spec.Key {
			return status.Error(codes.InvalidArgument, "a child cannot have the queue and FIFO key of an ancestor")
		}
	}
	spec.Parent = &pb.TaskParent{TaskId: parent.TaskId, Step: of.Name, Index: index}
	spec.Group, spec.Priority = cmp.Or(spec.Group, parent.Spec.Group), cmp.Or(spec.Priority, parent.Spec.Priority)
	results, err := s.add([]*pb.TaskSpec{spec})
	if err == nil {
		of.children, of.Type = append(of.children, s.byID[results[0].TaskId]), spec.Type
	}
	return err
}

// updateSteps ends the steps whose signal, time or children have come, and wakes the task if it waits for one of them.
func (s *store) updateSteps(t *task) {
	for _, one := range t.steps {
		isSignal := one.Kind == pb.StepKind_STEP_KIND_SIGNAL
		at := slices.IndexFunc(t.signals, func(signal *pb.SignalTaskRequest) bool { return isSignal && signal.Name == one.Type })
		switch {
		case one.State != stepRunning:
		case at >= 0:
			one.State, one.Result = stepCompleted, t.signals[at].Value
			t.signals = slices.Delete(t.signals, at, at+1)
		case one.wake != nil && *one.wake <= s.advanced:
			one.State, one.TimedOut = stepCompleted, isSignal
		case one.Sealed:
			one.join()
		}
		if one.State != stepRunning && slices.Contains(t.awaited, one.Name) {
			t.State, t.awaited = pb.TaskState_TASK_STATE_AVAILABLE, nil
		}
	}
}

// join counts finished children in input order, and ends the step after the last one.
func (s *step) join() {
	for _, child := range s.children[s.Completed+s.Failed:] {
		if !child.finished() {
			return
		}
		result := resultOf(child)
		if s.Kind == pb.StepKind_STEP_KIND_CALL || s.Error == nil && result.Error != nil {
			s.TaskId, s.Result, s.Error = result.TaskId, result.Result, result.Error
		}
		if result.State == stepCompleted {
			s.Completed++
		} else {
			s.Failed++
		}
	}
	s.State = stepCompleted
	if s.Failed > s.maxFailures {
		s.State = stepFailed
	}
}

func resultOf(child *task) *pb.StepChild {
	if child.State != pb.TaskState_TASK_STATE_COMPLETED {
		return &pb.StepChild{TaskId: child.TaskId, State: stepFailed, Error: child.Attempts[len(child.Attempts)-1].Error}
	}
	return &pb.StepChild{TaskId: child.TaskId, State: stepCompleted, Result: &pb.StepValue{Data: child.Result, ContentType: child.ResultContentType}}
}
