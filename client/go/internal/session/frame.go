package session

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

func (c *Core) capacity() int { return c.options.Concurrency + c.prefetch.value }

func (c *Core) freeCredit() int {
	if c.draining {
		return 0
	}
	return min(max(c.capacity()+c.stuck-len(c.runs)-len(c.givenUp)-c.credit, 0), creditMax)
}

// WantsFrame says that something is to be told, or that the lease wants renewing.
func (c *Core) WantsFrame(now time.Duration) bool {
	return c.connected && (c.flushDue || now >= c.flushAt || c.hasNews(now))
}

func (c *Core) hasNews(now time.Duration) bool {
	// Credit alone is worth a message when a fair part has gathered; else it travels with the outcomes that freed it.
	credit := c.freeCredit()
	return len(c.pending) > 0 || len(c.starts) > 0 && now >= c.startsDue || len(c.progress) > 0 || len(c.logs) > 0 ||
		c.stuckChanged || c.draining != c.drainingTold || now-c.lastSent >= c.lease/3 || c.creditDue && !c.draining ||
		credit > 0 && (c.credit == 0 || credit*4 >= c.capacity())
}

// frameSpace tracks the size of a frame.
type frameSpace struct{ used, limit int }

// take reserves space for a part. The first part of its kind may exceed the usual frame size, but never the limit.
func (s *frameSpace) take(bytes int, first bool) bool {
	if s.used+bytes > s.limit || s.used+bytes > frameBytes && !first {
		return false
	}
	s.used += bytes
	return true
}

// A round is a snapshot of what is waiting to be sent, and may span several frames. Newer reports wait for the next round,
// so handlers that report constantly cannot starve other tasks.
type round struct {
	progress, logs []string // task ids
	outcomes       int      // at the front of Core.pending
}

func sortedIDs[T any](reports map[string]T) []string {
	if len(reports) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(reports))
}

// Frame returns the next request, which is within the broker's message limit.
func (c *Core) Frame(now time.Duration) *pb.WorkRequest {
	request := &pb.WorkRequest{}
	if (c.flushDue || now >= c.flushAt) && !c.hasNews(now) {
		c.flushDue, c.flushAt = false, Never
		return request
	}
	space := &frameSpace{used: partBytes, limit: c.limits.Message}
	if c.outcomeAlone {
		c.takeOutcomes(request, space)
	} else {
		c.takeStuck(request, space) // first, so that it is never later than an outcome
		c.takeCredit(request, space, now)
		c.takeStarts(request, space)
		if len(c.round.progress)+len(c.round.logs) == 0 {
			c.round = round{sortedIDs(c.progress), sortedIDs(c.logs), len(c.pending)}
		}
		// Reports that arrive after their task's outcome are ignored, so outcomes wait for them.
		if c.takeProgress(request, space) && c.takeLogs(request, space) {
			c.takeOutcomes(request, space)
		}
	}
	request.Draining, c.drainingTold = c.draining, c.draining
	c.flushDue = c.lastStartFrame > c.acknowledged
	c.scheduleFlush(now)
	return request
}

// number makes the broker acknowledge a request.
func (c *Core) number(request *pb.WorkRequest) uint64 {
	if request.FrameNumber == 0 {
		request.FrameNumber = c.nextFrame
		c.nextFrame++
	}
	return request.FrameNumber
}

func (c *Core) takeCredit(request *pb.WorkRequest, space *frameSpace, now time.Duration) {
	request.Credit = int32(c.freeCredit())
	c.lastSent, c.creditDue = now, false
	c.credit += int(request.Credit)
	if !c.draining {
		for name, limited := range c.limited {
			if room := limited.max - limited.held - limited.granted; room > 0 {
				if !space.take(partBytes+len(name), false) {
					c.creditDue = true
					return
				}
				request.TypeCredits = append(request.TypeCredits, &pb.TypeCredit{Type: name, Credit: int32(min(room, creditMax))})
				limited.granted += room
			}
		}
	}
}

func (c *Core) takeStuck(request *pb.WorkRequest, space *frameSpace) {
	if !c.stuckChanged {
		return
	}
	var ids []string
	size := 0
	for run := range c.givenUp {
		if run.stuck && size < space.limit/2 {
			ids = append(ids, run.Delivery.TaskId)
			size += 2 + len(run.Delivery.TaskId)
		}
	}
	if space.take(size, true) {
		slices.Sort(ids)
		c.stuckChanged, request.StuckChanged, request.StuckTaskIds = false, true, slices.Compact(ids)
	}
}

func (c *Core) takeOutcomes(request *pb.WorkRequest, space *frameSpace) {
	count := 0
	for ; count < c.round.outcomes && space.take(c.pending[count].size, count == 0); count++ {
		request.Outcomes = append(request.Outcomes, c.pending[count].message)
		c.pending[count].sent, c.pending[count].resent = true, c.pending[count].sent
		c.verdictAwaited = c.verdictAwaited || !isCompleted(c.pending[count].message)
	}
	c.outcomeAlone = count == 0 && c.round.outcomes > 0
	if count > 0 {
		c.unconfirmed = append(c.unconfirmed, sentFrame{c.number(request), c.pending[:count:count]})
		c.pending = c.pending[count:]
	}
}

// takeProgress reports whether all progress reports of the round fit.
func (c *Core) takeProgress(request *pb.WorkRequest, space *frameSpace) bool {
	for ; len(c.round.progress) > 0; c.round.progress = c.round.progress[1:] {
		id := c.round.progress[0]
		report := c.progress[id]
		if report == nil {
			continue
		}
		if report.Checkpoint != nil && !c.limits.fitsCheckpoint(report.Checkpoint, proto.Size(&pb.ProgressReport{FollowUps: report.FollowUps})) {
			report.Checkpoint, report.FollowUps = nil, nil // the limits have been lowered
			c.round.logs = append(c.round.logs, id)
			c.addLog(id, report.FencingToken, &pb.LogLine{Text: "penstock: a checkpoint was dropped because it exceeds the broker's limits.checkpoint or limits.message"})
		}
		if !space.take(partBytes+proto.Size(report), len(request.ProgressReports) == 0) {
			return false
		}
		request.ProgressReports = append(request.ProgressReports, report)
		delete(c.progress, id)
	}
	return true
}

// takeLogs reports whether all log lines of the round fit.
func (c *Core) takeLogs(request *pb.WorkRequest, space *frameSpace) bool {
	for ; len(c.round.logs) > 0; c.round.logs = c.round.logs[1:] {
		id := c.round.logs[0]
		report := c.logs[id]
		if report == nil {
			continue
		}
		part := &pb.LogReport{TaskId: id, FencingToken: report.FencingToken}
		for _, line := range report.Lines {
			line.Text = cleanText(line.Text, c.limits.LogLine)
			if !space.take(partBytes+len(id)+len(line.Text), len(request.LogReports) == 0) {
				report.Lines = report.Lines[len(part.Lines):]
				return false
			}
			if len(part.Lines) == 0 {
				request.LogReports = append(request.LogReports, part)
			}
			part.Lines = append(part.Lines, line)
		}
		delete(c.logs, id)
	}
	return true
}
