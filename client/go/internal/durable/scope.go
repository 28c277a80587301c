package durable

import (
	"context"
	"sync/atomic"
	"time"
)

// A timeout says whether the application has limited a context since the handler was called.
type timeout uint8

const (
	noTimeout timeout = iota
	// context.WithTimeout acts as context.WithCancel if its parent expires earlier, as it does with a run timeout. The only
	// difference is that it has asked for the parent's deadline.
	hiddenTimeout
	ownDeadline
)

// A Scope is the context that a handler or a branch receives. It notices when a timeout can have been derived from it.
type Scope struct {
	context.Context

	asked     atomic.Bool // for the deadline, outside steps and Parallel
	inherited timeout     // of the context that was passed to Parallel
}

type scopeKey struct{}

// Deadline implements context.Context.
func (s *Scope) Deadline() (deadline time.Time, ok bool) {
	s.asked.Store(true)
	return s.Context.Deadline()
}

// Value implements context.Context.
func (s *Scope) Value(key any) any {
	if key == (scopeKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// scopeOf returns the innermost scope. Middleware has none, so it may have asked for the deadline.
func (j *Journal) scopeOf(ctx context.Context) *Scope {
	s, found := ctx.Value(scopeKey{}).(*Scope)
	if !found {
		s = &Scope{Context: j.ctx}
		s.asked.Store(true)
	}
	return s
}

// inspect classifies a context that derives from the scope, as the application passes it to a step or to Parallel. Call
// leave before the application continues, so that the questions of the library, of bodies and of branches do not count.
func (s *Scope) inspect(ctx context.Context) (_ timeout, leave func()) {
	asked := s.asked.Load()
	leave = func() { s.asked.Store(asked) }
	defer leave() // the iterator of a fan-out may call a step first
	for {
		given, _ := s.Context.Deadline()
		deadline, limited := ctx.Deadline()
		switch again, _ := s.Context.Deadline(); {
		case !again.Equal(given): // another branch has restarted the run timeout meanwhile
		case !limited:
			return noTimeout, leave
		case !deadline.Equal(given):
			return ownDeadline, leave
		case asked && ctx.Done() != s.Done():
			return max(hiddenTimeout, s.inherited), leave
		default:
			return s.inherited, leave
		}
	}
}
