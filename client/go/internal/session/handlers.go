package session

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"penstock.internal/penstock/internal/pb"
)

// What handlers do and say: they begin, tell of their progress, and end.

// HasNext says whether Next has any.
func (c *Core) HasNext(now time.Duration) bool {
	next, _ := c.queue.find(c.options.Concurrency-c.running, now)
	return next != nil
}

// Next returns tasks whose handler is to begin now: one, or a batch. Empty: none.
func (c *Core) Next(now time.Duration) []*Run {
	next := c.queue.next(c.options.Concurrency-c.running, now)
	for _, run := range next {
		run.state, run.started = running, now
		c.waiting--
		c.running++
		if timeout := run.Delivery.RunTimeout.AsDuration(); timeout > 0 {
			c.deadlines.add(run, now+timeout)
		}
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

// OnFinish takes what a handler said when it returned: its slot is free.
func (c *Core) OnFinish(run *Run, message *pb.TaskOutcome, now time.Duration) {
	c.prefetch.onFinish(now)
	c.running--
	if run.state != running { // given up
		delete(c.givenUp, run)
		run.state = gone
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
	if timeout := run.Delivery.RunTimeout.AsDuration(); timeout > 0 && now-run.started >= timeout && run.reason == NotCancelled {
		run.reason = TimedOut // its context knew before OnTime did
	}
	if run.reason != NotCancelled && !isCompleted(message) {
		// Its failure says nothing about the task: it must not use up an attempt, still less kill it.
		switch run.reason {
		case TimedOut:
			message = timedOut(run)
		case Shutdown:
			message = released()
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

// report puts an outcome on its way.
func (c *Core) report(run *Run, message *pb.TaskOutcome, now time.Duration) {
	setDuration(message, run, now)
	c.limits.clean(message)
	o := &outcome{message: message, size: sizeOf(message), started: run.state == running}
	id := run.Delivery.TaskId
	// Of what was told of its progress only a checkpoint still counts, if there may be another attempt.
	if isCompleted(message) {
		delete(c.progress, id)
	} else {
		o.checkpoint = run.report.GetCheckpoint()
		if told := c.progress[id]; told != nil && told.Checkpoint == nil {
			delete(c.progress, id)
		}
	}
	c.pending = append(c.pending, o)
}

// drop ends our holding of a task. One that runs keeps its slot until its handler returns.
func (c *Core) drop(run *Run, stuck bool) {
	c.deadlines.remove(run)
	delete(c.runs, run.Delivery.TaskId)
	if run.state == running {
		run.state, run.stuck = givenUp, stuck
		c.givenUp[run] = struct{}{}
		c.stuckChanged = c.stuckChanged || stuck
		return
	}
	run.state = gone
	c.waiting--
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

// OnCheckpoint keeps what a handler saves for the next attempt. An error: it is too large, and what was saved stays.
func (c *Core) OnCheckpoint(run *Run, checkpoint []byte) error {
	if len(checkpoint) > c.limits.Checkpoint {
		return fmt.Errorf("must be at most %d bytes (the broker's limits.checkpoint), has %d; store it elsewhere and save where", c.limits.Checkpoint, len(checkpoint))
	}
	if run.state == running {
		next, last := c.reportOf(run)
		last.Checkpoint = append([]byte{}, checkpoint...) // never nil: an empty one counts
		next.Checkpoint = last.Checkpoint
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
	id := run.Delivery.TaskId
	report := c.logs[id]
	if report == nil || report.FencingToken != run.Delivery.FencingToken {
		report = &pb.LogReport{TaskId: id, FencingToken: run.Delivery.FencingToken}
		c.logs[id] = report
	}
	report.Lines = append(report.Lines, &pb.LogLine{Time: timestamppb.New(at), Text: line})
}
