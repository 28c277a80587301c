package durable

import (
	"context"
	"sync"

	"penstock.internal/penstock/internal/goroutines"
)

// A branch is one function of Parallel. nil stands for the handler itself.
type branch struct {
	parent      *branch
	groupFailed *bool
	suspended   bool // a step has returned ErrSuspended, so no later one may start
	err         error
}

type branchKey struct{ journal *Journal }

func branchOf(ctx context.Context, j *Journal) *branch {
	b, _ := ctx.Value(branchKey{j}).(*branch)
	return b
}

func (b *branch) isSuspended() bool { return b != nil && b.suspended }

func (b *branch) suspend() {
	if b != nil {
		b.suspended = true
	}
}

// abandon suspends the branch if an enclosing Parallel has an error to return, and reports whether it did.
func (b *branch) abandon() bool {
	for outer := b; outer != nil; outer = outer.parent {
		if *outer.groupFailed {
			b.suspended = true
			return true
		}
	}
	return false
}

// Parallel implements penstock.Parallel. A branch that ends its goroutine without returning fails with onGoexit.
func (j *Journal) Parallel(ctx context.Context, count int, run func(ctx context.Context, index int) error, onGoexit error) error {
	self := goroutines.Self()
	j.mu.Lock()
	defer j.mu.Unlock()
	m := j.join(self)
	if err := j.admit(ctx); err != nil {
		return err
	}
	parent, branches, failed, remaining := branchOf(ctx, j), make([]branch, count), false, count
	m.inParallel = count > 0
	j.team.forking += count
	var group sync.WaitGroup
	group.Add(count)
	for i := range branches {
		b := &branches[i]
		*b = branch{parent: parent, groupFailed: &failed, err: onGoexit}
		go func() {
			id := goroutines.Self().ID
			j.mu.Lock()
			defer j.mu.Unlock()
			child := j.addMember(id, m)
			child.participant, child.managed = true, true
			j.team.forking--
			j.teamChanged()
			defer func() {
				remaining--
				child.exited, child.recovered, m.inParallel = true, b.err == nil, remaining > 0
				failed = failed || b.err != nil && !b.suspended
				j.teamChanged()
				group.Done() // under the lock, so that the scheduler sees the caller as running
			}()
			j.unlocked(func() { b.err = run(context.WithValue(ctx, branchKey{j}, b), i) })
		}()
	}
	j.unlocked(group.Wait)
	var result error
	for _, b := range branches {
		if b.suspended {
			result = ErrSuspended
		} else if b.err != nil {
			return b.err
		}
	}
	if result != nil {
		parent.suspend()
	}
	return result
}
