package durable

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/output"
)

type bodyKey struct{ journal *Journal }

// Emit appends an item with its step or its place in the history. The context identifies the body, or else the goroutine.
func (j *Journal) Emit(ctx context.Context, stream *output.Stream, json string) (err error) {
	body, known := ctx.Value(bodyKey{j}).(*Body)
	j.mu.Lock()
	defer j.mu.Unlock()
	if !known {
		if body, known = j.currentBody(); !known {
			return j.abort(status.Error(codes.InvalidArgument, "cannot tell which step this goroutine works for; pass the context of the step's body to Emit"))
		}
	}
	if body == nil { // back pressure must not move the item behind an outcome, since a replay would not
		j.holds++
		defer func() { j.holds--; j.notify() }()
	}
	j.unlocked(func() { err = stream.AwaitRoom(ctx) })
	switch {
	case err != nil:
		return err
	case body == nil:
		return stream.Append(json, "", uint64(j.history.seen))
	case body.ended:
		return fmt.Errorf("penstock: this attempt of step %q has ended; emit before its body returns or times out", body.step)
	}
	return stream.Append(json, body.step, 0)
}

func (j *Journal) keepOutput() {
	if stream := j.host.Output(); stream != nil {
		stream.Keep()
	}
}

// flushOutput runs without the lock. A failed write aborts the run, so that no step is stored without its items.
func (j *Journal) flushOutput() error {
	if stream := j.host.Output(); stream != nil {
		if err := stream.Flush(j.ctx); err != nil {
			j.FailAttempt(err)
			return j.Err()
		}
	}
	return nil
}
