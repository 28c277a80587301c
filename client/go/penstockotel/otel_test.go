package penstockotel_test

import (
	"context"
	"errors"
	"testing"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"penstock.internal/penstock"
	_ "penstock.internal/penstock/penstockotel"
	"penstock.internal/penstock/penstocktest"
)

func TestATraceGoesFromTheEnqueueToTheHandler(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	otel.SetTracerProvider(trace.NewTracerProvider(trace.WithSpanProcessor(spans)))
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: broker.Endpoint, Queues: []string{"mail"}})
	penstock.Handle(worker, "first", func(ctx context.Context, task *penstock.Task, _ penstock.None) (string, error) {
		_, span := otel.Tracer("test").Start(ctx, "inside")
		defer span.End()
		return "", task.Enqueue("mail", "second", nil)
	})
	ended := make(chan string, 1)
	penstock.Handle(worker, "second", func(_ context.Context, task *penstock.Task, _ penstock.None) (string, error) {
		ended <- task.Headers["traceparent"]
		return "", penstock.Reject(errors.New("oh"))
	})
	ctx, root := otel.Tracer("test").Start(t.Context(), "request")
	id, err := client.Enqueue(ctx, "mail", "first", nil)
	root.End()
	if err != nil {
		t.Fatal(err)
	}
	if err := worker.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Wait(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	if header := <-ended; header == "" {
		t.Error("the task that came with the completion has no trace")
	}
	worker.Stop()
	parents := map[string]string{}
	names := map[string]string{}
	for _, span := range spans.Ended() {
		names[span.SpanContext().SpanID().String()] = span.Name()
	}
	for _, span := range spans.Ended() {
		if span.SpanContext().TraceID() != root.SpanContext().TraceID() {
			t.Errorf("%s is in another trace", span.Name())
		}
		status := span.Status().Description
		parents[span.Name()+status] = names[span.Parent().SpanID().String()]
	}
	for span, parent := range map[string]string{"enqueue mail": "request", "process mail": "enqueue mail", "inside": "process mail", "process mailoh": "process mail"} {
		if parents[span] != parent {
			t.Errorf("the parent of %q is %q, not %q", span, parents[span], parent)
		}
	}
}
