// Package penstockotel traces tasks with OpenTelemetry. Importing it is all there is to do:
//
//	import _ "penstock.internal/penstock/penstockotel"
//
// Then each enqueue has a span, and each run of a handler one below it, also in another process: the trace context travels
// in the task's headers. Spans go to the program's tracer provider (otel.SetTracerProvider); without one they cost next to
// nothing.
package penstockotel

import (
	"context"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock"
	"penstock.internal/penstock/internal/hook"
)

func init() {
	hook.Enqueue = enqueue
	hook.Run = run
	hook.Extract = extract
	hook.Inject = inject
}

func tracer() trace.Tracer {
	return otel.Tracer("penstock.internal/penstock", trace.WithInstrumentationVersion(penstock.Version))
}

// propagator is the program's, or that of W3C if it has none.
func propagator() propagation.TextMapPropagator {
	if global := otel.GetTextMapPropagator(); len(global.Fields()) > 0 {
		return global
	}
	return propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})
}

// attributes are those of OpenTelemetry's conventions for messaging.
func attributes(message hook.Message, name, kind string) trace.SpanStartOption {
	set := []attribute.KeyValue{
		attribute.String("messaging.system", "penstock"),
		attribute.String("messaging.operation.name", name),
		attribute.String("messaging.operation.type", kind),
		attribute.String("messaging.destination.name", message.Queue),
		attribute.String("penstock.task.type", message.Type),
	}
	if message.ID != "" {
		set = append(set, attribute.String("messaging.message.id", message.ID), attribute.Int("penstock.task.attempt", message.Attempt))
	}
	if message.Count > 1 || message.Batch != nil {
		set = append(set, attribute.Int("messaging.batch.message_count", message.Count))
	}
	return trace.WithAttributes(set...)
}

func enqueue(ctx context.Context, message hook.Message) (map[string]string, func(id string, err error)) {
	ctx, span := tracer().Start(ctx, "enqueue "+message.Queue, trace.WithSpanKind(trace.SpanKindProducer), attributes(message, "enqueue", "send"))
	return inject(ctx), func(id string, err error) {
		if id != "" {
			span.SetAttributes(attribute.String("messaging.message.id", id))
		}
		var failure *hook.Failure
		if err != nil {
			failure = &hook.Failure{Type: status.Code(err).String(), Message: err.Error()}
		}
		finish(span, failure)
	}
}

func inject(ctx context.Context) map[string]string {
	headers := propagation.MapCarrier{}
	propagator().Inject(ctx, headers)
	return headers
}

func extract(ctx context.Context, headers map[string]string) context.Context {
	return propagator().Extract(withoutTrace(ctx), propagation.MapCarrier(headers))
}

// withoutTrace keeps a task from inheriting the trace of the worker's start, and a batch that of its first task.
func withoutTrace(ctx context.Context) context.Context {
	return trace.ContextWithSpanContext(baggage.ContextWithoutBaggage(ctx), trace.SpanContext{})
}

func run(ctx context.Context, message hook.Message) (context.Context, func(*hook.Failure)) {
	if message.Batch != nil {
		ctx = withoutTrace(ctx)
	}
	var links []trace.Link
	for _, task := range message.Batch {
		if link := trace.LinkFromContext(task); link.SpanContext.IsValid() {
			links = append(links, link)
		}
	}
	ctx, span := tracer().Start(ctx, "process "+message.Queue,
		trace.WithSpanKind(trace.SpanKindConsumer), trace.WithLinks(links...), attributes(message, "process", "process"))
	return ctx, func(failure *hook.Failure) { finish(span, failure) }
}

func finish(span trace.Span, failure *hook.Failure) {
	if failure != nil {
		span.AddEvent("exception", trace.WithAttributes(attribute.String("exception.type", failure.Type), attribute.String("exception.message", failure.Message)))
		span.SetAttributes(attribute.String("error.type", failure.Type))
		span.SetStatus(codes.Error, failure.Message)
	}
	span.End()
}
