package session

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/pb"
)

// A script plays a worker's life against the core, without a clock.
type script struct {
	t    *testing.T
	core *Core
	now  time.Duration
	runs map[string]*Run // those that have begun, by task
}

func play(t *testing.T, options Options) *script {
	t.Helper()
	if options.Lease == 0 {
		options.Lease = 30 * time.Second
	}
	options.PrefetchMax = max(options.PrefetchMax, options.Prefetch)
	s := &script{t: t, core: New(options), runs: map[string]*Run{}}
	s.welcome(&pb.Welcome{SessionId: "s"})
	return s
}

func (s *script) welcome(welcome *pb.Welcome) []Cancel { return s.core.OnWelcome(welcome, s.now) }

// deliver brings tasks of a type, named "a b c", with the token 1, and begins what has a slot.
func (s *script) deliver(taskType, ids string) {
	for id := range strings.FieldsSeq(ids) {
		s.deliverOne(&pb.Delivery{TaskId: id, FencingToken: 1, Spec: &pb.TaskSpec{Type: taskType}, RunTimeout: durationpb.New(time.Minute)})
	}
}

func (s *script) deliverOne(delivery *pb.Delivery) []Cancel {
	_, cancels := s.core.OnDelivery(delivery, s.now, nil)
	s.begin()
	return cancels
}

// begin starts handlers, and returns those of the last batch: "a b".
func (s *script) begin() string {
	names := ""
	for runs := s.core.Next(s.now); len(runs) > 0; runs = s.core.Next(s.now) {
		names = ""
		for _, run := range runs {
			s.runs[run.Delivery.TaskId] = run
			names += " " + run.Delivery.TaskId
		}
	}
	return strings.TrimSpace(names)
}

func done() *pb.TaskOutcome {
	return &pb.TaskOutcome{Outcome: &pb.TaskOutcome_Completed_{Completed: &pb.TaskOutcome_Completed{}}}
}

func (s *script) finish(id string, outcome *pb.TaskOutcome) {
	s.core.OnFinish(s.runs[id], outcome, s.now)
	s.begin()
}

// frame is what the worker tells the broker now, as text; empty: nothing.
func (s *script) frame() string {
	if !s.core.WantsFrame(s.now) {
		return ""
	}
	request := s.core.Frame(s.now)
	var parts []string
	add := func(format string, args ...any) { parts = append(parts, fmt.Sprintf(format, args...)) }
	if request.Credit > 0 {
		add("credit=%d", request.Credit)
	}
	for _, credit := range request.TypeCredits {
		add("%s=%d", credit.Type, credit.Credit)
	}
	for _, start := range request.Starts {
		add("start:%s", start.TaskId)
	}
	for _, report := range request.ProgressReports {
		add("progress:%s=%v,%s,%s", report.TaskId, report.Percent, report.Text, report.Checkpoint)
	}
	for _, report := range request.LogReports {
		add("log:%s=%d", report.TaskId, len(report.Lines))
	}
	for _, outcome := range request.Outcomes {
		kind := strings.ToLower(strings.TrimPrefix(fmt.Sprintf("%T", outcome.Outcome), "*pb.TaskOutcome_"))
		add("%s:%s", strings.TrimSuffix(kind, "_"), outcome.TaskId)
	}
	if request.FrameNumber > 0 {
		add("#%d", request.FrameNumber)
	}
	if request.StuckChanged {
		add("stuck=%v", request.StuckTaskIds)
	}
	if request.Draining {
		add("draining")
	}
	return strings.Join(parts, " ")
}

