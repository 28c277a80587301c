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
)

// The broker's limit for the names and values of a task's headers.
const headerBytesMax = 8 << 10

// addHeaders adds trace headers to a task, whose own headers take precedence. It drops those that do not fit, but fails
// for baggage, on which handlers and cache keys depend.
func addHeaders(spec *pb.TaskSpec, headers map[string]string) error {
	if len(headers) == 0 {
		return nil
	}
	if spec.Headers == nil {
		spec.Headers = make(map[string]string, len(headers))
	}
	room := headerBytesMax
	for name, value := range spec.Headers {
		room -= len(name) + len(value)
	}
	for _, name := range slices.SortedFunc(maps.Keys(headers), func(a, b string) int { return cmp.Compare(headerRank[a], headerRank[b]) }) {
		value := headers[name]
		if _, set := spec.Headers[name]; !set && len(name)+len(value) <= room && utf8.ValidString(value) {
			spec.Headers[name] = value
			room -= len(name) + len(value)
		} else if !set && name == "baggage" {
			return invalid("headers", "the baggage must be UTF-8 and fit into 8 KiB with the other headers; shorten the baggage or the headers")
		}
	}
	return nil
}

// The W3C headers by importance. Those of other propagators have rank 0.
var headerRank = map[string]int{"baggage": -2, "traceparent": -1, "tracestate": 1}

// continueTrace puts a follow-up task into the trace of its parent, even in a worker that does not trace.
func continueTrace(ctx context.Context, parent *Task, spec *pb.TaskSpec) error {
	headers := map[string]string{}
	for name := range headerRank {
		if value, ok := parent.Headers[name]; ok {
			headers[name] = value
		}
	}
	if hook.Inject != nil {
		maps.Copy(headers, hook.Inject(ctx))
	}
	return addHeaders(spec, headers)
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
