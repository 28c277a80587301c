package penstocktest

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/pb"
)

const (
	stepPending   = pb.StepState_STEP_STATE_PENDING
	stepRunning   = pb.StepState_STEP_STATE_RUNNING
	stepCompleted = pb.StepState_STEP_STATE_COMPLETED
	stepFailed    = pb.StepState_STEP_STATE_FAILED
)

// A journal holds the durable steps of one task in a store.
type journal struct {
	steps     []*step
	signals   []*pb.SignalTaskRequest // unread
	awaited   []string
	patches   []string
	sequence  uint32       // the last one
	suspended *uint32      // the sequence at the last suspension
	ending    pb.TaskState // the final state, while deferred tasks run
}

type step struct {
	*pb.Step
	wake        *time.Duration // on the scale of store.advanced
	children    []*task
	maxFailures uint32
	exhausted   bool
	once        bool  // its body has started, and must not start again
	owner       *step // the select of a case
	deferred    *pb.TaskSpec
}

func (j *journal) step(name string) *step {
	if at := slices.IndexFunc(j.steps, func(one *step) bool { return one.Name == name }); at >= 0 {
		return j.steps[at]
	}
	return nil
}

func (s *store) callWorkflow(method string, request, response proto.Message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	t, err := s.target(method, request)
	if err != nil {
		return err
	}
	s.updateSteps(t)
	switch request := request.(type) {
	case *pb.ReadStepsRequest:
		proto.Merge(response, &pb.ReadStepsResponse{Steps: t.workerSteps(0), History: t.history(), SuspendedSequence: t.suspended, Patches: t.patches})
	case *pb.GetWorkflowRequest:
		return t.show(request, response)
	case *pb.ApplyStepRequest:
		if request.GetRun().GetCool() != 0 {
			return bridge.Unsupported("cooldowns")
		}
		for _, name := range request.Handled {
			t.step(name).Handled = true
		}
		if poll := request.GetPoll(); poll != nil {
			if poll.Seen == t.sequence {
				s.offerSignal(t, poll.Waits)
			}
			proto.Merge(response, &pb.ApplyStepResponse{Ended: t.workerSteps(poll.Seen + 1), History: t.history()})
			return nil
		}
		if err := s.applyStep(t, proto.Clone(request).(*pb.ApplyStepRequest)); err != nil {
			return err
		}
		s.updateSteps(t)
		t.patches = append(t.patches, request.Patches...)
		applied := &pb.ApplyStepResponse{Step: t.step(request.Name).Step, History: t.history()}
		if makesProgress(request) {
			applied.RunTimeout = t.Spec.RunTimeout
		}
		proto.Merge(response, applied)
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
		return newestWithKey(slices.DeleteFunc(slices.Clone(s.tasks), (*task).finished), signal)
	}
	keyed, isKeyed := request.(keyRequest)
	if isKeyed && keyed.GetUniqueKey() != "" {
		return newestWithKey(s.tasks, keyed)
	}
	named, ok := request.(interface{ GetTaskId() string })
	if !ok {
		return nil, bridge.Unsupported(method)
	}
	if found := cmp.Or(s.byID[named.GetTaskId()], s.byID[uidKey(named.GetTaskId())]); found != nil {
		if isKeyed && cmp.Or(keyed.GetType(), found.Spec.Type) != found.Spec.Type {
			return nil, status.Errorf(codes.FailedPrecondition, "task %s has the type %q, not %q", found.TaskId, found.Spec.Type, keyed.GetType())
		}
		return found, nil
	}
	return nil, status.Errorf(codes.NotFound, "task %s not found", named.GetTaskId())
}

func makesProgress(request *pb.ApplyStepRequest) bool {
	return request.GetStart() == nil && request.GetRun().GetError() == nil
}

