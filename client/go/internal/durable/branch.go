package durable

import (
	"slices"
	"sync"
)

// A Branch is a sequence of steps within a run. Once one of them has to wait, no later one may start. It is safe for
// concurrent use.
type Branch struct {
	mu      sync.Mutex
	awaited []string
}

// Await suspends the branch on these steps.
func (b *Branch) Await(steps ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.awaited = append(b.awaited, steps...)
}

// Awaited returns the steps that the branch waits for.
func (b *Branch) Awaited() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.awaited)
}

// Suspended reports whether the branch waits for a step.
func (b *Branch) Suspended() bool { return len(b.Awaited()) > 0 }
