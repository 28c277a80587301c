package durable

import (
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/warning"
)

// A legacyBroker emulates the history for a broker that has none. Its methods run without the journal's lock.
type legacyBroker struct {
	journal *Journal

	mu        sync.Mutex
	sequences map[string]uint32
	failures  map[string]*pb.ApplyStepRequest // stored only once they are handled
}

func newLegacyBroker(j *Journal, response *pb.ReadStepsResponse) *legacyBroker {
	l := &legacyBroker{journal: j, sequences: map[string]uint32{}, failures: map[string]*pb.ApplyStepRequest{}}
	response.History = l.number(response.Steps...)
	return l
}

// RequireHistory aborts the run if the broker is too old for a feature. It requires a successful Begin.
func (j *Journal) RequireHistory(feature string) error {
	if j.legacy == nil {
		return nil
	}
	return j.abort(status.Error(codes.Unimplemented, "the broker is too old for "+feature))
}

func (l *legacyBroker) number(steps ...*pb.Step) *pb.StepHistory {
	slices.SortStableFunc(steps, func(a, b *pb.Step) int { return a.EndTime.AsTime().Compare(b.EndTime.AsTime()) })
	for _, step := range steps {
		if hasEnded(step) && l.sequences[step.Name] == 0 {
			l.sequences[step.Name] = uint32(len(l.sequences) + 1)
		}
		step.Sequence = l.sequences[step.Name]
	}
	return &pb.StepHistory{LastSequence: uint32(len(l.sequences))}
}

func (l *legacyBroker) apply(request *pb.ApplyStepRequest, response *pb.ApplyStepResponse) error {
	j := l.journal
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range request.Handled {
		if failure := l.failures[name]; failure != nil {
			if err := j.call("ApplyStep", failure, &pb.ApplyStepResponse{}); err != nil {
				return err
			}
			j.progressed.Store(true)
			delete(l.failures, name)
		}
	}
	request.Origin, request.Handled = nil, nil
	switch run := request.GetRun(); {
	case request.GetPoll() != nil:
		stored, err := j.readSteps("")
		response.History = l.number(stored.Steps...)
		response.Ended = slices.DeleteFunc(stored.Steps, func(step *pb.Step) bool { return step.Sequence <= request.GetPoll().Seen })
		return err
	case request.GetStart() != nil:
		response.Step = &pb.Step{Name: request.Name, State: pb.StepState_STEP_STATE_PENDING}
	case run.GetError() != nil:
		l.failures[request.Name] = request
		response.Step = &pb.Step{Name: request.Name, State: pb.StepState_STEP_STATE_FAILED, Error: run.Error}
	default:
		if len(run.GetFollowUps()) > 0 {
			j.host.Warn(warning.OldBroker, request.Name, "the broker cannot store follow-up tasks with a step, so a replay loses them; upgrade it, or enqueue them outside the body")
		}
		if err := j.call("ApplyStep", request, response); err != nil {
			return err
		}
	}
	response.History = l.number(response.Step)
	return nil
}

func (l *legacyBroker) readResult(name string) (*pb.ReadStepsResponse, error) {
	page, err := l.journal.readPage(name, 0)
	response := &pb.ReadStepsResponse{}
	for _, child := range page.Children {
		response.Steps = append(response.Steps, &pb.Step{Name: name, Result: child.Result})
	}
	return response, err
}
