// Package session decides what a worker does, without goroutines, clock or network: how many tasks to ask for, which run
// next, what to tell the broker, what timed out, what to hand back.
//
// A task is ours from its delivery until its outcome is decided. Decided means told: the outcome is pending, then sent,
// then acknowledged. A handler that still runs by then (its time was up, its lease is lost, the worker ends) is given up:
// it keeps its slot until it returns or is stuck, and its type's slot until it returns. Its result is ignored. Meanwhile
// the same task may come again under a newer lease.
package session

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

const (
	// That a request may ask for.
	creditMax = 10_000
	// After so many short runs in a row the next is expected to be short, too: its start waits, and mostly travels with
	// its outcome then, in one message instead of two. Not sooner: a task that crashes its worker again and again must
	// be known to have started, or no attempt would be counted.
	shortRunsMin = 16
	shortRun     = 20 * time.Millisecond
	// For so long: too short for people to see it.
	startWait = 100 * time.Millisecond
	// A task that waits for a free slot for so long may start sooner elsewhere.
	waitMax = time.Second
	// What one more part of a frame takes besides its texts.
	partBytes = 96
	// A handler that is still running this long after its attempt timed out is stuck, and its slot is replaced.
	stuckAfter = time.Second
	// About the size of a frame.
	frameBytes = 1 << 20
)

// Never is a moment beyond all others. Moments count from any start.
const Never = time.Duration(1<<63 - 1)

// TypeOptions are those of a type's handler.
type TypeOptions struct {
	MaxConcurrency int           // 0: as many as there are slots
	EndGrace       time.Duration // how long a handler may take to end after its run timeout before the attempt fails
	BatchSize      int           // 0: no batches
	BatchWait      time.Duration
}

// Options of a worker.
type Options struct {
	Concurrency int
	Prefetch    int // at least
	PrefetchMax int // while tasks are short
	Lease       time.Duration
	Types       map[string]TypeOptions
	// KeepPrefetched keeps up to Prefetch tasks however long they wait.
	KeepPrefetched bool
	// Offline starts last attempts without an acknowledgement.
	Offline bool
	// OnFailure, if set, is called for each failed attempt. It must not call the core.
	OnFailure func(*Run, *pb.TaskOutcome_Failed)
	// OnEnd, if set, is called once for each started attempt. The outcome is nil if the lease was lost. It must not call
	// the core.
	OnEnd func(taskType string, outcome *pb.TaskOutcome, started time.Duration)
	// OnSettled, if set, is called once for each outcome of a handler, when its verdict is known. It must not call the core.
	OnSettled func(*Run, *pb.TaskOutcome, Verdict)
	// OnGiveUp, if set, is called when a task is no longer ours although its handler has not returned. It must not call the
	// core.
	OnGiveUp func(*Run, Reason)
	// OnDrain, if set, is called when the drain starts. It must not call the core.
	OnDrain func()
}

// A Core belongs to its owner's lock.
type Core struct {
	options  Options
	limits   Limits
	lease    time.Duration
	limited  map[string]*typeCredit // types with a concurrency of their own
	prefetch prefetch

	connected    bool
	draining     bool
	drainingTold bool
	lastSent     time.Duration
	credit       int  // granted and not delivered yet
	creditDue    bool // a slot came free that no outcome tells of

	runs      map[string]*Run   // ours, waiting or running, by task
	givenUp   map[*Run]struct{} // hold slots too
	waiting   int               // of runs: those that have not begun
	running   int               // handlers that run, given up or not
	stuck     int               // of running: those whose slots were replaced
	queue     runQueue
	deadlines deadlines // of runs that have begun

	starting       [][]*Run // tasks and batches that wait for the acknowledgement of their start
	reserved       int      // slots of those
	lastStartFrame uint64
	acknowledged   uint64
	flushDue       bool // the broker delays acknowledgements unless the latest request is empty
	verdictAwaited bool // a hook or a log line may depend on an unconfirmed outcome

	outcomeAlone bool // the next outcome needs a frame of its own
	round        round

	starts       []*Run // not told yet
	startsDue    time.Duration
	shortRuns    int // in a row, the last ones
	stuckChanged bool
	flushAt      time.Duration // when to ask for the acknowledgement of outcomes
	pending      []*outcome
	unconfirmed  []sentFrame
	nextFrame    uint64
	progress     map[string]*pb.ProgressReport // the newest of each task
	logs         map[string]*pb.LogReport
}

