package durable

import (
	"iter"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/pb"
)

// loadResult reads an omitted result, together with the next ones in the history. It releases the lock meanwhile.
func (j *Journal) loadResult(step *pb.Step) error {
	if !step.ResultOmitted || step.Kind == pb.StepKind_STEP_KIND_MAP {
		return nil
	}
	response, err := j.readSteps(step.Name)
	if err != nil {
		return err
	}
	for _, loaded := range response.Steps {
		if known := j.history.steps[loaded.Name]; known.GetResultOmitted() {
			known.Result, known.FollowUps, known.ResultOmitted = loaded.Result, loaded.FollowUps, loaded.ResultOmitted
		}
	}
	if step.ResultOmitted {
		return j.halt(j.host.Abort(status.Errorf(codes.DataLoss, "the broker returned no result for step %q", step.Name)))
	}
	return nil
}

// Results yields the results of a fan-out in input order. Unless the step includes them, it reads one page at a time. An
// error ends the sequence.
func (j *Journal) Results(step *pb.Step) iter.Seq2[*pb.StepChild, error] {
	included := step.Results
	return func(yield func(*pb.StepChild, error) bool) {
		page := &pb.ReadStepResultsResponse{Children: included}
		for more := true; more; more = page.NextOffset != 0 {
			if len(included) == 0 {
				var err error
				if page, err = j.readPage(step.Name, page.NextOffset); err != nil {
					yield(nil, err)
					return
				}
			}
			for _, child := range page.Children {
				if !yield(child, nil) {
					return
				}
			}
		}
	}
}

// readPage takes the lock. It holds back other outcomes, which could otherwise overtake this one.
func (j *Journal) readPage(name string, offset uint32) (*pb.ReadStepResultsResponse, error) {
	request := &pb.ReadStepResultsRequest{TaskId: j.delivery.TaskId, FencingToken: j.delivery.FencingToken, Step: name, Offset: offset}
	page := &pb.ReadStepResultsResponse{}
	j.mu.Lock()
	defer j.mu.Unlock()
	defer j.holdOutcomes()()
	return page, j.call(j.ctx, name, "ReadStepResults", request, page)
}
