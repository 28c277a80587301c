package enqueue

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
)

// A script plays enqueues against the frames, without a clock or network.
type script struct {
	t      *testing.T
	frames *frames
	now    time.Duration
}

func play(t *testing.T, options rpc.Options) *script {
	if options.Addresses == nil {
		options.Addresses = []string{"broker:1"}
	}
	made := newFrames(options, rpc.NewRoute(options.Addresses), time.Unix(1000, 0))
	made.pause = func(failures int) time.Duration { return time.Duration(failures) * time.Second }
	return &script{t: t, frames: made}
}

func (s *script) call(tasks, bytes int) *Call {
	call := &Call{Tasks: tasks, Bytes: make([]byte, bytes), Deadline: s.now + time.Minute, Done: make(chan struct{}, 1)}
	s.frames.add(call, s.now)
	return call
}

// next is the frame that is written now: its number, and how many calls are in it.
func (s *script) next() string {
	next := s.frames.next(s.now)
	if next == nil {
		return ""
	}
	return fmt.Sprintf("#%d with %d", next.number, len(next.calls))
}

func (s *script) answer(number uint64, tasks ...string) {
	response := &pb.EnqueueStreamResponse{FrameNumber: number}
	for _, task := range tasks {
		response.Results = append(response.Results, &pb.EnqueueResult{TaskId: task})
	}
	s.frames.onAnswer(response, s.now)
}

// end ends the stream at the current address.
func (s *script) end(err error) {
	turn := s.frames.route.Turn()
	s.frames.route.Note(turn, err, s.frames.start.Add(s.now))
	s.frames.onEnd(err, turn, s.now)
}