type typeCredit struct {
	max     int
	held    int // slots taken
	stuck   int // of those, by stuck handlers
	granted int // credit not delivered yet
}

type sentFrame struct {
	number   uint64
	outcomes []*outcome
}

// New makes the core of a worker that has not connected yet.
func New(options Options) *Core {
	c := &Core{
		options: options, limits: DefaultLimits, lease: options.Lease, limited: map[string]*typeCredit{},
		prefetch: prefetch{least: options.Prefetch, most: options.PrefetchMax, value: options.Prefetch},
		runs:     map[string]*Run{}, givenUp: map[*Run]struct{}{}, queue: newRunQueue(options.Types), nextFrame: 1,
		progress: map[string]*pb.ProgressReport{}, logs: map[string]*pb.LogReport{}, flushAt: Never,
	}
	for name, options := range options.Types {
		if options.MaxConcurrency > 0 {
			c.limited[name] = &typeCredit{max: options.MaxConcurrency}
		}
	}
	return c
}

// --- the connection ---

// Held is what a hello tells of tasks held from before.
func (c *Core) Held() []*pb.HeldTask {
	held := map[string]*pb.HeldTask{}
	// A task whose outcome is not acknowledged counts as held, or the broker would give it to somebody else. What we hold
	// under a newer lease comes last.
	add := func(outcomes []*outcome) {
		for _, o := range outcomes {
			held[o.message.TaskId] = &pb.HeldTask{TaskId: o.message.TaskId, FencingToken: o.message.FencingToken, Started: o.started}
		}
	}
	for _, frame := range c.unconfirmed {
		add(frame.outcomes)
	}
	add(c.pending)
	for id, run := range c.runs {
		run.inHello = run.state != waiting
		held[id] = &pb.HeldTask{TaskId: id, FencingToken: run.Delivery.FencingToken, Started: run.inHello}
	}
	list := make([]*pb.HeldTask, 0, len(held))
	for _, id := range slices.Sorted(maps.Keys(held)) {
		list = append(list, held[id])
	}
	return list
}

// OnWelcome says that the session has begun, or goes on: all is told anew. It returns whom to cancel.
func (c *Core) OnWelcome(welcome *pb.Welcome, now time.Duration) []Cancel {
	c.connected, c.lastSent, c.credit, c.drainingTold = true, now, 0, false
	c.limits.take(welcome)
	c.outcomeAlone, c.lastStartFrame, c.flushDue = false, 0, false
	c.round = round{}
	if lease := welcome.Lease.AsDuration(); lease > 0 {
		c.lease = lease
	}
	for _, limited := range c.limited {
		limited.granted = 0
	}
	// What was sent and not acknowledged is sent again, before anything newer.
	var again []*outcome
	for _, frame := range c.unconfirmed {
		again = append(again, frame.outcomes...)
	}
	c.pending, c.unconfirmed = append(again, c.pending...), nil
	var cancels []Cancel
	if !welcome.Resumed {
		cancels = c.OnSessionLost()
	}
	for _, id := range welcome.LostTaskIds {
		c.pending = slices.DeleteFunc(c.pending, func(o *outcome) bool {
			if o.message.TaskId == id {
				c.settle(o, Unknown)
			}
			return o.message.TaskId == id
		})
		delete(c.progress, id)
		cancels = c.lose(id, cancels)
	}
	// Nobody acknowledges reports, and a broker that was started anew knows nothing of percent and text. What we hold
	// under a newer lease comes last.
	for _, o := range c.pending {
		if c.fit(o) { // the limits may be lower now
			c.noteFailure(o)
			c.noteEnd(o.run, o.message)
		}
		if o.lastReport != nil {
			c.progress[o.message.TaskId] = proto.CloneOf(o.lastReport)
		}
	}
	for id, run := range c.runs {
		run.resumed = run.inHello
		if run.report != nil {
			c.progress[id] = proto.Clone(run.report).(*pb.ProgressReport)
		}
	}
	for run := range c.givenUp {
		c.stuckChanged = c.stuckChanged || run.stuck
	}
	for _, id := range welcome.CancelledTaskIds {
		cancels = c.OnCancelled(id, cancels)
	}
	return cancels
}

// OnDisconnected says that the stream is broken. Handlers go on.
func (c *Core) OnDisconnected() { c.connected = false }

