package session

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"penstock.internal/penstock/internal/pb"
)

// What handlers do and say: they begin, tell of their progress, and end.

// HasNext says whether Next has any.
func (c *Core) HasNext(now time.Duration) bool {
	next, _ := c.queue.find(c.freeSlots(), now)
	return next != nil || c.hasConfirmedStart()
}

// Next returns tasks whose handler is to begin now: one, or a batch. Empty: none.
func (c *Core) Next(now time.Duration) []*Run {
	if confirmed := c.takeConfirmed(); confirmed != nil {
		c.begin(confirmed, now)
		return confirmed
	}
	next := c.queue.next(c.freeSlots(), now)
	for !c.options.Offline && slices.ContainsFunc(next, (*Run).IsLastAttempt) {
		c.reserve(next)
		next = c.queue.next(c.freeSlots(), now)
	}
	c.waiting -= len(next)
	c.begin(next, now)
	for _, run := range next {
		if len(c.starts) == 0 {
			c.startsDue = now
			if c.shortRuns >= shortRunsMin {
				c.startsDue += startWait
			}
		}
		c.starts = append(c.starts, run)
	}
	return next
}

func (c *Core) begin(runs []*Run, now time.Duration) {
	c.running += len(runs)
	for _, run := range runs {
		run.state, run.started = running, now
		if timeout := run.Delivery.RunTimeout.AsDuration(); timeout > 0 {
			run.timeoutAt = now + timeout
			c.deadlines.add(run, run.timeoutAt)
		}
	}
}

// RestartTimeout starts a run's timeout again, and reports whether the run had one that was still counting.
func (c *Core) RestartTimeout(run *Run, timeout, now time.Duration) bool {
	if run.state != running || run.reason != NotCancelled || now >= run.timeoutAt {
		return false
	}
	run.timeoutAt = now + timeout
	c.deadlines.remove(run)
	c.deadlines.add(run, run.timeoutAt)
	return true
}

// OnFinish takes what a handler said when it returned: its slot is free.
func (c *Core) OnFinish(run *Run, message *pb.TaskOutcome, now time.Duration) {
	c.prefetch.onFinish(now, now-run.started)
	c.running--
	if run.state != running { // given up
		delete(c.givenUp, run)
		run.state = gone
		c.deadlines.remove(run)
		if run.replaced {
			c.countStuck(run, -1)
		}
		c.freeSlot(run)
		c.stuckChanged = c.stuckChanged || run.stuck
		c.creditDue = true
		return
	}
	if now-run.started < shortRun {
		c.shortRuns++
	} else {
		c.shortRuns = 0
	}
	if run.timeoutAt > 0 && now >= run.timeoutAt && run.reason == NotCancelled {
		run.reason = TimedOut // its context knew before OnTime did
	}
	if run.reason == Shutdown || run.reason != NotCancelled && !isCompleted(message) {
		// Its failure says nothing about the task: it must not use up an attempt, still less kill it. After a shutdown,
		// even its success may be partial.
		switch run.reason {
		case TimedOut:
			message = timedOut(run)
		case Shutdown:
			// A snooze or release is the handler's own request for another run.
			message = Released(message.GetSnoozed() == nil && message.GetReleased() == nil)
		default:
			message = cancelled()
		}
	}
	c.report(run, message, now)
	c.deadlines.remove(run)
	delete(c.runs, run.Delivery.TaskId)
	run.state = gone
	c.freeSlot(run)
}

// OnStrayBodies takes note of step bodies that outlast a run's handler. They count like one handler that has timed out,
// until OnFinish is called with the result.
func (c *Core) OnStrayBodies(of *Run, now time.Duration) *Run {
	run := &Run{Delivery: of.Delivery, state: givenUp, stuck: true, started: of.started, index: -1}
	if limited := c.limited[run.Delivery.Spec.GetType()]; limited != nil {
		limited.held++
	}
	c.running++
	c.givenUp[run], c.stuckChanged = struct{}{}, true
	c.deadlines.add(run, now+stuckAfter)
	return run
}

// report puts an outcome on its way.
func (c *Core) report(run *Run, message *pb.TaskOutcome, now time.Duration) {
	setDuration(message, run, now)
	o := &outcome{run: run, message: message, started: run.state == running, ran: run.state == running}
	c.fit(o)
	c.noteFailure(o)
	if o.ran && !isCompleted(message) { // which counts once it is settled
		c.noteEnd(run, message)
	}
	o.lastReport = run.report
	if last := run.report; last != nil && isCompleted(message) { // no attempt follows that needs the checkpoint
		o.lastReport = &pb.ProgressReport{TaskId: last.TaskId, FencingToken: last.FencingToken, Percent: last.Percent, Text: last.Text}
		if c.progress[last.TaskId] != nil {
			c.progress[last.TaskId] = o.lastReport
		}
	}
	c.pending = append(c.pending, o)
}

// fit applies the broker's limits to an outcome, and reports whether that turned a completion into a failure.
func (c *Core) fit(o *outcome) bool {
	completed := isCompleted(o.message)
	o.size = c.limits.clean(o.message)
	return completed && !isCompleted(o.message)
}

