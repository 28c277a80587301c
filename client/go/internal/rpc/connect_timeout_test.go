package rpc

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestTheConnectTimeoutDoublesWithoutSlowingTheNextFailover(t *testing.T) {
	route, now := NewRoute([]string{"a:1", "b:1"}), time.Now()
	rounds := func(count int, second string) string {
		var timeouts []time.Duration
		for range count {
			for _, message := range []string{"connection error: timeout", second} {
				now = now.Add(route.ConnectTimeout())
				route.Note(route.Turn(), status.Error(codes.Unavailable, message), now)
			}
			timeouts = append(timeouts, route.ConnectTimeout())
		}
		return fmt.Sprint(timeouts)
	}
	if got := rounds(5, "connection error: timeout"); got != "[2s 4s 8s 10s 10s]" {
		t.Errorf("no broker is reached: %s", got)
	}
	route.Reached()
	if got := rounds(3, "there is no leader"); got != "[1s 1s 1s]" {
		t.Errorf("a follower responds: %s", got)
	}
}
