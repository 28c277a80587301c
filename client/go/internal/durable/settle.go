package durable

import (
	"maps"
	"slices"
	"time"

	"penstock.internal/penstock/internal/goroutines"
)

// A view is the evidence that all members are blocked. It expires when one of them enters or leaves the library.
type view int

const (
	noView     view = iota
	coarseView      // the whole process was blocked; the members' states are out of date
	fullView
)

const (
	// A branch of Parallel usually reaches its next step within this time, which saves a snapshot.
	branchDelay = 5 * time.Millisecond
	// From this size on, a snapshot per outcome is expensive.
	largeTeam = 32
)

// After this long in a state that usually passes by itself, a goroutine counts as blocked.
var activeLimits = map[goroutines.State]time.Duration{
	goroutines.Running: Grace,
	goroutines.Syscall: 500 * time.Millisecond,
	goroutines.Locking: 20 * time.Millisecond,
}

func (t *team) expireView() { t.view = noView }

// settle reports whether all members are blocked. With search, it also looks for goroutines that have called no step yet.
// If it has to release the lock, it returns false, so that the scheduler decides again.
func (j *Journal) settle(search bool) (delay time.Duration, settled bool) {
	t := &j.team
	if t.forking > 0 {
		return untilNotified, false
	}
	if t.view == fullView {
		return 0, true
	}
	if !t.unmanaged {
		if len(t.outside()) == 0 {
			if !search {
				return 0, true
			}
		} else if delay := branchDelay - time.Since(t.changeTime); delay > 0 {
			return delay, false
		}
	}
	var snapshot *goroutines.Snapshot
	changes := t.changes
	j.unlocked(func() { snapshot = goroutines.Take() })
	if changes != t.changes {
		return 0, false
	}
	j.adoptDescendants(snapshot)
	if !j.observe(snapshot) {
		return recheckDelay(t.changeTime), false
	}
	t.view = fullView
	j.observeRace()
	return 0, false
}

// settleForOutcome is settle, but avoids the snapshot in a large team unless a failure needs the members' states.
func (j *Journal) settleForOutcome(completed bool) (delay time.Duration, settled bool) {
	t := &j.team
	if completed && t.unmanaged && len(j.open) >= largeTeam && t.root.hasBlocked && len(t.race.receivers) == 0 {
		if t.view != noView {
			return 0, true
		}
		changes, blocked := t.changes, false
		j.unlocked(func() { blocked = goroutines.AllBlocked() })
		if changes != t.changes {
			return 0, false
		}
		if blocked {
			t.view = coarseView
			return 0, false
		}
	}
	return j.settle(false)
}

func (j *Journal) adoptDescendants(snapshot *goroutines.Snapshot) {
	members := j.team.members
	for queue := slices.Collect(maps.Keys(members)); len(queue) > 0; queue = queue[1:] {
		parent := members[queue[0]]
		for _, id := range snapshot.Children[queue[0]] {
			// The handler's goroutine has run other tasks before, which may have left descendants.
			if g := snapshot.ByID[id]; g.Internal || g.Parent == 0 || g.FirstSeen <= j.start.Generation {
				continue
			}
			if m := members[id]; m == nil {
				j.addMember(id, parent)
				queue = append(queue, id)
			} else if !m.managed {
				m.parent, m.exited = parent, false
			}
		}
	}
}

// observe updates the members' states, and reports whether all are blocked.
func (j *Journal) observe(snapshot *goroutines.Snapshot) bool {
	blocked, now := true, time.Now()
	for id, m := range j.team.members {
		g, alive := snapshot.ByID[id]
		if m.exited = m.exited || !alive; !m.isOutside() {
			continue
		}
		limit, active := activeLimits[g.State]
		if !active {
			m.activeFor, m.hasBlocked = 0, true
		} else if m.activeFor == 0 {
			m.activeFor = time.Nanosecond
		} else {
			m.activeFor += min(now.Sub(m.observed), recheckMax) // a stall of the whole process does not count
		}
		m.state, m.site, m.selecting, m.sleeping, m.observed = g.State, g.Site, g.Selecting, g.Sleeping, now
		if m.activeFor < limit {
			blocked = false
		}
		if g.State == goroutines.Receiving {
			for _, failure := range j.unhandled {
				failure.visible[m] = true
			}
		}
	}
	return blocked
}

// isBusy reports whether a member outside the library will continue without the help of another one.
func (m *member) isBusy() bool {
	return m.state == goroutines.Running || m.state == goroutines.Syscall || m.state == goroutines.Busy
}
