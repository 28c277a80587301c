package durable

import (
	"context"
	"errors"
	"fmt"
	"time"

	"penstock.internal/penstock/internal/output"
)

// Emit appends an item with its step or its place in the history.
func (j *Journal) Emit(ctx context.Context, stream *output.Stream, json string) (err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	body, known := j.callerBody(ctx)
	if !known {
		return j.refuse("(Emit)", "cannot tell which step an item belongs to; pass the context of the step's body or of the branch to Emit")
	}
	if body == nil { // back pressure must not move the item behind an outcome, since a replay would not
		defer j.holdOutcomes()()
	}
	if j.unlocked(func() { err = stream.AwaitRoom(ctx) }); err != nil {
		return err
	}
	if body == nil {
		return stream.Append(json, "", uint64(j.history.seen))
	}
	if err := body.checkOpen(); err != nil {
		return fmt.Errorf("penstock: %w", err)
	}
	return stream.Append(json, body.step, 0)
}

// holdOutcomes covers a wait of the library on behalf of the application's code, which does not make a branch busy.
func (j *Journal) holdOutcomes() (release func()) {
	j.holds++
	return func() {
		j.holds--
		j.movedTime = time.Now()
		j.notify()
	}
}

func (j *Journal) keepOutput() {
	if stream := j.host.Output(); stream != nil {
		stream.Keep()
	}
}

// flushOutput releases the lock meanwhile. A failed write halts the run, so that no step is stored without its items.
func (j *Journal) flushOutput() (err error) {
	if stream := j.host.Output(); stream != nil {
		j.unlocked(func() { err = stream.Flush(j.ctx) })
	}
	if err == nil || errors.Is(err, context.Cause(j.ctx)) {
		return err
	}
	return j.halt(err)
}
