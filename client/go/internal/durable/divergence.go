package durable

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"penstock.internal/penstock/internal/goroutines"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/warning"
)

// The history does not say which case a select statement took. If a replay may have had such a choice and leaves the stored path, it
// starts over before its first effect. The code may also have changed, so these reruns are limited.
const rerunsMax, rerunEntriesMax = 32, 10_000

type rerunKey struct {
	task  string
	steps int // so that progress starts a new count
}

type rerunCounts struct {
	mu     sync.Mutex
	counts map[rerunKey]int
}

// take reports whether another rerun is allowed.
func (r *rerunCounts) take(key rerunKey, cost int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[rerunKey]int{}
	}
	for other, count := range r.counts { // in random order
		if r.counts[key] > 0 || len(r.counts) < rerunEntriesMax {
			break
		}
		// Inheriting the count ends the reruns even if more tasks diverge than there are entries.
		delete(r.counts, other)
		r.counts[key] = count
	}
	r.counts[key] += cost
	return r.counts[key]-cost < rerunsMax
}

// noteReceiver records how a member's parent waits for it.
func (j *Journal) noteReceiver(m *member) {
	j.hadChoice = true // other channels may become ready meanwhile
	if m.parent.selecting {
		if m.raceSite == 0 {
			m.raceSite = m.parent.site
		}
		m.raced = true
		j.start.Profile.selected.Store(m.firstSite, true)
	} else if !m.parent.sleeping {
		j.start.Profile.selected.LoadOrStore(m.firstSite, false)
	}
}

// noteUnread precedes a delivery, and remembers the goroutines whose parents cannot receive their results now.
func (j *Journal) noteUnread(c *Call) {
	for m := c.member; m.parent != nil; m = m.parent {
		if p := m.parent; !m.managed && (!p.isOutside() || p.isBusy()) {
			if p.unread == nil {
				p.unread = map[*member]bool{}
			}
			p.unread[m] = true
		}
	}
}

// checkUnread precedes a step, whose caller may have found several results ready. A select statement with a ready case does
// not block, so no stack shows it.
func (j *Journal) checkUnread(c *Call) {
	ready, selected, unknown := 0, false, false
	for m := range c.member.unread {
		if m.call == nil {
			selects, known := j.start.Profile.selected.Load(m.firstSite)
			ready, selected, unknown = ready+1, selected || selects == true, unknown || !known && !m.grouped
		}
	}
	if ready < 2 {
		return
	}
	c.member.unread, j.hadChoice = nil, true
	if selected || unknown && c.Stored != nil {
		j.host.Warn(warning.RandomSelect, c.Name, "the results of several goroutines were ready before it, and a select statement would choose differently in a replay; collect them on one channel, or use Parallel or Select")
	}
}

// missed returns a step that an earlier run started before it received a later sequence, and this run has not called.
func (j *Journal) missed(sequence uint32) *pb.Step {
	j.uncalled()
	for _, step := range j.gate.expected {
		if step.Origin.AfterSequence > sequence {
			break
		}
		if isStarted(step) && !isMarker(step) && !j.used[step.Name] {
			return step
		}
	}
	return nil
}

// isIdle reports whether the handler can call no further step before the next outcome. It requires a full view.
func (j *Journal) isIdle(except *Call) bool {
	return !slices.ContainsFunc(j.team.outside(), func(m *member) bool { return m.state != goroutines.Sending }) &&
		!slices.ContainsFunc(j.open, func(c *Call) bool {
			sequence := c.step().GetSequence()
			return c != except && (!c.parked || c.hasDeadline || sequence > 0 && sequence <= j.history.seen)
		})
}

// checkChoice keeps a new step from starting on another path than the stored one.
func (c *Call) checkChoice() {
	j, sequence := c.journal, c.origin.AfterSequence
	if !j.hadChoice || j.gate.expired || c.Stored.GetOrigin() != nil || j.missed(sequence) == nil {
		return
	}
	j.waitUntil(j.missed(sequence).Origin.Delay.AsDuration()+Grace, func() bool {
		j.team.expireView()
		j.settle(true)
		return j.missed(sequence) == nil || j.team.view == fullView && j.isIdle(c)
	})
	if step := j.missed(sequence); step != nil && j.stopped() == nil && !j.rerun() {
		j.warnAboutDivergence(step)
	}
}

// rerun reports whether it has ended a run that skipped a step, so that the next one can choose again.
func (j *Journal) rerun() bool {
	cost := 1 + int(time.Since(j.start.Time)/time.Second) // slow replays get fewer
	return j.hadChoice && j.start.Profile.reruns.take(rerunKey{j.delivery.TaskId, len(j.history.steps)}, cost) && j.abort(ErrSuspended) != nil
}

func (j *Journal) warnAboutDivergence(skipped *pb.Step) {
	j.host.Warn(warning.ReplayDiverged, skipped.Name, "the replay did not call this stored step in its original order, so it may be on another branch; unless the code has changed, use Select instead of select statements and timers")
}

// checkEnd precedes the handler's final outcome.
func (j *Journal) checkEnd() {
	j.rejectIfDiverged(j.history.seen)
	if step := j.missed(j.history.seen); step != nil && j.team.unmanaged {
		j.hadChoice = j.hadChoice || len(j.team.root.unread) > 1
		if !j.rerun() {
			j.warnAboutDivergence(step)
		}
	}
}

// checkRenames warns if a new step has started where a stored step of the same kind was never called.
func (j *Journal) checkRenames() {
	for _, stored := range j.gate.expected {
		if j.used[stored.Name] || !isStarted(stored) || isMarker(stored) {
			continue
		}
		for _, name := range j.added {
			step := j.history.steps[name]
			if isStarted(step) && step.State != pb.StepState_STEP_STATE_FAILED && step.Kind == stored.Kind && step.Origin.GetAfterSequence() == stored.Origin.AfterSequence {
				j.host.Warn(warning.RenamedStep, name, fmt.Sprintf("it started in place of the stored step %q, so its work may be repeated; keep step names until started workflows have ended, and put clocks and random values inside steps", stored.Name))
				return
			}
		}
	}
}
