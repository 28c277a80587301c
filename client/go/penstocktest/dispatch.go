package penstocktest

import (
	"cmp"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/pb"
)

// More runs than this indicate tasks that release or enqueue themselves endlessly.
const runsMax = 100_000

func (s *store) runUntilIdle() error {
	for range runsMax {
		runner, deliveries, err := s.dispatch()
		if runner == nil {
			return err
		}
		if err := s.apply(runner.Run(deliveries)); err != nil {
			return err
		}
	}
	return status.Errorf(codes.ResourceExhausted, "penstocktest.Queue is not idle after %d runs; does a task release or enqueue itself endlessly?", runsMax)
}

// dueTasks returns the tasks that may run, the most urgent first.
func (s *store) dueTasks() []*task {
	s.open = slices.DeleteFunc(s.open, (*task).finished)
	var due []*task
	heldKeys := map[[2]string]bool{}
	for _, t := range s.open {
		if key := [2]string{t.Spec.Queue, t.Spec.Key}; t.Spec.Key != "" && t.firstDue <= s.advanced {
			if heldKeys[key] {
				continue
			}
			heldKeys[key] = true
		}
		if t.State == pb.TaskState_TASK_STATE_AVAILABLE && t.due <= s.advanced {
			due = append(due, t)
		}
	}
	slices.SortStableFunc(due, func(a, b *task) int { return cmp.Or(cmp.Compare(*b.Priority, *a.Priority), cmp.Compare(a.due, b.due)) })
	return due
}

// dispatch starts the next task or batch. The runner is nil if nothing is due.
func (s *store) dispatch() (bridge.Runner, []*pb.Delivery, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.updateWorkflows(); err != nil {
		return nil, nil, err
	}
	due := s.dueTasks()
	if len(due) == 0 {
		return nil, nil, nil
	}
	first := due[0].Spec
	at := slices.IndexFunc(s.runners, func(runner bridge.Runner) bool { return runner.BatchSize(first) > 0 })
	if at < 0 {
		return nil, nil, status.Errorf(codes.FailedPrecondition, "no worker takes type %s from queue %s; pass one to Queue.Work", first.Type, first.Queue)
	}
	runner := s.runners[at]
	var deliveries []*pb.Delivery
	for _, t := range due {
		if len(deliveries) == runner.BatchSize(first) {
			break
		}
		if t.Spec.Type != first.Type || runner.BatchSize(t.Spec) == 0 {
			continue
		}
		if s.hasExpired(t) {
			return nil, nil, bridge.Unsupported("tasks that expire")
		}
		s.token++
		t.Attempt++
		if len(t.steps) == 0 {
			t.Progress = nil
		}
		t.forgetFailures()
		t.restartOutput()
		t.State = pb.TaskState_TASK_STATE_RUNNING
		deliveries = append(deliveries, proto.Clone(&pb.Delivery{
			TaskId: t.TaskId, FencingToken: s.token, Attempt: t.Attempt, MaxAttempts: t.MaxAttempts,
			CreateTime: t.CreateTime, Spec: t.Spec, RunTimeout: t.Spec.RunTimeout, Checkpoint: t.Checkpoint,
			HasSteps: len(t.steps) > 0, FirstStep: t.firstStep(), FollowUps: t.followUps,
		}).(*pb.Delivery))
	}
	return runner, deliveries, nil
}

func (s *store) hasExpired(t *task) bool {
	spec, age := t.Spec, s.advanced-t.firstDue
	return spec.StartWithin != nil && age > spec.StartWithin.AsDuration() || spec.LifeTimeout != nil && age > spec.LifeTimeout.AsDuration() ||
		spec.ExpireTime != nil && s.now().AsTime().After(spec.ExpireTime.AsTime())
}