func (s *script) expect(what, got, want string) {
	s.t.Helper()
	if got != want {
		s.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func reasons(cancels []Cancel) string {
	names := []string{"none", "cancelled", "timeout", "lost", "shutdown"}
	var parts []string
	for _, one := range cancels {
		parts = append(parts, one.Run.Delivery.TaskId+":"+names[one.Reason])
	}
	return strings.Join(parts, " ")
}

func TestCreditIsSlotsAndPrefetch(t *testing.T) {
	s := play(t, Options{Concurrency: 2, Prefetch: 1})
	s.expect("at first", s.frame(), "credit=3")
	s.expect("then", s.frame(), "")
	s.deliver("x", "a b c")
	s.expect("two begin", s.frame(), "start:a start:b")
	s.finish("a", done())
	s.expect("the third takes the slot", s.frame(), "credit=1 start:c completed:a #1")
}

func TestSlotsOfALimitedTypeAreAskedForApart(t *testing.T) {
	s := play(t, Options{Concurrency: 4, Types: map[string]TypeOptions{"x": {MaxConcurrency: 1}}})
	s.expect("at first", s.frame(), "credit=4 x=1")
	s.deliver("x", "a")
	s.expect("taken", s.frame(), "start:a")
	s.finish("a", done())
	s.expect("free again", s.frame(), "credit=1 x=1 completed:a #1")
}

func TestLeaseIsRenewedByAThird(t *testing.T) {
	s := play(t, Options{Concurrency: 1, Lease: 30 * time.Second})
	s.frame()
	s.deliver("x", "a")
	s.frame()
	if next := s.core.NextDeadline(); next != 10*time.Second {
		t.Fatalf("looks again after %v", next)
	}
	s.now = 10 * time.Second
	if !s.core.WantsFrame(s.now) {
		t.Fatal("the lease is not renewed")
	}
	s.expect("an empty request", s.frame(), "")
	if s.core.WantsFrame(s.now) {
		t.Fatal("renewed twice")
	}
}

func TestOutcomesAreRepeatedUntilTheyAreAcknowledged(t *testing.T) {
	s := play(t, Options{Concurrency: 3})
	s.frame()
	s.deliver("x", "a b c")
	s.finish("a", done())
	s.frame()
	s.finish("b", done())
	s.frame()
	s.core.OnAcknowledged(1)
	s.core.OnDisconnected()
	s.finish("c", done())
	s.expect("without a connection", s.frame(), "")
	held := ""
	for _, task := range s.core.Held() {
		held += task.TaskId
	}
	s.expect("held", held, "bc")
	s.welcome(&pb.Welcome{SessionId: "s", Resumed: true})
	s.expect("again", s.frame(), "credit=3 completed:b completed:c #3")
}

func TestAWorkerThatWasAwayForTooLongStartsAnew(t *testing.T) {
	s := play(t, Options{Concurrency: 3})
	s.frame()
	s.deliver("x", "a b")
	s.finish("a", done())
	s.core.OnDisconnected()
	s.expect("whom to cancel", reasons(s.core.OnSessionLost()), "b:lost")
	s.welcome(&pb.Welcome{SessionId: "t"})
	s.expect("nothing is told of old tasks", s.frame(), "credit=2")
	s.finish("b", done())
	s.expect("the slot is free when its handler returns", s.frame(), "credit=1")
}

func TestTheSameTaskUnderANewerLeaseReplacesTheOldRun(t *testing.T) {
	s := play(t, Options{Concurrency: 2})
	s.frame()
	s.deliver("x", "a")
	old := s.runs["a"]
	cancels := s.deliverOne(&pb.Delivery{TaskId: "a", FencingToken: 2, Spec: &pb.TaskSpec{Type: "x"}})
	s.expect("the old handler", reasons(cancels), "a:lost")
	s.core.OnFinish(old, done(), s.now)
	s.expect("what it returns does not count", s.frame(), "credit=1 start:a")
	s.finish("a", done())
	s.expect("that of the new one does", s.frame(), "credit=1 completed:a #1")
}

func TestARunTimeoutFailsTheAttemptAndKeepsTheSlot(t *testing.T) {
	s := play(t, Options{Concurrency: 1})
	s.frame()
	s.deliver("x", "a")
	s.frame()
	s.now = time.Minute
	s.expect("whom to cancel", reasons(s.core.OnTime(s.now)), "a:timeout")
	s.expect("told", s.frame(), "failed:a #1 stuck=[a]")
	s.finish("a", done())
	s.expect("the slot is free", s.frame(), "credit=1 stuck=[]")
}

func TestWithAnEndGraceTheHandlerMayStillSayDone(t *testing.T) {
	s := play(t, Options{Concurrency: 2, Types: map[string]TypeOptions{"x": {EndGrace: time.Second}}})
	s.frame()
	s.deliver("x", "a b")
	s.frame()
	s.now = time.Minute
	s.expect("whom to cancel", reasons(s.core.OnTime(s.now)), "a:timeout b:timeout")
	s.finish("a", done())
	s.finish("b", Released(false))
	s.expect("told", s.frame(), "credit=2 completed:a failed:b #1")
}

func TestWhatACancelledHandlerReturnsCountsOnlyIfItIsDone(t *testing.T) {
	s := play(t, Options{Concurrency: 2})
	s.frame()
	s.deliver("x", "a b")
	s.frame()
	s.expect("whom to cancel", reasons(s.core.OnCancelled("b", s.core.OnCancelled("a", nil))), "a:cancelled b:cancelled")
	s.finish("a", failed("x", "context canceled", ""))
	s.finish("b", done())
	s.expect("told", s.frame(), "credit=2 cancelled:a completed:b #1")
}

func TestADrainHandsBackWhatHasNotBegun(t *testing.T) {
	s := play(t, Options{Concurrency: 1, Prefetch: 1})
	s.frame()
	s.deliver("x", "a b")
	s.frame()
	s.core.Drain()
	s.expect("told", s.frame(), "released:b #1 draining")
	s.expect("a late delivery", reasons(s.deliverOne(&pb.Delivery{TaskId: "c", FencingToken: 1, Spec: &pb.TaskSpec{Type: "x"}})), "")
	s.expect("goes back", s.frame(), "released:c #2 draining")
	s.expect("a shutdown cancels", reasons(s.core.CancelRunning()), "a:shutdown")
	s.core.HandBackRunning()
	s.expect("and hands back", s.frame(), "released:a #3 stuck=[a] draining")
	s.core.OnAcknowledged(3)
	if !s.core.Idle() || s.core.Running() != 1 {
		t.Error("nothing is held, but the handler still runs")
	}
}

func TestWordsGoBeforeTheOutcomeAndAgainAfterACut(t *testing.T) {
	s := play(t, Options{Concurrency: 1})
	s.frame()
	s.deliver("x", "a")
	s.frame()
	run := s.runs["a"]
	s.core.OnProgress(run, 150, "half")
	if err := s.core.OnCheckpoint(run, []byte("7"), FollowUps{}); err != nil {
		t.Fatal(err)
	}
	s.core.OnLog(run, time.Time{}, "line")
	s.expect("told", s.frame(), "progress:a=100,half,7 log:a=1")
	s.finish("a", failed("x", "oh", ""))
	s.core.OnDisconnected()
	s.welcome(&pb.Welcome{SessionId: "s", Resumed: true})
	s.expect("the checkpoint again", s.frame(), "credit=1 progress:a=100,half,7 failed:a #1")
	if err := s.core.OnCheckpoint(run, make([]byte, 64<<10+1), FollowUps{}); err == nil || !strings.Contains(err.Error(), "limits.checkpoint") {
		t.Errorf("a large checkpoint: %v", err)
	}
}

func TestStartsOfShortTasksTravelWithTheirOutcome(t *testing.T) {
	s := play(t, Options{Concurrency: 1})
	s.frame()
	for i := range shortRunsMin {
		id := fmt.Sprint("a", i)
		s.deliver("x", id)
		s.expect("told at once", s.frame(), "start:"+id)
		s.finish(id, done())
		s.frame()
	}
	s.deliver("x", "b")
	s.expect("not told at once", s.frame(), "")
	s.now += startWait
	s.expect("but soon", s.frame(), "start:b")
}

func TestABatchWaitsForCompany(t *testing.T) {
	s := play(t, Options{Concurrency: 4, Prefetch: 3, KeepPrefetched: true, Types: map[string]TypeOptions{"x": {BatchSize: 3, BatchWait: time.Second}}})
	s.frame()
	s.deliver("x", "a b")
	s.expect("two wait", s.begin(), "")
	if next := s.core.NextDeadline(); next != time.Second {
		t.Errorf("looks again after %v", next)
	}
	s.now = time.Second
	s.expect("the wait is over", s.begin(), "a b")
	s.deliver("x", "c d e")
	s.expect("two slots are too few", s.begin(), "")
	s.frame()
	if next := s.core.NextDeadline(); next != 3*time.Second {
		t.Errorf("with too few slots it looks again after %v", next)
	}
	s.now = 3 * time.Second
	s.expect("in the end they will do", s.begin(), "c d")
	s.deliver("y", "f")
	s.finish("a", done())
	if s.runs["f"] != nil || s.runs["e"] == nil {
		t.Error("the oldest does not begin first")
	}
}

func TestWhatWaitsForLongGoesBack(t *testing.T) {
	s := play(t, Options{Concurrency: 1, Prefetch: 1, PrefetchMax: 100})
	s.core.prefetch.value = 4
	s.expect("credit", s.frame(), "credit=5")
	s.deliver("x", "a b c d e")
	s.frame()
	s.now = waitMax
	s.core.OnTime(s.now)
	s.expect("told", s.frame(), "released:b released:c released:d released:e #1")
	s.finish("a", done())
	s.expect("no prefetch after a long task", s.frame(), "credit=1 completed:a #2")
	s.deliver("x", "b")
	s.finish("b", done())
	s.expect("prefetch after a short task", s.frame(), "credit=2 completed:b #3")
}

func TestTextsAreCutWhereALetterEnds(t *testing.T) {
	if got := cleanText("größer", 3); got != "gr" {
		t.Errorf("got %q", got)
	}
	got := cleanError("begin"+strings.Repeat("ö", 100)+"end", 40)
	if !strings.HasPrefix(got, "begin") || !strings.HasSuffix(got, "end") || len(got) > 40 || strings.Contains(got, "?") {
		t.Errorf("got %q", got)
	}
	if got := cleanText("a\xffb", 10); got != "a?b" {
		t.Errorf("got %q", got)
	}
}

func TestASuspensionKeepsThePendingProgress(t *testing.T) {
	s := play(t, Options{Concurrency: 1, Types: map[string]TypeOptions{"t": {}}})
	s.frame()
	s.deliver("t", "a")
	s.core.OnProgress(s.runs["a"], 50, "half")
	s.finish("a", &pb.TaskOutcome{Outcome: &pb.TaskOutcome_Snoozed_{Snoozed: &pb.TaskOutcome_Snoozed{Steps: []string{"nap"}}}})
	if reports := s.core.Frame(s.now).ProgressReports; len(reports) != 1 || reports[0].Text != "half" {
		t.Errorf("got %v", reports)
	}
}
