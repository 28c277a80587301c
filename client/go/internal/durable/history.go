package durable

import (
	"time"

	"penstock.internal/penstock/internal/pb"
)

// A history holds what the broker has said about the steps.
type history struct {
	steps    map[string]*pb.Step
	ahead    map[uint32]bool // received sequences above known
	last     uint32          // the highest sequence at the broker
	known    uint32          // all steps up to this sequence have been received
	seen     uint32          // the highest sequence that the handler has received
	seenTime time.Time
	readTime time.Time
	signal   bool // a poll may take a signal
	canHold  bool
	applied  int // counts the responses other than those of polls
}

func (h *history) load(response *pb.ReadStepsResponse) {
	h.steps, h.ahead, h.readTime = make(map[string]*pb.Step, len(response.Steps)), map[uint32]bool{}, time.Now()
	h.last, h.signal, h.canHold = response.History.GetLastSequence(), response.History.GetSignalAvailable(), response.History.GetCanHold()
	h.known = h.last
	for _, step := range response.Steps {
		h.steps[step.Name] = step
	}
}

// record accepts responses in any order.
func (h *history) record(response *pb.ApplyStepResponse) {
	h.last = max(h.last, response.History.GetLastSequence())
	h.signal = h.signal || response.History.GetSignalAvailable()
	h.canHold = response.History.GetCanHold()
	if step := response.Step; step != nil {
		h.applied++
		h.ahead[step.Sequence] = true
		h.update(step)
	} else {
		h.known = max(h.known, response.History.GetLastSequence())
	}
	for _, step := range response.Ended {
		h.update(step)
	}
	for h.ahead[h.known+1] {
		h.known++
	}
}

func (h *history) update(step *pb.Step) {
	if h.steps[step.Name].GetSequence() == 0 {
		h.steps[step.Name] = step
	}
}

func isStarted(step *pb.Step) bool {
	return step != nil && step.State != pb.StepState_STEP_STATE_PENDING
}

func hasEnded(step *pb.Step) bool {
	return isStarted(step) && step.State != pb.StepState_STEP_STATE_RUNNING
}
