package output

import (
	"slices"

	"penstock.internal/penstock/internal/goroutines"
)

const switchesMax = 16

// A Switch is two goroutines that emitted consecutive items outside steps, without a step outcome between them.
type Switch struct{ From, To goroutines.ID }

type writers struct {
	last          goroutines.ID
	afterSequence uint64
	switches      []Switch
}

// AppendOutsideSteps adds an item without a step, and records the calling goroutine.
func (s *Stream) AppendOutsideSteps(json string, afterSequence uint64) error {
	self, w := goroutines.SelfID(), &s.writers
	s.sender.mu.Lock()
	switched := w.last != 0 && w.last != self && w.afterSequence == afterSequence
	if next := (Switch{w.last, self}); switched && len(w.switches) < switchesMax && !slices.Contains(w.switches, next) {
		w.switches = append(w.switches, next)
	}
	w.last, w.afterSequence = self, afterSequence
	s.sender.mu.Unlock()
	return s.Append(json, "", afterSequence)
}

// TakeSwitches returns the first switches since the previous call.
func (s *Stream) TakeSwitches() (switches []Switch) {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	switches, s.writers.switches = s.writers.switches, nil
	return switches
}
