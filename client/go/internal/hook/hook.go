// Package hook is where penstockotel joins in, so that a program without OpenTelemetry has none of it.
package hook

import "context"

// A Message is what tracing tells of a task.
type Message struct {
	Queue, Type, ID string
	Attempt         int               // of a run
	Count           int               // of an enqueue or a batch
	Batch           []context.Context // of the tasks of a batch
}

// A Failure describes a failed attempt.
type Failure struct{ Type, Message string }

// Enqueue begins an enqueue. It returns headers for the tasks, and what ends it. Nil: nobody traces.
var Enqueue func(ctx context.Context, message Message) (headers map[string]string, end func(id string, err error))

// Run begins the run of a handler. It returns the handler's context, and what ends it. Nil: nobody traces.
var Run func(ctx context.Context, message Message) (context.Context, func(*Failure))

// Extract returns a context with the trace and baggage of a task's headers. It is set whenever Run is.
var Extract func(ctx context.Context, headers map[string]string) context.Context

// Inject returns the headers that continue the context's trace. Nil: nobody traces.
var Inject func(ctx context.Context) map[string]string
