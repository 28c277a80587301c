package enqueue

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/rpc"
)

func TestAQueueIsInTheFirstPartitionWithAPatternForIt(t *testing.T) {
	read := readPlacement("mail.* sms,*.eu a*b*ba")
	for queue, want := range map[string]int{
		"mail.": 1, "mail.eu": 1, "sms": 1, "sms.eu": 2, "abba": 2, "a.b.b.ba": 2, "aba": 0, "mail": 0, "mailx": 0, "sms2": 0, "": 0,
	} {
		if got := read.of(queue); got != want {
			t.Errorf("%q is in %d, want %d", queue, got, want)
		}
	}
}

var errElsewhere = status.Error(codes.FailedPrecondition, "a task is for partition 1")

func TestCallsOfOtherPartitionsLeaveInTheirOrderAndTheRestKeepTheirFrames(t *testing.T) {
	s := play(t, rpc.Options{})
	stored := s.call(1, 10)
	s.expect("the first", s.next(), "#1 with 1")
	s.end(status.Error(codes.Unavailable, "cut"))
	s.expect("again", s.next(), "#1 with 1")
	first, stays, second := s.call(1, 10), s.call(1, 10), s.call(1, 10)
	s.expect("mixed", s.next(), "#2 with 3")
	third := s.call(1, 10)
	left := s.frames.onOtherPartition(errElsewhere, true, func(call *Call) bool { return call == stored || call == stays }, s.now)
	if !slices.Equal(left, []*Call{first, second, third}) || s.frames.bytes != 20 || s.frames.connectAt > s.now {
		t.Errorf("%d calls left, %d bytes stayed, the next stream is at %v", len(left), s.frames.bytes, s.frames.connectAt)
	}
	s.expect("perhaps stored", s.next(), "#1 with 1")
	s.expect("what stays", s.next(), "#2 with 1")
	s.expect("no more", s.next(), "")
	s.answer(2, "b")
	s.expect("its result", said(stays), "b")
}

func TestPartitionsThatAreNoNewsAreNotAskedForInALoop(t *testing.T) {
	s := play(t, rpc.Options{})
	s.call(1, 10)
	for _, want := range []time.Duration{time.Second, 2 * time.Second} {
		s.expect("sent", s.next(), "#1 with 1")
		s.frames.onOtherPartition(errElsewhere, false, func(*Call) bool { return true }, s.now)
		if s.frames.connectAt != want {
			t.Errorf("the next stream is at %v, want %v", s.frames.connectAt, want)
		}
	}
}
