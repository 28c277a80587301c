package session

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

func TestRandomReportsStayWithinTheMessageLimit(t *testing.T) {
	const limit, tasks = 128 << 10, 12
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 39))
		s := play(t, Options{Concurrency: tasks})
		for i := range tasks {
			id, outcome := fmt.Sprint(i), done()
			s.deliver("x", id)
			s.core.OnLog(s.runs[id], time.Now(), strings.Repeat("x", random.IntN(5000)))
			next := &pb.TaskSpec{Payload: make([]byte, random.IntN(limit))}
			if err := s.core.OnCheckpoint(s.runs[id], make([]byte, random.IntN(64<<10)), FollowUps{[]*pb.TaskSpec{next}, proto.Size(next)}); err != nil {
				t.Fatal(err)
			}
			outcome.GetCompleted().Result = make([]byte, []int{random.IntN(limit), limit + 50 - random.IntN(500)}[random.IntN(2)])
			if random.IntN(3) == 0 {
				outcome = failed("x", strings.Repeat("x", limit), "")
			}
			s.finish(id, outcome)
		}
		s.frame()
		s.welcome(&pb.Welcome{Resumed: true, MaxMessageBytes: limit})
		ended := map[string]bool{}
		for frames := 0; s.core.WantsFrame(s.now); frames++ {
			request := s.core.Frame(s.now)
			if proto.Size(request) > limit || frames > 10*tasks {
				t.Fatalf("seed %d: frame %d has %d bytes", seed, frames, proto.Size(request))
			}
			for _, report := range request.ProgressReports {
				if ended[report.TaskId] {
					t.Fatalf("seed %d: a checkpoint follows its outcome", seed)
				}
			}
			for _, outcome := range request.Outcomes {
				ended[outcome.TaskId] = true
			}
		}
		if len(ended) != tasks {
			t.Fatalf("seed %d: only %d outcomes were sent", seed, len(ended))
		}
	}
}

func TestALastAttemptRunsOnlyAfterItsStartIsConfirmed(t *testing.T) {
	s := play(t, Options{Concurrency: 4})
	s.frame()
	deliver := func(id string) {
		s.deliverOne(&pb.Delivery{TaskId: id, FencingToken: 1, Attempt: 1, MaxAttempts: 1, Spec: &pb.TaskSpec{Type: "x"}})
	}
	deliver("a")
	deliver("b")
	s.expect("numbered", s.frame(), "start:a start:b #1")
	if len(s.runs) > 0 || !s.core.WantsFrame(s.now) || proto.Size(s.core.Frame(s.now)) > 0 {
		t.Error("expected no handler yet, and an empty request")
	}
	s.core.OnAcknowledged(1)
	s.core.OnRefusal(&pb.Refusal{TaskId: "b", FencingToken: 1}, nil)
	s.expect("acknowledged", s.begin(), "a")
	deliver("c")
	s.core.Held()
	deliver("d")
	s.welcome(&pb.Welcome{Resumed: true})
	s.expect("only what the hello listed", s.begin(), "c")
}

func TestOnlyHandlersThatIgnoreTheirTimeoutAreStuck(t *testing.T) {
	s := play(t, Options{Concurrency: 3})
	s.deliver("x", "prompt hangs lost")
	s.core.OnRefusal(&pb.Refusal{TaskId: "lost", FencingToken: 1, Reason: pb.Refusal_REASON_STALE_LEASE}, nil)
	s.now = time.Minute
	s.core.OnTime(s.now)
	s.expect("at the timeout", fmt.Sprint(s.core.Stuck()), "0")
	s.finish("prompt", done())
	s.frame()
	s.now += stuckAfter
	s.core.OnTime(s.now)
	s.expect("replaced", s.frame(), "credit=2 stuck=[hangs lost]")
	s.finish("hangs", done())
	s.expect("no extra slot", s.frame(), "stuck=[lost]")
}

func TestConstantCheckpointsStarveNoOtherTask(t *testing.T) {
	s := play(t, Options{Concurrency: 4})
	s.welcome(&pb.Welcome{MaxMessageBytes: 128 << 10})
	s.deliver("x", "a b c d")
	s.core.OnLog(s.runs["d"], time.Now(), "line")
	s.finish("d", done())
	sent := ""
	for range 5 {
		for id := range strings.FieldsSeq("a b c") {
			if err := s.core.OnCheckpoint(s.runs[id], make([]byte, 64<<10), FollowUps{}); err != nil {
				t.Fatal(err)
			}
		}
		sent += s.frame()
	}
	for _, want := range []string{"progress:c", "log:d=1 completed:d"} {
		if !strings.Contains(sent, want) {
			t.Errorf("%s was never sent", want)
		}
	}
}

func TestAnOutcomeFollowsLogsThatArriveDuringARound(t *testing.T) {
	s := play(t, Options{Concurrency: 3})
	s.welcome(&pb.Welcome{MaxMessageBytes: 128 << 10})
	s.deliver("x", "a b c")
	for id := range strings.FieldsSeq("a b") {
		if err := s.core.OnCheckpoint(s.runs[id], make([]byte, 64<<10), FollowUps{}); err != nil {
			t.Fatal(err)
		}
	}
	s.frame()
	s.core.OnLog(s.runs["c"], time.Now(), "line")
	s.finish("c", done())
	if !strings.Contains(s.frame()+s.frame(), "log:c=1 completed:c") {
		t.Error("the outcome does not follow its log")
	}
}

func TestStuckHandlersAndBodiesKeepTheSlotsOfTheirType(t *testing.T) {
	s := play(t, Options{Concurrency: 4, Types: map[string]TypeOptions{"x": {MaxConcurrency: 2}}})
	s.frame()
	s.deliver("x", "hangs returns")
	body := s.core.OnStrayBodies(s.runs["returns"], s.now)
	s.finish("returns", done())
	credits := func() string { return fmt.Sprintf("%d %q", len(s.core.Frame(s.now).TypeCredits), s.core.StuckType()) }
	s.now = time.Minute
	s.core.OnTime(s.now)
	s.expect("one is stuck", credits(), `0 ""`)
	s.now += stuckAfter
	s.core.OnTime(s.now)
	s.expect("both are stuck", credits(), `0 "x"`)
	s.core.OnFinish(body, nil, s.now)
	s.expect("the body has returned", credits(), `1 ""`)
}

func TestAShutdownReleasesAllButHandlersThatHaveReturned(t *testing.T) {
	s := play(t, Options{Concurrency: 2})
	s.deliver("x", "before after")
	s.frame()
	s.runs["before"].MarkReturned()
	s.core.Drain()
	s.core.CancelRunning()
	s.finish("before", done())
	s.finish("after", done())
	if outcomes := s.core.Frame(s.now).Outcomes; !isCompleted(outcomes[0]) || !outcomes[1].GetReleased().GetInterrupted() {
		t.Errorf("got %v", outcomes)
	}
}
