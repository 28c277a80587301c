package rpc

import (
	"context"
	"crypto/tls"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestRepetitionsAreFew(t *testing.T) {
	budget := NewBudget()
	now := time.Now()
	take := func() (taken int) {
		for budget.Take(now) {
			taken++
		}
		return taken
	}
	if got := take(); got != savedMax {
		t.Errorf("%d at first", got)
	}
	if wait := budget.UntilNext(); wait != time.Second {
		t.Errorf("the next one in %v", wait)
	}
	now = now.Add(3 * time.Second)
	if got := take(); got != 3 {
		t.Errorf("%d in three seconds", got)
	}
	for range 20 {
		budget.OnCall()
	}
	budget.OnTaken()
	if got := take(); got < 2 || got > 3 {
		t.Errorf("%d for 20 new calls and one that was taken", got)
	}
}

func TestErrorsSayWhereTheBrokerWasLookedForAndWhatCameOfIt(t *testing.T) {
	refused := status.Error(codes.Unavailable, `connection error: desc = "transport: Error while dialing: dial tcp 127.0.0.1:1: connect: connection refused"`)
	preface := status.Error(codes.Unavailable, `connection error: desc = "error reading server preface: EOF"`)
	late := status.Error(codes.DeadlineExceeded, context.DeadlineExceeded.Error())
	plain, secure := Options{Addresses: []string{"b:1"}}, Options{Addresses: []string{"b:1"}, TLS: &tls.Config{}}
	for _, test := range []struct {
		options   Options
		err, last error
		want      string
	}{
		{plain, refused, nil, "the broker at b:1 is not responding: dial tcp 127.0.0.1:1: connect: connection refused"},
		{plain, late, refused, "the broker at b:1 is not responding: dial tcp 127.0.0.1:1: connect: connection refused"},
		{plain, status.Error(codes.Unavailable, `502 (Bad Gateway); transport: received unexpected content-type "text/html"`), nil, "the broker at b:1 is not responding: 502 (Bad Gateway)"},
		{plain, late, nil, "the broker at b:1 is not responding"},
		{plain, preface, nil, "the broker at b:1 is not responding: error reading server preface: EOF (the broker may require TLS)"},
		{secure, preface, nil, "the broker at b:1 is not responding: error reading server preface: EOF (the broker may require a client certificate)"},
		{Options{Addresses: []string{"a:1", "b:1"}}, late, nil, "no leader is reachable at a:1, b:1"},
		{plain, status.Error(codes.NotFound, "no task"), nil, "no task"},
	} {
		got := Explain(test.options, test.err, test.last)
		if status.Convert(got).Message() != test.want || status.Code(got) != status.Code(test.err) {
			t.Errorf("got %v, want %s", got, test.want)
		}
	}
}
