package durable

import (
	"time"

	"penstock.internal/penstock/internal/goroutines"
)

// A team is the goroutines of a run: the handler's, those that have called a step, and their descendants.
type team struct {
	members    map[goroutines.ID]*member // including those that have exited
	root       *member
	lastServed *member
	forking    int  // branches that have not joined yet
	unmanaged  bool // a goroutine that Parallel did not start has called a step
	changes    int
	changeTime time.Time
	view       view
	race       race
}

// A member is one goroutine of a team.
type member struct {
	parent    *member
	call      *Call
	born      uint32 // history.seen when it appeared
	bornTime  time.Time
	resumed   time.Time        // when its last step returned
	firstSite goroutines.Site  // of its first step
	raceSite  goroutines.Site  // of its parent when it lost a race
	unread    map[*member]bool // children that received outcomes while it was not waiting for them

	participant bool // it is managed, or has called a step
	managed     bool // it runs the handler or a branch of Parallel
	hasReturned bool // from a step
	inParallel  bool
	exited      bool
	recovered   bool // it is a branch that has returned no error
	lost        bool // it appears to have lost a race
	raced       bool // its parent was in a select statement during one of its steps
	grouped     bool

	// As last observed outside the library.
	state      goroutines.State
	site       goroutines.Site
	observed   time.Time
	activeFor  time.Duration
	hasBlocked bool
	selecting  bool
	sleeping   bool
}

func newTeam(start Start) team {
	root := &member{participant: true, managed: true, resumed: start.Time}
	t := team{members: map[goroutines.ID]*member{}, root: root}
	if start.Goroutine != 0 {
		t.members[start.Goroutine] = root
	}
	return t
}

func (j *Journal) addMember(id goroutines.ID, parent *member) *member {
	m := &member{parent: parent, born: j.history.seen, bornTime: time.Now(), resumed: parent.resumed}
	j.team.members[id] = m
	return m
}

// join returns the member for a goroutine that enters the library.
func (j *Journal) join(g goroutines.Goroutine) *member {
	t := &j.team
	if len(t.members) == 0 {
		t.members[g.ID] = t.root
	}
	m := t.members[g.ID]
	if m == nil {
		parent := t.members[g.Parent]
		if parent == nil { // a snapshot corrects this if the parent belongs to the run
			parent = j.addMember(g.Parent, t.root)
			parent.exited = true
		}
		m = j.addMember(g.ID, parent)
	}
	if !m.participant {
		m.participant, m.exited, m.firstSite, t.unmanaged = true, false, g.Site, true
		m.grouped = g.Grouped
		j.start.Profile.concurrent.Store(true)
		j.noteLatecomer()
	}
	m.state, m.activeFor = goroutines.Running, 0
	j.teamChanged()
	return m
}

func (j *Journal) teamChanged() {
	j.team.changes++
	j.team.race = race{}
	j.team.changeTime = time.Now()
	j.team.expireView()
	if len(j.open) > 0 || j.suspension != nil || j.polls.stray != nil {
		j.notify()
	}
}

func (m *member) isOutside() bool { return !m.exited && m.call == nil && !m.inParallel }

// outside returns the members that are in the application's code.
func (t *team) outside() (members []*member) {
	for _, m := range t.members {
		if m.isOutside() {
			members = append(members, m)
		}
	}
	return members
}
