package session

import (
	"slices"

	"penstock.internal/penstock/internal/pb"
)

// The broker redelivers a task whose start it has not recorded. A last attempt therefore reserves its slot, and its
// handler runs only after the broker has acknowledged the start. A batch waits as a whole.

// IsLastAttempt reports whether a failure of this run makes its task dead.
func (r *Run) IsLastAttempt() bool {
	return r.Delivery.MaxAttempts > 0 && r.Delivery.Attempt >= r.Delivery.MaxAttempts
}

func (c *Core) reserve(runs []*Run) {
	for _, run := range runs {
		run.state = starting
	}
	c.waiting -= len(runs)
	c.reserved += len(runs)
	c.starting = append(c.starting, runs)
	c.starts, c.startsDue = append(c.starts, runs...), 0
}

func (c *Core) hasConfirmedStart() bool {
	return len(c.starting) > 0 && !slices.ContainsFunc(c.starting[0], func(run *Run) bool {
		return run.state == starting && !run.resumed && (run.startFrame == 0 || run.startFrame > c.acknowledged)
	})
}

// takeConfirmed returns the next reserved task or batch that may run, if any.
func (c *Core) takeConfirmed() []*Run {
	for c.hasConfirmedStart() {
		runs := slices.DeleteFunc(c.starting[0], func(run *Run) bool { return run.state != starting })
		c.starting[0] = nil
		c.starting = c.starting[1:]
		if len(runs) > 0 {
			c.reserved -= len(runs)
			return runs
		}
	}
	return nil
}

func (c *Core) takeStarts(request *pb.WorkRequest, space *frameSpace) {
	count := 0
	for _, run := range c.starts {
		// The outcome of a finished run implies its start.
		if run.state == running || run.state == starting {
			if !space.take(partBytes+len(run.Delivery.TaskId), false) {
				break
			}
			request.Starts = append(request.Starts, &pb.TaskStart{TaskId: run.Delivery.TaskId, FencingToken: run.Delivery.FencingToken})
		}
		if run.state == starting {
			run.startFrame = c.number(request)
			c.lastStartFrame = run.startFrame
		}
		count++
	}
	c.starts = slices.Delete(c.starts, 0, count)
}
