package durable

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/goroutines"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/warning"
)

const (
	markerPrefix = "(lost race after "
	// A shorter timer can expire before the handler is first observed.
	shortTimer = 25 * time.Millisecond
)

// A race shows whether a native timer has beaten a step since a goroutine last entered or left the library. See "Native
// timers" in docs/reference/step-protocol.md.
type race struct {
	receivers map[*member]goroutines.Site // the ancestors of open calls; nil until observed
	lost      bool                        // one of them has continued
}

// position identifies where the receivers are. It differs between builds.
func (r *race) position() (sum goroutines.Site) {
	for _, site := range r.receivers {
		sum += site
	}
	return sum
}

func (j *Journal) markerName() string { return fmt.Sprintf("%s%d)", markerPrefix, j.history.seen) }

func isMarker(step *pb.Step) bool { return strings.HasPrefix(step.Name, markerPrefix) }

// watchRace observes the handler once while it has no outcome to receive, and returns when to call it again.
func (j *Journal) watchRace() time.Duration {
	t := &j.team
	if !t.unmanaged || t.race.receivers != nil || len(j.open) == 0 {
		return untilNotified
	}
	// The delay grows with the cost of a snapshot.
	if delay := branchDelay*time.Duration(1+len(j.open)/largeTeam) - time.Since(t.changeTime); delay > 0 {
		return delay
	}
	delay, _ := j.settle(false)
	t.expireView()
	return delay
}

// observeRace requires that all members are blocked.
func (j *Journal) observeRace() {
	r := &j.team.race
	for m, site := range r.receivers {
		r.lost = r.lost || m.exited || m.site != site
	}
	r.receivers = map[*member]goroutines.Site{}
	for _, c := range j.open {
		for m := c.member; m.parent != nil; m = m.parent {
			if p := m.parent; p.isOutside() && (p.state == goroutines.Receiving || p.sleeping) {
				r.receivers[p] = p.site
				j.noteReceiver(m)
			}
		}
	}
	if marker := j.history.steps[j.markerName()]; marker != nil && j.hasReached(marker) {
		j.used[marker.Name] = true
	}
}

// hasReached reports whether all timers that preceded a marker have expired again.
func (j *Journal) hasReached(marker *pb.Step) bool {
	r := &j.team.race
	var position goroutines.Site
	var idle time.Duration
	if _, err := fmt.Sscan(string(marker.Result.GetData()), &position, &idle); err != nil { // the result was omitted
		return r.lost
	}
	return r.position() == position || r.lost && time.Since(j.team.changeTime) >= idle
}

// storeLostRace reports whether it has released the lock to store a marker.
func (j *Journal) storeLostRace() bool {
	if !j.team.race.lost || j.history.steps[j.markerName()] != nil {
		return false
	}
	origin := &pb.StepOrigin{AfterSequence: j.history.seen, Delay: durationpb.New(time.Since(j.start.Time))}
	place := fmt.Appendf(nil, "%d %d", j.team.race.position(), time.Since(j.team.changeTime))
	run := &pb.ApplyStepRequest_Run_{Run: &pb.ApplyStepRequest_Run{Result: &pb.StepValue{Data: place, ContentType: "text/plain"}}}
	_ = j.apply(&pb.ApplyStepRequest{Name: j.markerName(), Origin: origin, Action: run}, nil) // an error aborts the run
	j.team.expireView()
	return true
}

// replayDelay holds back a stored result, so that a short timer beats it again. Half of the body's duration leaves a margin
// to the timers that lost.
func (j *Journal) replayDelay(c *Call) time.Duration {
	if c.IsNew() || !c.hasResult() || len(j.team.race.receivers) == 0 {
		return 0
	}
	took := c.Stored.EndTime.AsTime().Sub(c.Stored.StartTime.AsTime())
	return min(took/2, shortTimer) - time.Since(c.began)
}

// checkTimers precedes a delivery. A replay is faster than the bodies were, so it can miss a timer only by delivering while
// that timer is pending. A stack shows neither the cases of a select statement, nor how often a loop has entered it.
func (j *Journal) checkTimers(c *Call) {
	if c.IsNew() || len(j.team.race.receivers) == 0 || !slices.ContainsFunc(j.open, func(o *Call) bool { return o.kind == pb.StepKind_STEP_KIND_RUN }) {
		return
	}
	if slices.ContainsFunc(j.team.outside(), func(m *member) bool { return m.selecting || m.sleeping }) {
		j.host.Warn(warning.NativeTimer, c.Name, "a replay returns it during a select statement or time.Sleep, so a timer there may decide differently than in the first run; use RunOptions.Timeout or Select, or receive from one channel")
	}
}
