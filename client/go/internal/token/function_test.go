package token

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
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
		}, slog.Default())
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
		expect(source.Fresh, "1")
		source.function.discard("1")
		expect(source.Current, "1")
		time.Sleep(interval)
		expect(source.Current, "2")
	})
}

func TestAJWTIsRenewedInTheBackgroundThroughAFailureAndAHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var mu sync.Mutex
		var calls []int
		start := time.Now()
		source := OfFunction(func(ctx context.Context) (string, error) {
			mu.Lock()
			calls = append(calls, int(time.Since(start).Seconds()))
			number := len(calls)
			mu.Unlock()
			switch number {
			case 2:
				return "", errors.New("offline")
			case 3:
				<-ctx.Done()
				return "", ctx.Err()
			}
			claims := fmt.Appendf(nil, `{"exp": %d}`, time.Now().Unix()+300)
			return "e30." + base64.RawURLEncoding.EncodeToString(claims) + ".signature", nil
		}, slog.New(slog.NewTextHandler(&log, nil)))
		first, err := source.Current(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		go source.KeepFresh(t.Context())
		time.Sleep(230 * time.Second)
		if got, err := source.Current(t.Context()); got != first || time.Since(start) != 230*time.Second {
			t.Errorf("during the hang: got %q, %v after %v", got, err, time.Since(start))
		}
		time.Sleep(70 * time.Second)
		synctest.Wait()
		if got := fmt.Sprint(calls); got != "[0 150 220 270]" {
			t.Errorf("the function was called at %s", got)
		}
		if text := log.String(); !strings.Contains(text, "offline") || strings.Contains(text, "signature") {
			t.Errorf("the log has %s", text)
		}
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
			_, err := OfFunction(function, slog.Default()).Current(t.Context())
			if !IsFailure(err) || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "secret") {
				t.Errorf("%s: got %v", cause, err)
			}
		}
	})
}
