package durable

import (
	"time"

	"penstock.internal/penstock/internal/pb"
)

const heldBytesMax = 1 << 20

// heldLogs keeps the lines and cost reports of a replay until it is clear whether an earlier run has sent them.
type heldLogs struct {
	replaying bool
	loaded    bool
	reached   uint32  // an earlier run has received this sequence
	suspended *uint32 // as in ReadStepsResponse
	uncalled  int
	lines     []heldLine
	bytes     int
	costs     map[string]uint64
}

type heldLine struct {
	time time.Time
	text string
}

func (l *heldLogs) load(response *pb.ReadStepsResponse) {
	l.loaded, l.uncalled = true, len(response.Steps)
	l.suspended, l.reached = response.SuspendedSequence, response.GetSuspendedSequence()
	for _, step := range response.Steps {
		l.reached = max(l.reached, step.Origin.GetAfterSequence())
	}
}

// Log adds text to the task's log, unless an earlier run has done so.
func (j *Journal) Log(at time.Time, text string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.mayBeReplayed() {
		j.host.Log(at, text)
		return
	}
	l := &j.logs
	l.lines, l.bytes = append(l.lines, heldLine{at, text}), l.bytes+len(text)+1
	if l.bytes > heldBytesMax {
		j.releaseLines(false)
	}
}

// HoldCost takes over a cost report that an earlier run may have made, and reports whether it did.
func (j *Journal) HoldCost(unit string, amount uint64) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.mayBeReplayed() {
		return false
	}
	if j.logs.costs == nil {
		j.logs.costs = map[string]uint64{}
	}
	j.logs.costs[unit] += amount
	return true
}

// mayBeReplayed reports whether an earlier run may have executed the calling code.
func (j *Journal) mayBeReplayed() bool {
	if l := &j.logs; l.replaying && (!l.loaded || l.uncalled > 0 || j.history.seen < l.reached || j.wasSuspendedHere()) {
		body, known := j.soleBody()
		return body == nil && known
	}
	return false
}

func (j *Journal) wasSuspendedHere() bool {
	return j.logs.suspended != nil && j.history.seen <= *j.logs.suspended
}

func (j *Journal) releaseLogs(repeated bool) {
	if !repeated {
		for unit, amount := range j.logs.costs {
			j.host.ReportCost(unit, amount)
		}
	}
	j.logs.costs = nil
	j.releaseLines(repeated)
}

func (j *Journal) releaseLines(repeated bool) {
	if !repeated {
		for _, line := range j.logs.lines {
			j.host.Log(line.time, line.text)
		}
	}
	j.logs.lines, j.logs.bytes = nil, 0
}

func (j *Journal) logsBeforeStep(stored bool) {
	if stored {
		j.logs.uncalled--
	}
	j.releaseLogs(stored)
}

func (j *Journal) logsBeforeOutcome(sequence uint32) {
	j.releaseLogs(sequence <= j.logs.reached || j.wasSuspendedHere())
}

func (j *Journal) logsBeforeSuspension() { j.releaseLogs(j.wasSuspendedHere()) }

func (j *Journal) endReplayLogs() {
	j.releaseLogs(false)
	j.logs.replaying = false
}
