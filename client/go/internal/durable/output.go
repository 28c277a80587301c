package durable

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/output"
	"penstock.internal/penstock/internal/warning"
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
		return stream.AppendOutsideSteps(json, uint64(j.history.seen))
	case body.ended:
		return fmt.Errorf("penstock: this attempt of step %q has ended; emit before its body returns or times out", body.step)
	}
	return stream.Append(json, body.step, 0)
}

func (j *Journal) keepOutput(step string) {
	if stream := j.host.Output(); stream != nil {
		stream.Keep()
		if slices.ContainsFunc(stream.TakeSwitches(), j.mayReorder) {
			j.host.Warn(warning.UnorderedOutput, step, "a replay may repeat or skip the items before it, because several goroutines emitted them outside steps; emit them in the body of a step")
		}
	}
}

// mayReorder is false if the handler's own goroutine has waited for the other one, in Parallel or for its step's result.
func (j *Journal) mayReorder(s output.Switch) bool {
	from, to, root := j.team.members[s.From], j.team.members[s.To], j.team.root
	if from == nil || to == nil {
		return true
	}
	return !(from == root && to.managed || to == root && (from.managed || from.hasReturned))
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
