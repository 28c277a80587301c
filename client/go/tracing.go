package penstock

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"unicode/utf8"

	"penstock.internal/penstock/internal/hook"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/session"
	"penstock.internal/penstock/internal/warning"
)

// The broker's limit for the names and values of a task's headers.
const headerBytesMax = 8 << 10

// addHeaders adds trace headers to tasks. The caller's headers take precedence, and a trace header that does not fit is
// dropped, because tracing must not fail an enqueue.
func addHeaders(specs []*pb.TaskSpec, headers map[string]string, warnings *warning.Log) {
	if len(headers) == 0 {
		return
	}
	names := slices.SortedFunc(maps.Keys(headers), func(a, b string) int { return cmp.Compare(headerRank[a], headerRank[b]) })
	for _, spec := range specs {
		if spec.Headers == nil {
			spec.Headers = make(map[string]string, len(headers))
		}
		room := headerBytesMax
		for name, value := range spec.Headers {
			room -= len(name) + len(value)
		}
		for _, name := range names {
			value := headers[name]
			if _, set := spec.Headers[name]; !set && len(name)+len(value) <= room && utf8.ValidString(value) {
				spec.Headers[name] = value
				room -= len(name) + len(value)
			} else if !set && warnings != nil {
				warnings.Raise(warning.DroppedTraceHeader, spec.Type, "the task has no "+name+", because its headers would exceed 8 KiB; shorten the baggage or the other headers")
			}
		}
	}
}

// The W3C headers by importance. Those of other propagators have rank 0.
var headerRank = map[string]int{"traceparent": -1, "tracestate": 1, "baggage": 2}

// continueTrace puts a follow-up task into the trace of its parent, even in a worker that does not trace.
func continueTrace(ctx context.Context, parent *Task, spec *pb.TaskSpec) {
	headers := map[string]string{}
	for name := range headerRank {
		if value, ok := parent.Headers[name]; ok {
			headers[name] = value
		}
	}
	if hook.Inject != nil {
		maps.Copy(headers, hook.Inject(ctx))
	}
	var warnings *warning.Log
	if parent.worker != nil {
		warnings = parent.worker.warnings
	}
	addHeaders([]*pb.TaskSpec{spec}, headers, warnings)
}

// spanFailure is nil unless the attempt failed. A snooze is not a failure.
func spanFailure(outcome *pb.TaskOutcome) *hook.Failure {
	if failure := outcome.GetFailed().GetError(); failure != nil {
		return &hook.Failure{Type: failure.Type, Message: session.Abridge(failure.Message)}
	}
	return nil
}

// traceBatch starts the span of a batch, which ends with the first failure among its tasks.
func traceBatch(ctx context.Context, members []*member) (context.Context, func()) {
	if hook.Run == nil {
		return ctx, func() {}
	}
	message := hook.Message{Queue: members[0].task.Queue, Type: members[0].task.Type, Count: len(members)}
	for _, member := range members {
		message.Batch = append(message.Batch, member.ctx)
	}
	ctx, end := hook.Run(ctx, message)
	return ctx, func() {
		var failure *hook.Failure
		for _, member := range members {
			if failure == nil && member.err != nil && !includesError(member.err, ErrSuspended) {
				failure = spanFailure(outcomeOf(Payload{}, member.err))
			}
		}
		end(failure)
	}
}
