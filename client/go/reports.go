package penstock

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"

	"penstock.internal/penstock/internal/session"
)

var errRunEnded = &Error{Message: "the attempt has ended; emit output, use files and report costs before the handler returns; afterwards, use a Client to read files", code: codes.FailedPrecondition, kind: ErrState}

// runReports are the output and costs of a run. They use their own RPCs, and must reach the broker before the outcome.
type runReports struct {
	output atomic.Pointer[runOutput] // nil until the first Emit; set under mu and the worker's lock
	// attaching has each running call of Attach as an *attachCall key. It is nil until the first one.
	attaching atomic.Pointer[sync.Map]

	mu    sync.Mutex
	costs *costReporter // nil until the first ReportCost
	ended error
}

// end rejects later reports.
func (r *runReports) end(err error) (*runOutput, *costReporter) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = err
	return r.output.Load(), r.costs
}

func (r *runReports) hasEnded() bool { return r.endedWith() != nil }

// endedWith returns nil until end is called.
func (r *runReports) endedWith() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ended
}

// abortReports ends all waits of a run whose outcome no longer counts. The core calls it under the worker's lock.
func (w *Worker) abortReports(run *session.Run, reason session.Reason) {
	cause := orDefault(causes[reason], ErrLeaseLost)
	stream, costs := run.Value.(*taskContext).reports.end(cause)
	if stream != nil {
		if items := stream.Abort(cause); items > 0 {
			w.options.Logger.Warn("penstock: discarding unconfirmed output", "task", run.Delivery.TaskId, "items", items, "reason", cause)
		}
	}
	if costs != nil {
		costs.cancel()
	}
}

// flushReports waits while the run has its lease, and returns the error that decides the outcome.
func (t *Task) flushReports(returned error) error {
	if returned == nil && t.context().reports.attaching.Load() != nil {
		returned = t.checkAttached(nil)
	}
	stream, costs := t.context().reports.end(errRunEnded)
	if costs != nil {
		costs.sending.Wait()
		costs.cancel()
	}
	if stream == nil {
		return returned
	}
	stream.Close(errRunEnded)
	err := stream.Flush(context.Background())
	if err == nil || includesError(returned, err) {
		return returned
	}
	if isFailure(returned) && isFailure(err) {
		t.sendLog(time.Now(), "the output stream is incomplete: "+err.Error())
		return returned
	}
	return err
}

func isFailure(err error) bool { return outcomeOf(Payload{}, err).GetFailed() != nil }
