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
	return min(max(c.capacity()-len(c.runs)-len(c.givenUp)-c.credit, 0), creditMax)
}

// WantsFrame says that something is to be told, or that the lease wants renewing.
func (c *Core) WantsFrame(now time.Duration) bool {
	if !c.connected {
		return false
	}
	// Credit alone is worth a message when a fair part has gathered; else it travels with the outcomes that freed it.
	credit := c.freeCredit()
	return len(c.pending) > 0 || len(c.starts) > 0 && now >= c.startsDue || len(c.progress) > 0 || len(c.logs) > 0 ||
		c.stuckChanged || c.draining != c.drainingTold || now-c.lastSent >= c.lease/3 || c.creditDue && !c.draining ||
		credit > 0 && (c.credit == 0 || credit*4 >= c.capacity())
}

// Frame is what there is to tell: about a megabyte, or one outcome, however large, with a quarter of that.
func (c *Core) Frame(now time.Duration) *pb.WorkRequest {
	request := &pb.WorkRequest{Credit: int32(c.freeCredit())}
	c.lastSent, c.creditDue = now, false
	c.credit += int(request.Credit)
	if !c.draining {
		for name, limited := range c.limited {
			if room := limited.max - limited.held - limited.granted; room > 0 {
				request.TypeCredits = append(request.TypeCredits, &pb.TypeCredit{Type: name, Credit: int32(min(room, creditMax))})
				limited.granted += room
			}
		}
	}
	// An outcome that is larger than a frame shall be one message that the broker takes, with what goes before it.
	room := frameBytes
	if len(c.pending) > 0 && c.pending[0].size > frameBytes {
		room = frameBytes / 4
	}
	size := c.takeReports(request, room)
	if len(c.pending) > 0 && size < room {
		c.takeOutcomes(request, size)
	}
	for _, run := range c.starts {
		// What has ended meanwhile tells its start with its outcome.
		if run.state == running {
			request.Starts = append(request.Starts, &pb.TaskStart{TaskId: run.Delivery.TaskId, FencingToken: run.Delivery.FencingToken})
		}
	}
	clear(c.starts)
	c.starts = c.starts[:0]
	if c.stuckChanged {
		c.stuckChanged, request.StuckChanged = false, true
		for run := range c.givenUp {
			if run.stuck {
				request.StuckTaskIds = append(request.StuckTaskIds, run.Delivery.TaskId)
			}
		}
		slices.Sort(request.StuckTaskIds)
		request.StuckTaskIds = slices.Compact(request.StuckTaskIds)
	}
	request.Draining, c.drainingTold = c.draining, c.draining
	return request
}

func (c *Core) takeOutcomes(request *pb.WorkRequest, size int) {
	count := 0
	for ; count < len(c.pending); count++ {
		size += c.pending[count].size
		if size > frameBytes && count > 0 { // one at least, however large
			break
		}
		request.Outcomes = append(request.Outcomes, c.pending[count].message)
	}
	request.FrameNumber = c.nextFrame
	c.nextFrame++
	c.unconfirmed = append(c.unconfirmed, sentFrame{request.FrameNumber, c.pending[:count:count]})
	c.pending = c.pending[count:]
}

// takeReports takes the words of tasks. They go before its outcome: after it they would not count. So outcomes wait while
// words do not fit.
func (c *Core) takeReports(request *pb.WorkRequest, room int) int {
	size := 0
	if len(c.progress) > 0 {
		for _, id := range slices.Sorted(maps.Keys(c.progress)) {
			if size >= room {
				return size
			}
			report := c.progress[id]
			size += partBytes + proto.Size(report)
			request.ProgressReports = append(request.ProgressReports, report)
			delete(c.progress, id)
		}
	}
	if len(c.logs) > 0 {
		for _, id := range slices.Sorted(maps.Keys(c.logs)) {
			if size >= room {
				return size
			}
			report := c.logs[id]
			part := &pb.LogReport{TaskId: id, FencingToken: report.FencingToken}
			for size < room && len(report.Lines) > 0 {
				size += partBytes + len(report.Lines[0].Text)
				part.Lines = append(part.Lines, report.Lines[0])
				report.Lines = report.Lines[1:]
			}
			request.LogReports = append(request.LogReports, part)
			if len(report.Lines) == 0 {
				delete(c.logs, id)
			}
		}
	}
	return size
}
