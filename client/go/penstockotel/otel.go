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
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"penstock.internal/penstock"
	"penstock.internal/penstock/internal/hook"
)

func init() {
	hook.Enqueue = enqueue
	hook.Run = run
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
	if message.Count > 1 {
		set = append(set, attribute.Int("messaging.batch.message_count", message.Count))
	}
	return trace.WithAttributes(set...)
}

func enqueue(ctx context.Context, message hook.Message) (map[string]string, func(id string, err error)) {
	ctx, span := tracer().Start(ctx, "enqueue "+message.Queue, trace.WithSpanKind(trace.SpanKindProducer), attributes(message, "enqueue", "send"))
	headers := propagation.MapCarrier{}
	propagator().Inject(ctx, headers)
	return headers, func(id string, err error) {
		if id != "" {
			span.SetAttributes(attribute.String("messaging.message.id", id))
		}
		finish(span, err)
	}
}

func run(ctx context.Context, message hook.Message) (context.Context, func(err error)) {
	ctx = propagator().Extract(ctx, propagation.MapCarrier(message.Headers))
	ctx, span := tracer().Start(ctx, "run "+message.Queue, trace.WithSpanKind(trace.SpanKindConsumer), attributes(message, "run", "process"))
	return ctx, func(err error) { finish(span, err) }
}

func finish(span trace.Span, err error) {
	if err != nil {
		span.RecordError(err)
		span.SetStatus(codes.Error, err.Error())
	}
	span.End()
}