// OnSessionLost says that the session has ended without us: everything was given to others. It returns whom to cancel.
func (c *Core) OnSessionLost() []Cancel {
	var cancels []Cancel
	for _, id := range slices.Sorted(maps.Keys(c.runs)) {
		cancels = c.lose(id, cancels)
	}
	c.abandonOutcomes()
	c.starts = nil
	clear(c.progress)
	clear(c.logs)
	c.nextFrame, c.acknowledged = 1, 0 // another session counts anew
	return cancels
}

// --- from the broker ---

// OnDelivery takes a task. One that is delivered while we believe to hold it was taken from us in between: its old
// handler is added to those to cancel.
func (c *Core) OnDelivery(delivery *pb.Delivery, now time.Duration, cancels []Cancel) (*Run, []Cancel) {
	c.credit = max(0, c.credit-1)
	limited := c.limited[delivery.Spec.GetType()]
	if limited != nil {
		limited.granted = max(0, limited.granted-1)
	}
	cancels = c.lose(delivery.TaskId, cancels)
	run := &Run{Delivery: delivery, arrived: now, index: -1}
	// Credit cannot be revoked, so unwanted tasks may still arrive.
	if c.draining || c.prefetch.suspended && c.waiting >= c.freeSlots() {
		c.report(run, Released(false), now)
		run.state = gone
		return run, cancels
	}
	if limited != nil {
		limited.held++
	}
	c.runs[delivery.TaskId] = run
	c.waiting++
	c.queue.add(run)
	if len(c.queue.first) > 2*c.waiting+64 {
		c.queue.compact()
	}
	return run, cancels
}

// OnAcknowledged says that the outcomes of all frames up to this one are on the broker's disk.
func (c *Core) OnAcknowledged(frame uint64) {
	c.acknowledged = max(c.acknowledged, frame)
	for len(c.unconfirmed) > 0 && c.unconfirmed[0].number <= frame {
		for _, o := range c.unconfirmed[0].outcomes {
			c.settle(o, Accepted)
		}
		c.unconfirmed[0].outcomes = nil
		c.unconfirmed = c.unconfirmed[1:]
	}
	if len(c.unconfirmed) == 0 {
		c.flushAt, c.verdictAwaited = Never, false
	}
}

// OnRefusal drops a task whose lease is stale or whose start was rejected.
func (c *Core) OnRefusal(refusal *pb.Refusal, cancels []Cancel) []Cancel {
	c.noteRefusal(refusal)
	run := c.runs[refusal.TaskId]
	if run != nil && run.Delivery.FencingToken == refusal.FencingToken && (run.state == starting || refusal.Reason == pb.Refusal_REASON_STALE_LEASE) {
		return c.lose(refusal.TaskId, cancels)
	}
	return cancels
}

// OnCancelled says that somebody cancelled a task.
func (c *Core) OnCancelled(id string, cancels []Cancel) []Cancel {
	run := c.runs[id]
	if run == nil {
		return cancels
	}
	if run.state == running {
		return c.cancel(run, Cancelled, cancels)
	}
	c.report(run, cancelled(), 0)
	c.drop(run, false)
	return cancels
}

// cancel asks a handler to end. The first reason counts, unless the handler has next to no time from now on: it runs
// beside another, or the process ends.
func (c *Core) cancel(run *Run, reason Reason, cancels []Cancel) []Cancel {
	if run.reason != NotCancelled && reason != LeaseLost && reason != Shutdown {
		return cancels
	}
	run.reason = reason
	return append(cancels, Cancel{run, reason})
}

func (c *Core) lose(id string, cancels []Cancel) []Cancel {
	run := c.runs[id]
	if run == nil {
		return cancels
	}
	if run.state == running {
		c.noteEnd(run, nil)
		cancels = c.cancel(run, LeaseLost, cancels)
	} else {
		c.creditDue = true
	}
	delete(c.progress, id)
	delete(c.logs, id)
	c.drop(run, false)
	return cancels
}

// --- time ---

// OnTime fails attempts that timed out, replaces the slots of stuck handlers, and hands back prefetched tasks that have
// waited too long. It returns whom to cancel.
func (c *Core) OnTime(now time.Duration) []Cancel {
	var cancels []Cancel
	for len(c.deadlines) > 0 && c.deadlines[0].deadline <= now {
		run := c.deadlines[0]
		c.deadlines.remove(run)
		if run.state == givenUp {
			c.stuckChanged = c.stuckChanged || !run.stuck
			run.stuck, run.replaced, c.creditDue = true, true, true
			c.countStuck(run, 1)
			continue
		}
		if run.reason != TimedOut {
			cancels = c.cancel(run, TimedOut, cancels)
			run.reason = TimedOut
			if grace := c.options.Types[run.Delivery.Spec.GetType()].EndGrace; grace > 0 {
				c.deadlines.add(run, now+grace)
				continue
			}
		}
		c.report(run, timedOut(run), now)
		c.drop(run, true)
		c.deadlines.add(run, now+stuckAfter)
	}
	c.handBackSurplus(now)
	return cancels
}

