package token

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	functionTimeout = 30 * time.Second
	failurePrefix   = "the token function failed: "
)

// OfFunction is the source of the tokens that a function returns.
func OfFunction(function func(context.Context) (string, error)) *Source {
	return &Source{function: function, now: time.Now}
}

// IsFailure reports whether a call failed because of the token function.
func IsFailure(err error) bool {
	return status.Code(err) == codes.Unauthenticated && strings.HasPrefix(status.Convert(err).Message(), failurePrefix)
}

// A call is one invocation of the function, which all concurrent requests share.
type call struct {
	done  chan struct{}
	token *string
	err   error
}

func (s *Source) fromFunction(ctx context.Context, fresh bool) (string, error) {
	s.mu.Lock()
	if !fresh && s.token != nil && s.now().Sub(s.readAt) <= freshTime {
		defer s.mu.Unlock()
		return *s.token, nil
	}
	if s.call == nil {
		s.call = &call{done: make(chan struct{})}
		go s.run(s.call)
	}
	shared := s.call
	s.mu.Unlock()
	select {
	case <-ctx.Done():
		return "", status.Error(status.FromContextError(ctx.Err()).Code(), "the token function has not returned")
	case <-shared.done:
	}
	if shared.err != nil {
		return "", status.Error(codes.Unauthenticated, failurePrefix+shared.err.Error())
	}
	return *shared.token, nil
}

// run ends a call at the timeout even if the function ignores its context, so that it can be called again.
func (s *Source) run(shared *call) {
	ctx, cancel := context.WithTimeout(context.Background(), functionTimeout)
	defer cancel()
	results := make(chan call, 1)
	go func() {
		token, err := s.invoke(ctx)
		results <- call{token: token, err: err}
	}()
	select {
	case result := <-results:
		shared.token, shared.err = result.token, result.err
	case <-ctx.Done():
		shared.err = fmt.Errorf("it did not return within %v", functionTimeout)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.call, s.token, s.readAt = nil, shared.token, s.now()
	close(shared.done)
}

func (s *Source) invoke(ctx context.Context) (_ *string, err error) {
	defer func() {
		if thrown := recover(); thrown != nil {
			err = fmt.Errorf("panic: %v", thrown)
		}
	}()
	text, err := s.function(ctx)
	if err != nil {
		return nil, err
	}
	token, ok := parse(text)
	if !ok {
		return nil, fmt.Errorf("its result must be %s", rule)
	}
	return &token, nil
}