func (s *script) expect(what, got, want string) {
	s.t.Helper()
	if got != want {
		s.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// said is what came of a call.
func said(call *Call) string {
	if !call.ended {
		return ""
	}
	if call.Err != nil {
		return status.Code(call.Err).String() + ": " + status.Convert(call.Err).Message()
	}
	var ids []string
	for _, result := range call.Results {
		ids = append(ids, result.TaskId)
	}
	return strings.Join(ids, " ")
}

func TestCallsThatComeWhileFramesAreUnderWayTravelTogether(t *testing.T) {
	s := play(t, rpc.Options{})
	for i := range framesUnderWay {
		s.call(1, 10)
		s.expect("at once", s.next(), fmt.Sprintf("#%d with 1", i+1))
	}
	a, b := s.call(1, 10), s.call(2, 10)
	s.expect("three are under way", s.next(), "")
	s.answer(1, "x")
	s.expect("an answer makes room", s.next(), "#4 with 2")
	s.answer(4, "a", "b", "c")
	s.expect("the first", said(a), "a")
	s.expect("the second", said(b), "b c")
}

func TestAFrameIsSentAgainUnderItsNumberAfterACut(t *testing.T) {
	s := play(t, rpc.Options{})
	call := s.call(1, 10)
	s.next()
	s.end(status.Error(codes.Unavailable, "cut"))
	s.expect("the caller waits", said(call), "")
	s.expect("the same frame", s.next(), "#1 with 1")
	s.answer(1, "a")
	s.expect("stored once", said(call), "a")
}

func TestAFrameThatTheBrokerMayHaveForgottenIsGivenUp(t *testing.T) {
	s := play(t, rpc.Options{})
	call := s.call(1, 10)
	call.Deadline = time.Hour
	s.next()
	s.end(status.Error(codes.Unavailable, "cut"))
	s.now = sendAgain
	s.expect("not sent", s.next(), "")
	s.frames.onTime(s.now)
	if got := said(call); !strings.HasPrefix(got, "DeadlineExceeded") || !strings.Contains(got, "may have been enqueued") {
		t.Errorf("got %q", got)
	}
}

func TestAStreamThatIsNotLetInFailsAllCallsAndSaysWhichMayBeStored(t *testing.T) {
	s := play(t, rpc.Options{})
	before := s.call(1, 10)
	s.next()
	s.end(status.Error(codes.Unavailable, "cut"))
	s.next()
	sent := s.call(1, 10)
	s.next()
	unsent := s.call(1, 10)
	s.end(status.Error(codes.Unauthenticated, "who?"))
	s.expect("sent before the cut", said(before), "Unauthenticated: who?"+maybe)
	s.expect("sent", said(sent), "Unauthenticated: who?")
	s.expect("not sent", said(unsent), "Unauthenticated: who?")
	if s.frames.bytes != 0 || !s.frames.idle() {
		t.Errorf("%d bytes are left", s.frames.bytes)
	}
}

func TestAFrameThatMayBeStoredIsNotDividedWhenItsRightIsGone(t *testing.T) {
	s := play(t, rpc.Options{})
	a, b := s.call(1, 10), s.call(1, 10)
	s.next()
	s.end(status.Error(codes.Unavailable, "cut"))
	s.next()
	s.frames.onAnswer(&pb.EnqueueStreamResponse{FrameNumber: 1, ErrorCode: int32(codes.PermissionDenied), ErrorMessage: "no"}, s.now)
	s.expect("not sent again", s.next(), "")
	s.expect("the first", said(a), "PermissionDenied: no"+maybe)
	s.expect("the second", said(b), "PermissionDenied: no"+maybe)
	if s.frames.bytes != 0 {
		t.Errorf("%d bytes are left", s.frames.bytes)
	}
}

func TestOneCallThatIsRefusedDoesNoHarmToOthers(t *testing.T) {
	s := play(t, rpc.Options{})
	good, bad := s.call(1, 10), s.call(1, 10)
	s.next()
	s.frames.onAnswer(&pb.EnqueueStreamResponse{FrameNumber: 1, ErrorCode: int32(codes.InvalidArgument), ErrorMessage: "tasks[1].queue: no"}, s.now)
	s.expect("alone", s.next(), "#2 with 1")
	s.expect("alone", s.next(), "#3 with 1")
	s.answer(2, "a")
	s.frames.onAnswer(&pb.EnqueueStreamResponse{FrameNumber: 3, ErrorCode: int32(codes.InvalidArgument), ErrorMessage: "tasks[0].queue: no"}, s.now)
	s.expect("the good one", said(good), "a")
	s.expect("the bad one", said(bad), "InvalidArgument: tasks[0].queue: no")
	if s.frames.bytes != 0 || !s.frames.idle() {
		t.Errorf("%d bytes are left", s.frames.bytes)
	}
}

func TestABusyBrokerIsAskedAgainWhenItSaid(t *testing.T) {
	s := play(t, rpc.Options{})
	call := s.call(1, 10)
	s.next()
	refusal := &pb.EnqueueStreamResponse{FrameNumber: 1, ErrorCode: int32(codes.ResourceExhausted), ErrorMessage: "full", RetryDelay: durationpb.New(4 * time.Second)}
	s.frames.onAnswer(refusal, s.now)
	s.now = 4 * time.Second
	s.expect("a pause beside that", s.next(), "")
	s.now = 5 * time.Second
	s.expect("again", s.next(), "#1 with 1")
	s.now = 58 * time.Second
	s.frames.onAnswer(refusal, s.now)
	s.expect("the next time would be too late", said(call), "ResourceExhausted: full")
}

func TestAMessageThatIsTooLargeIsRefusedAlone(t *testing.T) {
	s := play(t, rpc.Options{})
	small, large := s.call(1, 10), s.call(5, 6000)
	s.next()
	s.end(status.Error(codes.ResourceExhausted, "Received message larger than max (6030 vs. 4096)"))
	s.expect("the small one", s.next(), "#2 with 1")
	s.answer(2, "a")
	s.expect("is stored", said(small), "a")
	if got := said(large); !strings.HasPrefix(got, "InvalidArgument: tasks:") || !strings.Contains(got, "limits.message") {
		t.Errorf("got %q", got)
	}
	if got := said(s.call(1, 5000)); !strings.Contains(got, "limits.message") {
		t.Errorf("a later one: got %q", got)
	}
}

func TestAFrameThatEndsStreamsForNoKnownReasonIsTriedAlone(t *testing.T) {
	s := play(t, rpc.Options{})
	a := s.call(1, 10)
	s.next()
	b := s.call(1, 10)
	s.next()
	s.end(status.Error(codes.ResourceExhausted, "memory"))
	for range endsAloneMax {
		s.expect("alone", s.next(), "#1 with 1")
		s.expect("the other waits", s.next(), "")
		s.end(status.Error(codes.ResourceExhausted, "memory"))
	}
	if got := said(a); !strings.Contains(got, "the outcome is unknown") {
		t.Errorf("got %q", got)
	}
	s.expect("then the other", s.next(), "#2 with 1")
	s.answer(2, "b")
	s.expect("is stored", said(b), "b")
}

func TestFailFastFailsWhatIsUnderWayAndAsksForTheBrokerAfterAPause(t *testing.T) {
	s := play(t, rpc.Options{FailFast: true})
	call := s.call(1, 10)
	s.end(status.Error(codes.Unavailable, "connection refused"))
	s.expect("the first", said(call), "Unavailable: the broker at broker:1 is not responding: connection refused")
	s.expect("the next", said(s.call(1, 10)), "Unavailable: the broker at broker:1 is not responding: connection refused")
	s.now = time.Second
	s.expect("after the pause one tries", said(s.call(1, 10)), "")
	if said(s.call(1, 10)) == "" {
		t.Error("two try")
	}
}

func TestFailFastInAClusterTriesEveryAddressAndSaysWhatMayHaveBeenStored(t *testing.T) {
	follower, err := status.New(codes.Unavailable, "it follows").WithDetails(&errdetails.ErrorInfo{Reason: "NOT_LEADER"})
	if err != nil {
		t.Fatal(err)
	}
	s := play(t, rpc.Options{Addresses: []string{"a:1", "b:1"}, FailFast: true})
	first := s.call(1, 10)
	s.next()
	s.end(status.Error(codes.Unavailable, "the connection broke"))
	second := s.call(1, 10)
	s.expect("both wait for the other address", said(first)+said(second), "")
	s.expect("the first keeps its number", s.next(), "#1 with 1")
	s.expect("the second", s.next(), "#2 with 1")
	s.end(follower.Err())
	s.expect("sent to a leader", said(first), "Unavailable: no leader is reachable at a:1, b:1: it follows"+maybe)
	s.expect("sent to a follower", said(second), "Unavailable: no leader is reachable at a:1, b:1: it follows")
}

func TestACallWhoseTimeIsUpSaysWhatMayHaveBecomeOfIt(t *testing.T) {
	s := play(t, rpc.Options{})
	call := s.call(1, 10)
	s.end(status.Error(codes.Unavailable, "connection refused"))
	s.now = time.Minute
	s.frames.onTime(s.now)
	s.expect("never sent", said(call), "DeadlineExceeded: the broker at broker:1 is not responding: connection refused; nothing was enqueued")
	if !s.frames.idle() {
		t.Error("the frame is still to be sent")
	}
	other := s.call(1, 10)
	s.frames.expire(other, s.now)
	call = s.call(1, 20)
	s.expect("who was told so does not travel", s.next(), "#1 with 1")
	s.frames.expire(call, s.now)
	if got := said(call); !strings.HasSuffix(got, "may have been enqueued") {
		t.Errorf("sent: got %q", got)
	}
}

func TestAStoppedStreamFailsCalls(t *testing.T) {
	channel, err := rpc.NewChannel(rpc.Options{Addresses: []string{"127.0.0.1:1"}, PauseMin: time.Millisecond, PauseMax: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	stream := NewStream(channel, rpc.Options{PauseMin: time.Millisecond, PauseMax: time.Millisecond}, 1<<20)
	failed := make(chan error)
	go func() {
		_, err := stream.Enqueue(context.Background(), []*pb.TaskSpec{{}}, []byte{}, time.Hour, Patient)
		failed <- err
	}()
	for stream.isIdle() {
		time.Sleep(time.Millisecond)
	}
	stream.Stop()
	if err := <-failed; !errors.Is(err, ErrStopped) {
		t.Errorf("under way: %v", err)
	}
	if _, err := stream.Enqueue(context.Background(), []*pb.TaskSpec{{}}, nil, time.Hour, Patient); !errors.Is(err, ErrStopped) {
		t.Errorf("later: %v", err)
	}
}

func (s *Stream) isIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lanes[0].frames.idle()
}

func TestOnlyACallThatIsNotStoredEndsWithAPlainRejection(t *testing.T) {
	full := func(s *script) {
		s.next()
		s.frames.onAnswer(&pb.EnqueueStreamResponse{
			FrameNumber: 1, ErrorCode: int32(codes.ResourceExhausted), ErrorMessage: "full", RetryDelay: durationpb.New(time.Second),
		}, s.now)
	}
	for _, test := range []struct {
		failFast, cut bool
		patience      Patience
		want          string
	}{
		{patience: Patient},
		{patience: Impatient, want: "ResourceExhausted: full"},
		{patience: Impatient, cut: true},
		{failFast: true, cut: true, want: "ResourceExhausted: full" + maybe},
	} {
		s := play(t, rpc.Options{Addresses: []string{"a:1", "b:1"}, FailFast: test.failFast})
		call := s.call(2, 10)
		call.Patience = test.patience
		if test.cut {
			s.next()
			s.end(status.Error(codes.Unavailable, "cut"))
		}
		full(s)
		s.expect(fmt.Sprintf("%+v", test), said(call), test.want)
	}
}
