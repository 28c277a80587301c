package durable

import (
	"cmp"
	"slices"
	"time"

	"penstock.internal/penstock/internal/goroutines"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/warning"
)

// pollState describes the last poll.
type pollState struct {
	time    time.Time
	seen    uint32
	applied int
	waits   []string
	// The waits that took a signal after they had lost a race, by the signal's name.
	takenByLoser map[string]string
	stray        *straySignal
}

// A straySignal has gone to the loser of a race, whose parent may or may not be waiting for it again.
type straySignal struct {
	step   string
	parent *member
	site   goroutines.Site
	steps  int // that the handler had called
	exited bool
}

// checkStraySignal warns unless the parent has reacted, and returns the scheduler's next delay.
func (j *Journal) checkStraySignal() time.Duration {
	if delay, settled := j.settle(false); !settled {
		return delay
	}
	s := j.polls.stray
	if moved := s.parent.exited != s.exited || s.parent.isOutside() && s.parent.site != s.site; !moved && len(j.used) == s.steps {
		j.host.Warn(warning.AbandonedWait, s.step, "it took a signal after it had lost a race, and the handler has not reacted; cancel the context of an unused wait, or use Select")
	}
	j.polls.stray = nil
	j.team.expireView()
	return 0
}

func (c *Call) takesSignals() bool {
	return c.kind == pb.StepKind_STEP_KIND_SIGNAL || c.kind == pb.StepKind_STEP_KIND_SELECT
}

// noteSignal starts to watch the handler if a signal goes to a wait that was part of a race.
func (j *Journal) noteSignal(c *Call) {
	step, m := c.step(), c.member
	for m != nil && !m.lost && !m.raced {
		m = m.parent
	}
	if m == nil || !c.takesSignals() || step.TimedOut || step.TaskId != "" {
		return
	}
	if m.lost && c.kind == pb.StepKind_STEP_KIND_SIGNAL {
		if j.polls.takenByLoser == nil {
			j.polls.takenByLoser = map[string]string{}
		}
		j.polls.takenByLoser[step.Type] = c.Name
	}
	// A parent that collects all results in a loop shows no reaction.
	collecting := m.parent.isOutside() && m.parent.site == m.raceSite &&
		!slices.ContainsFunc(j.open, func(o *Call) bool { return o.member.parent == m.parent && o.member.born > m.born })
	if !collecting {
		j.polls.stray = &straySignal{c.Name, m.parent, m.parent.site, len(j.used), m.parent.exited}
	}
}

// warnAboutOmittedWaits reports a supposed loser whose signal will not wake the task. It may be a listener instead.
func (j *Journal) warnAboutOmittedWaits(waits []*Call) {
	for _, c := range j.open {
		sameSignal := func(o *Call) bool { return o.kind == c.kind && o.step().GetType() == c.step().GetType() }
		if c.takesSignals() && !hasEnded(c.step()) && !slices.ContainsFunc(waits, sameSignal) {
			j.host.Warn(warning.AbandonedWait, c.Name, "it appears to have lost a race, so its signal will not wake the task; cancel the context of an unused wait, and run a listener with Parallel")
		}
	}
}

// noteWinner recognizes a race: goroutines that started together, while their parent receives from a channel.
func (j *Journal) noteWinner(c *Call) {
	j.noteSignal(c)
	for winner := c.member; winner.parent != nil; winner = winner.parent {
		if winner.managed || winner.parent.state != goroutines.Receiving {
			continue
		}
		for _, m := range j.team.members {
			if m.parent == winner.parent && m.born == winner.born {
				if !m.lost {
					m.raceSite = m.parent.site
				}
				m.lost = m != winner
			}
		}
	}
}

// loser returns the call's goroutine or its ancestor if that has lost a race, or nil.
func (c *Call) loser() *member {
	m := c.member
	for m != nil && !m.lost {
		m = m.parent
	}
	return m
}

// isLeftBehind reports whether a loser's parent receives from a channel at another place than that of the race.
func (m *member) isLeftBehind() bool {
	return m.parent.state == goroutines.Receiving && m.parent.site != m.raceSite
}

// usedWaits returns the parked calls that the handler may still use, the most certain ones first.
func (j *Journal) usedWaits() (waits []*Call) {
	listening := slices.ContainsFunc(j.team.outside(), func(m *member) bool { return m.participant && !m.isBusy() })
	// A short wait for a channel, without a new race, is probably for I/O or a timer.
	early := time.Since(j.team.changeTime) < loserPatience && !slices.ContainsFunc(j.open, func(c *Call) bool { return c.loser() == nil })
	for _, c := range j.open {
		if !c.parked || hasEnded(c.step()) {
			continue
		}
		if loser := c.loser(); loser == nil || !c.takesSignals() || listening && loser.parent.call == nil && (!early || !loser.isLeftBehind()) {
			waits = append(waits, c)
		}
	}
	doubt := func(c *Call) int {
		switch {
		case c.loser() != nil:
			return 2
		case !c.member.managed:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(waits, func(a, b *Call) int {
		return cmp.Or(cmp.Compare(doubt(a), doubt(b)), doubt(a)*cmp.Compare(b.member.born, a.member.born))
	})
	return waits
}

func signalWaits(waits []*Call) (names []string) {
	for _, c := range waits {
		if c.takesSignals() {
			names = append(names, c.Name)
		}
	}
	return names
}

func (j *Journal) needsPoll(waits []*Call) bool {
	h, last, names := &j.history, &j.polls, signalWaits(waits)
	if !last.time.IsZero() && last.seen == h.known && last.applied == h.applied && slices.Equal(last.waits, names) {
		return false
	}
	return h.known < h.last || h.signal || slices.ContainsFunc(j.open, func(c *Call) bool { return c.parked && hasEnded(c.step()) })
}

// untilPeriodicPoll spaces the polls of a handler that waits but cannot be suspended.
func (j *Journal) untilPeriodicPoll() time.Duration {
	quiet := max(j.polls.time.Sub(j.history.seenTime), 0)
	return time.Until(j.history.seenTime.Add(quiet + min(quiet+50*time.Millisecond, time.Second)))
}

// poll returns the scheduler's next delay. An error aborts the run.
func (j *Journal) poll(waits []*Call) time.Duration {
	h, last := &j.history, &j.polls
	last.seen, last.applied, last.waits, h.signal = h.known, h.applied, signalWaits(waits), false
	if j.apply(pollRequest(last.seen, last.waits), nil) == nil {
		for _, c := range waits {
			c.committed = c.takesSignals() && c.step().Sequence == last.seen+1
		}
	}
	last.time = time.Now()
	j.team.expireView()
	return 0
}

func pollRequest(seen uint32, waits []string) *pb.ApplyStepRequest {
	return &pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Poll_{Poll: &pb.ApplyStepRequest_Poll{Seen: seen, Waits: waits}}}
}
