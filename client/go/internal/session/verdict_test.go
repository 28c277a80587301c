package session

import (
	"fmt"
	"testing"

	"penstock.internal/penstock/internal/pb"
)

func TestOutcomesAreSettledByTheBrokersResponse(t *testing.T) {
	var verdicts []Verdict
	s := play(t, Options{Concurrency: 4, OnSettled: func(_ *Run, _ *pb.TaskOutcome, verdict Verdict) { verdicts = append(verdicts, verdict) }})
	s.deliver("x", "a b c d")
	s.finish("a", done())
	s.finish("b", done())
	s.frame()
	if s.now = s.core.NextDeadline(); s.now != completionFlushDelay || s.core.Frame(s.now).String() != "" || len(verdicts) > 0 {
		t.Errorf("asked for the acknowledgement at %v, and settled %v", s.now, verdicts)
	}
	s.core.OnRefusal(&pb.Refusal{TaskId: "b", FencingToken: 1, Reason: pb.Refusal_REASON_STALE_LEASE}, nil)
	s.core.OnAcknowledged(1)
	s.finish("c", done())
	s.frame()
	s.finish("d", done())
	s.core.OnSessionLost()
	s.expect("a, b, d and c", fmt.Sprint(verdicts), fmt.Sprint([]Verdict{Accepted, Discarded, Discarded, Unknown}))
}

func TestOnlyFailuresAndRefusalsHastenTheAcknowledgement(t *testing.T) {
	s := play(t, Options{Concurrency: 4, OnSettled: func(*Run, *pb.TaskOutcome, Verdict) {}})
	s.deliver("x", "a b c")
	s.finish("a", failed("error", "broken", ""))
	s.frame()
	s.finish("b", done())
	s.frame()
	s.expect("a failure, then a completion", s.core.NextDeadline().String(), flushDelay.String())
	s.core.OnAcknowledged(2)
	s.finish("c", done())
	s.frame()
	s.expect("a completion alone", s.core.NextDeadline().String(), completionFlushDelay.String())
	s.core.OnRefusal(&pb.Refusal{TaskId: "c", FencingToken: 1, Reason: pb.Refusal_REASON_INVALID}, nil)
	if !s.core.WantsFrame(s.now) || s.core.Frame(s.now).String() != "" {
		t.Error("a refusal did not lead to an empty request")
	}
}

func TestOnlyHandlersThatAShutdownCutsShortAreInterrupted(t *testing.T) {
	s := play(t, Options{Concurrency: 3, Prefetch: 1})
	s.deliver("x", "asks fails hangs waits")
	s.core.Drain()
	s.core.CancelRunning()
	s.finish("asks", Released(false))
	s.finish("fails", failed("error", "cancelled", ""))
	s.core.HandBackRunning()
	request, got := s.core.Frame(0), ""
	for _, outcome := range request.Outcomes {
		got += fmt.Sprint(outcome.TaskId, "=", *outcome.GetReleased().Interrupted, " ")
	}
	s.expect("outcomes", fmt.Sprint(got, request.StuckTaskIds), "waits=false asks=false fails=true hangs=true [hangs]")
}