func (c *Core) freeSlots() int { return max(c.options.Concurrency+c.stuck-c.running-c.reserved, 0) }

// mayWait is the number of unstarted tasks that are never handed back.
func (c *Core) mayWait() int {
	if c.options.KeepPrefetched {
		return c.freeSlots() + c.prefetch.least
	}
	return c.freeSlots()
}

func (c *Core) handBackSurplus(now time.Duration) {
	if c.waiting <= c.mayWait() || now-c.queue.since() < waitMax {
		return
	}
	if !c.options.KeepPrefetched {
		c.prefetch.value, c.prefetch.suspended = 0, true
	}
	for _, run := range c.queue.surplus(c.mayWait()) {
		c.report(run, Released(false), now)
		c.drop(run, false)
	}
}

// NextDeadline is when OnTime, Next or Frame next has something to do of itself.
func (c *Core) NextDeadline() time.Duration {
	next := Never
	if c.connected {
		next = min(c.lastSent+c.lease/3, c.flushAt)
		if len(c.starts) > 0 {
			next = min(next, c.startsDue)
		}
	}
	if len(c.deadlines) > 0 {
		next = min(next, c.deadlines[0].deadline)
	}
	// What it may hold for long needs no look.
	if c.waiting > c.mayWait() {
		next = min(next, c.queue.since()+waitMax)
	}
	return min(next, c.queue.nextBatch(c.freeSlots()))
}

// --- the end ---

// Drain takes no more tasks. What has not begun goes back.
func (c *Core) Drain() {
	if c.draining {
		return
	}
	c.draining = true
	if c.options.OnDrain != nil {
		c.options.OnDrain()
	}
	for _, id := range slices.Sorted(maps.Keys(c.runs)) {
		if run := c.runs[id]; run.state != running {
			c.report(run, Released(false), 0)
			c.drop(run, false)
		}
	}
}

// CancelRunning returns whom a shutdown cancels.
func (c *Core) CancelRunning() []Cancel {
	var cancels []Cancel
	for _, id := range slices.Sorted(maps.Keys(c.runs)) {
		if run := c.runs[id]; run.state == running && !run.returned.Load() {
			cancels = c.cancel(run, Shutdown, cancels)
		}
	}
	return cancels
}

// HandBackRunning gives up the tasks whose handlers have not ended; what they return later is ignored.
func (c *Core) HandBackRunning() {
	for _, id := range slices.Sorted(maps.Keys(c.runs)) {
		run := c.runs[id]
		if run.reason == TimedOut {
			c.report(run, timedOut(run), run.timeoutAt)
		} else {
			c.report(run, Released(run.state == running), 0)
			last := c.pending[len(c.pending)-1] // as one that never began: its run does not count
			last.message.RunDuration, last.started = nil, false
		}
		c.drop(run, true)
	}
}

// Draining says that the worker takes no more tasks.
func (c *Core) Draining() bool { return c.draining }

// Running is the number of handlers that run, given up or not.
func (c *Core) Running() int { return c.running }

// Stuck is the number of running handlers whose slots were replaced.
func (c *Core) Stuck() int { return c.stuck }

// StuckType returns a type with a concurrency limit whose slots are all stuck, or an empty string.
func (c *Core) StuckType() string {
	for name, limited := range c.limited {
		if limited.stuck >= limited.max {
			return name
		}
	}
	return ""
}

func (c *Core) countStuck(run *Run, change int) {
	c.stuck += change
	if limited := c.limited[run.Delivery.Spec.GetType()]; limited != nil {
		limited.stuck += change
	}
}

// Unconfirmed is the number of outcomes that were not told, or not acknowledged yet.
func (c *Core) Unconfirmed() int {
	count := len(c.pending)
	for _, frame := range c.unconfirmed {
		count += len(frame.outcomes)
	}
	return count
}

// Idle says that no task is ours any more, and all outcomes are acknowledged. Handlers that were given up may still run.
func (c *Core) Idle() bool { return len(c.runs) == 0 && c.Unconfirmed() == 0 }
