package token

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestCallsShareAnInvocationAndReuseItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, release := 0, make(chan struct{})
		source := OfFunction(func(context.Context) (string, error) {
			calls++
			<-release
			return fmt.Sprint(calls), nil
		})
		expect := func(get func(context.Context) (string, error), want string) {
			if got, err := get(t.Context()); got != want {
				t.Errorf("got %q, %v, want %q", got, err, want)
			}
		}
		var group sync.WaitGroup
		for range 3 {
			group.Go(func() { expect(source.Current, "1") })
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := source.Current(ctx); status.Code(err) != codes.DeadlineExceeded {
			t.Errorf("at the deadline: got %v", err)
		}
		close(release)
		group.Wait()
		expect(source.Current, "1")
		source.readAt = source.readAt.Add(-2 * freshTime)
		expect(source.Current, "2")
		expect(source.Fresh, "3")
	})
}

func TestAFailureOfTheFunctionHasItsCauseAndNoToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for cause, function := range map[string]func(context.Context) (string, error){
			"offline":       func(context.Context) (string, error) { return "secret", errors.New("offline") },
			"visible ASCII": func(context.Context) (string, error) { return "Bearer secret", nil },
			"panic: broken": func(context.Context) (string, error) { panic("broken") },
			"within 30s":    func(context.Context) (string, error) { <-t.Context().Done(); return "secret", nil },
		} {
			_, err := OfFunction(function).Current(t.Context())
			if !IsFailure(err) || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "secret") {
				t.Errorf("%s: got %v", cause, err)
			}
		}
	})
}