func (s *store) applyStep(t *task, request *pb.ApplyStepRequest) error {
	if renamed := t.step(request.GetSignal().GetReplaces()); renamed != nil {
		renamed.Name = request.Name
		return nil
	}
	one := t.step(request.Name)
	if one == nil {
		one = &step{Step: &pb.Step{Name: request.Name, State: stepRunning, StartTime: s.now()}}
		t.steps, t.IsWorkflow = append(t.steps, one), true
	}
	one.Origin = cmp.Or(one.Origin, request.Origin)
	if makesProgress(request) {
		t.Attempt = 1
	}
	switch action := request.Action.(type) {
	case *pb.ApplyStepRequest_Start_:
		one.Kind, one.State, one.once = pb.StepKind_STEP_KIND_RUN, stepPending, action.Start.Once
	case *pb.ApplyStepRequest_Run_:
		one.storeRun(action.Run)
		t.settleStepFiles(one.Name, action.Run.Error != nil)
		one.EndTime = s.now()
		one.StartTime = timestamppb.New(one.EndTime.AsTime().Add(-action.Run.Duration.AsDuration()))
	case *pb.ApplyStepRequest_Select_:
		one.Kind = pb.StepKind_STEP_KIND_SELECT
		return s.addCases(t, one, action.Select.Cases)
	case *pb.ApplyStepRequest_Deferred:
		one.Kind, one.State, one.deferred = pb.StepKind_STEP_KIND_DEFER, stepCompleted, action.Deferred
	case *pb.ApplyStepRequest_Sleep:
		one.Kind, one.wake = pb.StepKind_STEP_KIND_SLEEP, new(s.advanced+action.Sleep.AsDuration())
	case *pb.ApplyStepRequest_Signal_:
		one.Kind, one.Type = pb.StepKind_STEP_KIND_SIGNAL, action.Signal.Name
		if timeout := action.Signal.Timeout; timeout != nil {
			one.wake = new(s.advanced + timeout.AsDuration())
		}
	case *pb.ApplyStepRequest_Call:
		one.Kind, one.Sealed = pb.StepKind_STEP_KIND_CALL, true
		return s.addChild(t, one, action.Call, nil)
	case *pb.ApplyStepRequest_Map_:
		one.Kind, one.Sealed, one.maxFailures = pb.StepKind_STEP_KIND_MAP, action.Map.Last, action.Map.MaxFailures
		for i, spec := range action.Map.Tasks {
			if err := s.addChild(t, one, spec, new(one.Children)); err != nil {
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
	inherit(spec, parent.Spec)
	spec.Priority = cmp.Or(spec.Priority, parent.Spec.Priority)
	results, err := s.add([]*pb.TaskSpec{spec})
	if err == nil {
		of.children, of.Type = append(of.children, s.byID[results[0].TaskId]), spec.Type
	}
	return err
}

// storeRun ignores the backoff, like the retries of tasks.
func (s *step) storeRun(run *pb.ApplyStepRequest_Run) {
	s.Kind, s.State, s.once = pb.StepKind_STEP_KIND_RUN, stepCompleted, false
	s.Result, s.Error, s.FollowUps = run.Result, run.Error, run.FollowUps
	if run.Error != nil {
		s.State = stepFailed
	}
	if run.RetryPolicy != nil {
		s.Attempts = run.Attempt
		if s.exhausted = int32(run.Attempt) >= cmp.Or(run.RetryPolicy.MaxAttempts, defaultMaxAttempts); !s.exhausted {
			s.State = stepPending
		}
	}
}

func (s *store) addCases(t *task, owner *step, cases []*pb.ApplyStepRequest_Select_Case) error {
	for _, one := range cases {
		request := &pb.ApplyStepRequest{Name: owner.Name + "/" + one.Name}
		switch {
		case one.GetCall() != nil:
			request.Action = &pb.ApplyStepRequest_Call{Call: one.GetCall()}
		case one.GetSleep() != nil:
			request.Action = &pb.ApplyStepRequest_Sleep{Sleep: one.GetSleep()}
		default:
			request.Action = &pb.ApplyStepRequest_Signal_{Signal: &pb.ApplyStepRequest_Signal{Name: one.GetSignal()}}
		}
		if err := s.applyStep(t, request); err != nil {
			return err
		}
		added := t.step(request.Name)
		added.owner, owner.Cases = owner, append(owner.Cases, &pb.Step_Case{Name: one.Name, Kind: added.Kind, Type: added.Type})
	}
	return nil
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
	if child.State == pb.TaskState_TASK_STATE_CANCELLED {
		return &pb.StepChild{TaskId: child.TaskId, State: stepFailed, Error: &pb.TaskError{Type: "cancelled"}}
	}
	if child.State != pb.TaskState_TASK_STATE_COMPLETED {
		return &pb.StepChild{TaskId: child.TaskId, State: stepFailed, Error: child.Attempts[len(child.Attempts)-1].Error}
	}
	return &pb.StepChild{TaskId: child.TaskId, State: stepCompleted, Result: &pb.StepValue{Data: child.Result, ContentType: child.ResultContentType}}
}