func (c *Core) noteFailure(o *outcome) {
	if failure := o.message.GetFailed(); failure != nil && c.options.OnFailure != nil {
		c.options.OnFailure(o.run, failure)
	}
}

func (c *Core) noteEnd(run *Run, message *pb.TaskOutcome) {
	if c.options.OnEnd != nil {
		c.options.OnEnd(run.Delivery.Spec.GetType(), message, run.started)
	}
}

// drop ends our holding of a task. One that runs keeps its slot until its handler returns or is stuck.
func (c *Core) drop(run *Run, stuck bool) {
	if run.index >= 0 {
		c.deadlines.remove(run)
		c.deadlines.add(run, run.deadline+stuckAfter)
	}
	delete(c.runs, run.Delivery.TaskId)
	if run.state == running {
		run.state, run.stuck = givenUp, stuck
		c.givenUp[run] = struct{}{}
		c.stuckChanged = c.stuckChanged || stuck
		if c.options.OnGiveUp != nil {
			c.options.OnGiveUp(run, run.reason)
		}
		return
	}
	if run.state == starting {
		c.reserved--
	} else {
		c.waiting--
	}
	run.state = gone
	c.freeSlot(run)
}

func (c *Core) freeSlot(run *Run) {
	if limited := c.limited[run.Delivery.Spec.GetType()]; limited != nil {
		limited.held--
	}
}

// reportOf is what is told of a task's progress next, and what was told last.
func (c *Core) reportOf(run *Run) (next, last *pb.ProgressReport) {
	id := run.Delivery.TaskId
	if run.report == nil {
		run.report = &pb.ProgressReport{TaskId: id, FencingToken: run.Delivery.FencingToken}
	}
	next = c.progress[id]
	if next == nil || next.FencingToken != run.Delivery.FencingToken {
		next = &pb.ProgressReport{TaskId: id, FencingToken: run.Delivery.FencingToken, Percent: run.report.Percent, Text: run.report.Text}
		c.progress[id] = next
	}
	return next, run.report
}

// OnProgress takes how far a handler says it is.
func (c *Core) OnProgress(run *Run, percent float64, text string) {
	if run.state != running {
		return
	}
	if !(percent > 0) { // not a number, either
		percent = 0
	}
	next, last := c.reportOf(run)
	last.Percent, last.Text = min(percent, 100), cleanText(text, progressTextMax)
	next.Percent, next.Text = last.Percent, last.Text
}

// FollowUps are the follow-up tasks of a checkpoint. Nobody modifies them.
type FollowUps struct {
	Tasks []*pb.TaskSpec
	Bytes int // the sum of their sizes
}

// CheckCheckpoint fails if a checkpoint or its follow-up tasks are too large.
func (c *Core) CheckCheckpoint(checkpoint []byte, followUps FollowUps) error {
	const followUpBytesMax, framing = 1 << 20, 4
	bytes := followUps.Bytes + framing*len(followUps.Tasks)
	switch {
	case len(checkpoint) > c.limits.Checkpoint:
		return fmt.Errorf("must be at most %d bytes (the broker's limits.checkpoint), got %d; attach large data with Task.Attach, and save the returned File", c.limits.Checkpoint, len(checkpoint))
	case !c.limits.fitsCheckpoint(checkpoint, 0):
		return fmt.Errorf("has %d bytes and does not fit into a message of %d (the broker's limits.message); attach large data with Task.Attach, and save the returned File", len(checkpoint), c.limits.Message)
	case bytes > followUpBytesMax || !c.limits.fitsCheckpoint(checkpoint, bytes):
		return fmt.Errorf("its follow-up tasks have %d bytes, but must fit into 1 MiB and the broker's limits.message; use Client.EnqueueAll, or pass large data as a File from Task.Attach", bytes)
	}
	return nil
}

// OnCheckpoint keeps what a handler saves for the next attempt. An error: it is too large, and what was saved stays.
func (c *Core) OnCheckpoint(run *Run, checkpoint []byte, followUps FollowUps) error {
	if err := c.CheckCheckpoint(checkpoint, followUps); err != nil {
		return err
	}
	if run.state == running {
		next, last := c.reportOf(run)
		last.Checkpoint, last.FollowUps = append([]byte{}, checkpoint...), followUps.Tasks // never nil: an empty one counts
		next.Checkpoint, next.FollowUps = last.Checkpoint, last.FollowUps
	}
	return nil
}

// OnLog keeps a line that a handler logged.
func (c *Core) OnLog(run *Run, at time.Time, line string) {
	// One line more than is kept, for the broker to see that some are missing.
	if run.state != running || run.logBytes > c.limits.Log {
		return
	}
	line = cleanText(line, c.limits.LogLine)
	run.logBytes += len(line) + 16
	c.addLog(run.Delivery.TaskId, run.Delivery.FencingToken, &pb.LogLine{Time: timestamppb.New(at), Text: line})
}

func (c *Core) addLog(id string, token uint64, line *pb.LogLine) {
	report := c.logs[id]
	if report == nil || report.FencingToken != token {
		report = &pb.LogReport{TaskId: id, FencingToken: token}
		c.logs[id] = report
	}
	report.Lines = append(report.Lines, line)
}
