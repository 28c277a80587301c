package token

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// The function is invoked at most once per interval.
	interval        = time.Second
	functionTimeout = 30 * time.Second
	assumedLifetime = time.Minute
	// A token is not sent this close to its expiry, because the call takes time and clocks differ.
	margin = 10 * time.Second
	// Between background attempts when no valid token is left.
	retryDelay    = 10 * time.Second
	failurePrefix = "the token function failed: "
)

// A function caches the token of an application's function, and renews it before it expires.
type function struct {
	fetch func(context.Context) (string, error)
	log   *slog.Logger

	mu                                         sync.Mutex
	token                                      *string // behind a pointer, which package fmt does not follow
	receivedAt, renewAt, usableUntil, failedAt time.Time
	logged                                     string
	call                                       *call // nil: none is in flight
}

// A call is one invocation of the function, which all concurrent requests share.
type call struct {
	done  chan struct{}
	token *string
	err   error
}

// OfFunction is the source of the tokens that a function returns. The log gets the failures of background renewals.
func OfFunction(fetch func(context.Context) (string, error), log *slog.Logger) *Source {
	return &Source{function: &function{fetch: fetch, log: log}}
}

// IsFailure reports whether a call failed because of the token function.
func IsFailure(err error) bool {
	return status.Code(err) == codes.Unauthenticated && strings.HasPrefix(status.Convert(err).Message(), failurePrefix)
}

// KeepFresh renews a function's token until the context ends, also while no calls are made. A worker needs that, because
// a reconnect that waits for the function may outlast the session's grace.
func (s *Source) KeepFresh(ctx context.Context) {
	if s == nil || s.function == nil {
		return
	}
	for ticks := time.Tick(interval); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
			s.function.mu.Lock()
			s.function.refresh(time.Now())
			s.function.mu.Unlock()
		}
	}
}

// get waits for the function only if there is no valid token. Reused: the function may have a newer token by now.
func (f *function) get(ctx context.Context) (token string, reused bool, err error) {
	f.mu.Lock()
	if now := time.Now(); now.Before(f.usableUntil) {
		defer f.mu.Unlock()
		f.refresh(now)
		return *f.token, now.Sub(f.receivedAt) >= interval, nil
	}
	shared := f.start(false)
	f.mu.Unlock()
	select {
	case <-ctx.Done():
		return "", false, status.Error(status.FromContextError(ctx.Err()).Code(), "the token function has not returned")
	case <-shared.done:
	}
	if shared.err != nil {
		return "", false, status.Error(codes.Unauthenticated, failurePrefix+shared.err.Error())
	}
	return *shared.token, false, nil
}

// discard drops a token that the broker has rejected.
func (f *function) discard(token string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if end := f.receivedAt.Add(interval); token == *f.token && end.Before(f.usableUntil) {
		f.usableUntil = end
	}
}

// refresh starts a renewal if one is due. It needs the lock.
func (f *function) refresh(now time.Time) {
	if f.token != nil && !now.Before(f.renewAt) {
		f.start(true)
	}
}

// start needs the lock.
func (f *function) start(background bool) *call {
	if f.call == nil {
		f.call = &call{done: make(chan struct{})}
		go f.run(f.call, f.failedAt.Add(interval), background)
	}
	return f.call
}

func (f *function) run(shared *call, notBefore time.Time, background bool) {
	defer close(shared.done)
	time.Sleep(time.Until(notBefore))
	shared.token, shared.err = f.await()
	if f.finish(shared, background) {
		f.log.Warn("penstock: the token function failed; retrying in the background", "reason", shared.err.Error())
	}
}

// finish stores the result of a call, and reports whether to log its error.
func (f *function) finish(ended *call, background bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	f.call = nil
	if ended.err == nil {
		lifetime := lifetimeOf(*ended.token, now)
		f.token, f.receivedAt, f.logged = ended.token, now, ""
		f.renewAt = now.Add(max(lifetime/2, interval))
		f.usableUntil = now.Add(max(lifetime-min(lifetime/10, margin), interval))
		return false
	}
	f.failedAt, f.renewAt = now, now.Add(retryDelay)
	if left := f.usableUntil.Sub(now); left > 0 {
		f.renewAt = now.Add(max(left/2, interval))
	}
	if !background || ended.err.Error() == f.logged {
		return false
	}
	f.logged = ended.err.Error()
	return true
}

// await ends at the timeout even if the function ignores its context, so that it can be called again.
func (f *function) await() (*string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), functionTimeout)
	defer cancel()
	results := make(chan call, 1)
	go func() {
		token, err := f.invoke(ctx)
		results <- call{token: token, err: err}
	}()
	select {
	case result := <-results:
		return result.token, result.err
	case <-ctx.Done():
		return nil, fmt.Errorf("it did not return within %v", functionTimeout)
	}
}

func (f *function) invoke(ctx context.Context) (_ *string, err error) {
	defer func() {
		if thrown := recover(); thrown != nil {
			err = fmt.Errorf("panic: %v", thrown)
		}
	}()
	text, err := f.fetch(ctx)
	if err != nil {
		return nil, err
	}
	token, ok := parse(text)
	if !ok {
		return nil, fmt.Errorf("its result must be %s", rule)
	}
	return &token, nil
}

// lifetimeOf is the time until a JWT expires. If this clock says that it has expired, the broker decides.
func lifetimeOf(token string, now time.Time) time.Duration {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return assumedLifetime
	}
	var claims struct{ Exp, Iat float64 }
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return assumedLifetime
	}
	// The claim iat corrects a local clock that is behind.
	seconds := claims.Exp - max(float64(now.UnixMilli())/1000, claims.Iat)
	if seconds <= 0 {
		return assumedLifetime
	}
	return time.Duration(min(seconds, 1e9) * float64(time.Second))
}