func (s *store) apply(request *pb.WorkRequest) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, report := range request.ProgressReports {
		t := s.byID[report.TaskId]
		if report.Percent != 0 || report.Text != "" {
			t.Progress = &pb.Progress{Percent: report.Percent, Text: report.Text}
		}
		if report.Checkpoint != nil && report.FencingToken != t.writer {
			t.Checkpoint, t.followUps = report.Checkpoint, report.FollowUps
			t.keepFiles("")
		}
	}
	for _, report := range request.LogReports {
		t := s.byID[report.TaskId]
		for _, line := range report.Lines {
			line.Attempt = t.Attempt
			t.log = append(t.log, line)
		}
	}
	for _, outcome := range request.Outcomes {
		if outcome.GetSnoozed().GetCool() != 0 || outcome.GetFailed().GetCool() != 0 {
			return bridge.Unsupported("cooldowns")
		}
		t := s.byID[outcome.TaskId]
		s.finishAttempt(t, outcome)
		if t.finished() {
			s.endWorkflow(t, t.State)
		}
		for _, spec := range outcome.GetCompleted().GetEnqueue() {
			inherit(spec, t.Spec)
		}
		if _, err := s.add(outcome.GetCompleted().GetEnqueue()); err != nil {
			return err
		}
	}
	return nil
}

func (s *store) finishAttempt(t *task, outcome *pb.TaskOutcome) {
	t.settleFiles(outcome.GetCompleted())
	t.awaited = outcome.GetSnoozed().GetSteps()
	if t.wakes = len(t.awaited) > 0; t.wakes {
		t.State, t.suspended = pb.TaskState_TASK_STATE_BLOCKED, new(t.sequence)
		t.Attempt--
		return
	}
	attempt := &pb.Attempt{Number: t.Attempt, EndTime: s.now()}
	t.Attempts = append(t.Attempts, attempt)
	t.State = pb.TaskState_TASK_STATE_AVAILABLE
	switch outcome := outcome.Outcome.(type) {
	case *pb.TaskOutcome_Completed_:
		attempt.Outcome = pb.AttemptOutcome_ATTEMPT_OUTCOME_COMPLETED
		t.State, t.EndTime, t.completed = pb.TaskState_TASK_STATE_COMPLETED, attempt.EndTime, s.advanced
		t.Result, t.ResultContentType = outcome.Completed.Result, outcome.Completed.ContentType
	case *pb.TaskOutcome_Failed_:
		attempt.Outcome, attempt.Error = pb.AttemptOutcome_ATTEMPT_OUTCOME_FAILED, outcome.Failed.Error
		if failed := outcome.Failed; t.isStoppedBy(failed.Stop) { // no later release can resume it here, so it is dead as well
			t.Stop = &pb.WorkflowStop{Reason: failed.Stop, Step: failed.Step, Message: failed.Error.Message, Time: attempt.EndTime}
		}
		if outcome.Failed.ChildFailed {
			t.State, t.EndTime, t.DeadReason = pb.TaskState_TASK_STATE_DEAD, attempt.EndTime, pb.DeadReason_DEAD_REASON_CHILD_FAILED
		} else if outcome.Failed.Reject {
			t.State, t.EndTime, t.DeadReason = pb.TaskState_TASK_STATE_DEAD, attempt.EndTime, pb.DeadReason_DEAD_REASON_REJECTED
		} else if t.Attempt >= t.MaxAttempts {
			t.State, t.EndTime, t.DeadReason = pb.TaskState_TASK_STATE_DEAD, attempt.EndTime, pb.DeadReason_DEAD_REASON_ATTEMPTS_USED_UP
		}
	case *pb.TaskOutcome_Snoozed_:
		attempt.Outcome = pb.AttemptOutcome_ATTEMPT_OUTCOME_SNOOZED
		t.due = s.advanced + outcome.Snoozed.Delay.AsDuration()
		t.Attempt--
	default:
		attempt.Outcome = pb.AttemptOutcome_ATTEMPT_OUTCOME_RELEASED
		t.Attempt--
	}
}

// isStoppedBy reports whether the broker would stop the task instead of rejecting it.
func (t *task) isStoppedBy(reason pb.StopReason) bool {
	if reason == pb.StopReason_STOP_REASON_INVALID_STEP {
		return t.Spec.Parent != nil || slices.ContainsFunc(t.steps, func(one *step) bool { return one.Kind != pb.StepKind_STEP_KIND_RUN })
	}
	return reason != 0
}
