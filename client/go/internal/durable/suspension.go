package durable

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"penstock.internal/penstock/internal/goroutines"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/warning"
)

// ErrSuspended is penstock.ErrSuspended.
var ErrSuspended = errors.New("penstock: the task is suspended until a step ends")

// The losers of a race suspend the handler only after this time, in which it may turn out to wait for something else.
const loserPatience = time.Second

// A Profile is what a worker has learned about one handler. It is safe for concurrent use.
type Profile struct {
	sequential atomic.Bool // a snapshot found no other goroutine at a suspension
	concurrent atomic.Bool // a goroutine that Parallel did not start has called a step
	patience   sync.Map    // time.Duration by goroutines.Site, where a goroutine continued without a step
	selected   sync.Map    // by member.firstSite: whether the parent waits in a select statement
	reruns     rerunCounts
}

func (p *Profile) mayUseGoroutines() bool { return p.concurrent.Load() || !p.sequential.Load() }

// A suspension begins when the waits return ErrSuspended.
//
// A goroutine that receives from a timer looks like one that waits for a step. If the handler tries to continue after the
// suspension, that may have been premature. The task then runs again, with more patience where its goroutines were blocked.
type suspension struct {
	awaited     []string
	idleSince   time.Time
	sites       map[*member]goroutines.Site // of the members outside the library
	unaffected  bool                        // they were all still there afterwards
	uncertain   []goroutines.Site           // those at which a member may not be waiting for a step
	searched    bool                        // a snapshot preceded it
	watched     bool
	refusedStep bool
	latecomer   bool
}

// patience returns how much longer the handler may make progress by itself.
func (j *Journal) patience() time.Duration {
	if slices.ContainsFunc(j.open, (*Call).isActive) || len(j.usedWaits()) == 0 {
		return untilNotified
	}
	var patience time.Duration
	idle := time.Since(j.team.changeTime)
	if !slices.ContainsFunc(j.open, func(c *Call) bool { return c.loser() == nil }) {
		patience = loserPatience - idle
	}
	for _, m := range j.team.outside() {
		if m.isBusy() && m.participant {
			return untilNotified
		}
		if m.isBusy() {
			patience = max(patience, Grace-time.Since(m.bornTime))
		}
		if learned, ok := j.start.Profile.patience.Load(m.site); ok {
			patience = max(patience, learned.(time.Duration)-idle)
		}
	}
	return patience
}

func (j *Journal) suspend(waits []*Call) {
	s := &suspension{idleSince: j.team.changeTime, sites: map[*member]goroutines.Site{}, searched: j.team.view == fullView}
	for _, m := range j.team.outside() {
		s.sites[m] = m.site
		if j.start.Goroutine != 0 && j.team.root.call == nil && (m.state == goroutines.Receiving || m.isBusy()) {
			s.uncertain = append(s.uncertain, m.site)
		}
	}
	if s.searched {
		j.start.Profile.sequential.Store(len(s.sites) == 0)
	}
	s.watched = len(s.uncertain) == 0
	j.logsBeforeSuspension()
	j.keepOutput()
	for _, c := range waits {
		s.awaited = append(s.awaited, c.Name)
		if c.hasDeadline && c.kind != pb.StepKind_STEP_KIND_RUN {
			j.host.Warn(warning.NativeTimer, c.Name, "the deadline of its context cannot end the wait of a suspended task; use Select with After, or SignalOptions.Timeout")
		}
		if loser, ok := j.polls.takenByLoser[c.step().Type]; ok && c.takesSignals() {
			j.host.Warn(warning.AbandonedWait, c.Name, fmt.Sprintf("step %q took a signal of this name after it had lost a race; cancel the context of an unused wait, or use Select", loser))
		}
	}
	j.warnAboutSelects(waits)
	j.warnAboutOmittedWaits(waits)
	j.suspension = s
	j.unwinding.Store(true)
	for _, c := range j.open {
		if c.parked {
			branchOf(c.ctx, j).suspend()
			c.release(ErrSuspended)
		}
	}
}

// IsUnwinding reports whether the handler has received ErrSuspended and has yet to return. It takes no lock.
func (j *Journal) IsUnwinding() bool { return j.unwinding.Load() }

// EndUnwinding records that the handler has returned.
func (j *Journal) EndUnwinding() { j.unwinding.Store(false) }

// warnAboutSelects reports a select statement that may race a wait against a native timer, which its stack does not show.
func (j *Journal) warnAboutSelects(waits []*Call) {
	if slices.ContainsFunc(waits, func(c *Call) bool { return c.kind == pb.StepKind_STEP_KIND_SLEEP }) {
		return
	}
	for _, c := range waits {
		m := c.member.parent
		if m != nil && m.isOutside() && m.selecting {
			j.host.Warn(warning.NativeTimer, c.Name, "the task is suspended in a select statement; if that has a timer such as time.After, it will not fire, so use Select with After")
		}
	}
}

// admit returns why no step may start with this context, or nil.
func (j *Journal) admit(ctx context.Context) error {
	b := branchOf(ctx, j)
	if j.suspension != nil {
		j.suspension.refusedStep = true
		b.suspend()
		return ErrSuspended
	}
	if b.isSuspended() {
		return ErrSuspended
	}
	return j.stopped()
}

// Admit returns why no step may start with this context, or nil. It ignores the context's own cancellation.
func (j *Journal) Admit(ctx context.Context) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.admit(ctx)
}

// noteLatecomer handles a goroutine whose first step comes after the suspension.
func (j *Journal) noteLatecomer() {
	if s := j.suspension; s != nil && j.closed {
		j.host.Warn(warning.BusyBranch, s.awaited[0], "a goroutine called its first step after this wait had suspended the task; start it with Parallel")
	} else if s != nil {
		s.latecomer = true
	}
}

// watchSuspension notes whether the handler stays blocked where it was.
func (j *Journal) watchSuspension() time.Duration {
	s := j.suspension
	if s.watched || len(j.open) > 0 {
		return untilNotified
	}
	if delay, settled := j.settle(true); !settled {
		return delay
	}
	s.watched = true
	s.unaffected = !slices.ContainsFunc(j.team.outside(), func(m *member) bool {
		return m.site != s.sites[m] && (m.managed || m.state != goroutines.Sending)
	})
	return untilNotified
}

// learnPatience reports whether another run would wait longer. A handler that merely ignores ErrSuspended also gets here,
// so the patience at a site grows only with evidence that the suspension did not reach it.
func (j *Journal) learnPatience() (learned bool) {
	s, patience := j.suspension, &j.start.Profile.patience
	for _, site := range s.uncertain {
		if _, known := patience.Load(site); !known || s.unaffected {
			patience.Store(site, 2*time.Since(s.idleSince)+Grace)
			learned = true
		}
	}
	return learned
}

func (j *Journal) finishSuspension(returned bool) Ending {
	s := j.suspension
	if (s.refusedStep || !returned) && j.learnPatience() {
		return Ending{Rerun: true}
	}
	if s.latecomer && !s.searched {
		return Ending{Rerun: true}
	}
	if len(j.unhandled) > 0 && j.apply(pollRequest(j.history.seen, nil), slices.Clone(j.unhandled)) != nil {
		return Ending{}
	}
	return Ending{Awaited: s.awaited}
}
