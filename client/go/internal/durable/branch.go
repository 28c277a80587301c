package durable

import (
	"context"
	"runtime/debug"
	"time"
)

const (
	placeRemedy = "; call them in the handler or with the context of a branch of Parallel, or use Map or Select"
	misplaced   = "steps cannot be nested or run on your own goroutines" + placeRemedy
	unmarked    = "steps cannot run on your own goroutines, including that of iter.Pull, or after debug.SetPanicOnFault(false)" + placeRemedy
)

// AllowSteps marks the calling goroutine as one that runs a handler or a branch, and returns the argument for RestoreSteps.
//
// The mark is the runtime's only public flag per goroutine, which new goroutines do not inherit. Its own effect is that a
// memory fault panics, as a nil dereference does. The application can change the flag, so set it for each task.
func AllowSteps() (previous bool) { return debug.SetPanicOnFault(true) }

// RestoreSteps undoes AllowSteps.
func RestoreSteps(previous bool) { debug.SetPanicOnFault(previous) }

func allowsSteps() bool {
	marked := AllowSteps()
	RestoreSteps(marked)
	return marked
}

// A branch is the handler or one function of Parallel. Its context identifies it.
type branch struct {
	parent    *branch
	group     *group
	scope     Scope // unused in the handler
	cancel    context.CancelCauseFunc
	call      *Call
	forked    bool // it waits in Parallel
	exited    bool
	abandoned bool // a sibling has failed, and a wait has returned ErrSuspended
	err       error
}

// A group is one call of Parallel.
type group struct {
	branches  []branch
	remaining int
	failed    bool
	done      chan struct{}
}

type branchKey struct{ journal *Journal }

func (j *Journal) branchOf(ctx context.Context) *branch {
	if b, ok := ctx.Value(branchKey{j}).(*branch); ok {
		return b
	}
	return j.root
}

func (b *branch) isRunning() bool { return b.call == nil && !b.forked && !b.exited }

// isDoomed reports whether an enclosing Parallel has an error to return.
func (b *branch) isDoomed() bool { return b.group != nil && (b.group.failed || b.parent.isDoomed()) }

// move applies a change by which a branch may enter or leave the application's code.
func (j *Journal) move(b *branch, change func()) {
	if b.isRunning() {
		j.running--
	}
	if change(); b.isRunning() {
		j.running++
	}
	j.movedTime = time.Now()
	j.notify()
}

// admit returns why the branch may start no step, or nil.
func (j *Journal) admit(b *branch) error {
	j.unwind(b)
	if err := j.stopped(); err != nil || !b.abandoned {
		return err
	}
	return ErrSuspended
}

// Admit returns why no step may start with this context, or nil. It ignores the context's own cancellation.
func (j *Journal) Admit(ctx context.Context) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.admit(j.branchOf(ctx))
}

// enter checks that the caller is the branch itself, and may start a step or fork.
func (j *Journal) enter(b *branch, step string) error {
	if err := j.admit(b); err != nil {
		return err
	}
	defer j.unwind(b)
	switch {
	case b.forked || b.exited || b.call != nil && !b.call.isIterating():
		return j.refuse(step, misplaced)
	case !j.options.AnyGoroutine && !allowsSteps():
		return j.refuse(step, unmarked)
	}
	return nil
}

// unwind cancels a branch that cannot continue, so that its deferred calls and error paths undo no work. A branch with a
// body in flight is not running.
func (j *Journal) unwind(b *branch) {
	switch {
	case !b.isRunning():
	case j.ending.Halt != nil:
		b.cancel(j.ending.Halt)
	case b.abandoned:
		b.cancel(ErrSuspended)
	}
}

// Parallel implements penstock.Parallel. A branch that ends its goroutine without returning fails with onGoexit.
func (j *Journal) Parallel(ctx context.Context, count int, run func(ctx context.Context, index int) error, onGoexit error) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	parent := j.branchOf(ctx)
	if err := j.enter(parent, "(Parallel)"); err != nil || count == 0 {
		return err
	}
	defer j.unwind(parent)
	inherited, leave := j.scopeOf(ctx).inspect(ctx)
	defer leave()
	g := &group{branches: make([]branch, count), remaining: count, done: make(chan struct{})}
	j.move(parent, func() { parent.forked = true })
	j.running += count
	for i := range g.branches {
		b := &g.branches[i]
		b.scope.Context, b.cancel = context.WithCancelCause(context.WithValue(ctx, branchKey{j}, b))
		b.scope.inherited, b.parent, b.group, j.branches[b] = inherited, parent, g, true
		go func() {
			err := onGoexit
			defer func() {
				j.mu.Lock()
				defer j.mu.Unlock()
				j.exit(b, err)
			}()
			AllowSteps()
			err = run(&b.scope, i)
		}()
	}
	j.unlocked(func() { <-g.done })
	if j.ending.Halt != nil {
		return j.ending.Halt
	}
	var result error
	for i := range g.branches {
		if b := &g.branches[i]; b.abandoned {
			result = ErrSuspended
		} else if b.err != nil {
			return b.err
		}
	}
	parent.abandoned = result != nil
	return result
}

func (j *Journal) exit(b *branch, err error) {
	if b.exited {
		return
	}
	if b.call != nil {
		j.refuse(b.call.Name, misplaced)
	}
	j.move(b, func() { b.exited, b.err = true, err })
	delete(j.branches, b)
	if err == nil { // it has dealt with its failures, and may have told any other branch
		j.shareFailures(b, j.root)
	}
	g := b.group
	g.failed = g.failed || err != nil && !b.abandoned
	if g.remaining--; g.remaining > 0 {
		return
	}
	for i := range g.branches {
		j.shareFailures(&g.branches[i], b.parent)
	}
	j.move(b.parent, func() { b.parent.forked = false })
	close(g.done)
}

// dropRunningBranches lets a halted run end without the branches that are blocked outside the library.
func (j *Journal) dropRunningBranches() {
	for b := range j.branches {
		if b.isRunning() {
			defer j.exit(b, j.ending.Halt) // after the loop, because an exit can resume a parent
		}
	}
}
