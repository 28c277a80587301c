package durable

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/goroutines"
	"penstock.internal/penstock/internal/pb"
)

// A race shows whether a native timer has beaten a step since a goroutine last entered or left the library. See "Native
// timers" in docs/reference/step-protocol.md.
type race struct {
	receivers map[*member]goroutines.Site // the ancestors of open calls; nil until observed
	lost      bool                        // one of them has continued
}

func (j *Journal) markerName() string { return fmt.Sprintf("(lost race after %d)", j.history.seen) }

// watchRace observes the handler once while it has no outcome to receive, and returns when to call it again.
func (j *Journal) watchRace() time.Duration {
	t := &j.team
	if !t.unmanaged || t.race.receivers != nil || len(j.open) == 0 || len(j.open) >= largeTeam {
		return untilNotified
	}
	if delay := branchDelay - time.Since(t.changeTime); delay > 0 {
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
		for m := c.member.parent; m != nil; m = m.parent {
			if m.isOutside() && m.state == goroutines.Receiving {
				r.receivers[m] = m.site
			}
		}
	}
	if r.lost {
		j.used[j.markerName()] = true
	}
}

// storeLostRace reports whether it has released the lock to store a marker.
func (j *Journal) storeLostRace() bool {
	if !j.team.race.lost || j.history.steps[j.markerName()] != nil {
		return false
	}
	origin := &pb.StepOrigin{AfterSequence: j.history.seen, Delay: durationpb.New(time.Since(j.start.Time))}
	run := &pb.ApplyStepRequest_Run_{Run: &pb.ApplyStepRequest_Run{}}
	_ = j.apply(&pb.ApplyStepRequest{Name: j.markerName(), Origin: origin, Action: run}, nil) // an error aborts the run
	return true
}
