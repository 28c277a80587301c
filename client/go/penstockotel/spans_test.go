package penstockotel_test

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// setUp also returns a function that lists the ended spans of a name.
func setUp(t *testing.T) (*penstocktest.Broker, *penstock.Worker, func(string) []trace.ReadOnlySpan) {
	spans := tracetest.NewSpanRecorder()
	otel.SetTracerProvider(trace.NewTracerProvider(trace.WithSpanProcessor(spans)))
	broker := penstocktest.Start(t)
	return broker, penstock.NewWorker(penstock.WorkerOptions{Endpoint: broker.Endpoint, Queues: []string{"q"}}), func(name string) []trace.ReadOnlySpan {
		return slices.DeleteFunc(spans.Ended(), func(span trace.ReadOnlySpan) bool { return span.Name() != name })
	}
}

func TestBaggageArrivesOrFailsTheEnqueue(t *testing.T) {
	broker, worker, _ := setUp(t)
	penstock.Handle(worker, "x", func(ctx context.Context, task *penstock.Task, _ penstock.None) (string, error) {
		if task.Headers["traceparent"] == "" {
			t.Error("the trace was dropped")
		}
		return baggage.FromContext(ctx).String(), nil
	})
	broker.Work(worker)
	client, long := broker.Client(), strings.Repeat("x", 4076)
	ctx := baggage.ContextWithBaggage(t.Context(), must(baggage.Parse("tenant=a")))
	if got := must(penstock.Result[string](ctx, client, must(client.Enqueue(ctx, "q", "x", nil)))); got != "tenant=a" {
		t.Errorf("got %q", got)
	}
	ctx = baggage.ContextWithBaggage(ctx, must(baggage.Parse("a="+long+",b="+long)))
	if _, err := client.Enqueue(ctx, "q", "x", nil, penstock.Header("h", long)); !errors.Is(err, penstock.ErrInvalid) {
		t.Errorf("got %v", err)
	}
}

func TestAFailureHasAnErrorTypeAndASnoozeIsNoError(t *testing.T) {
	broker, worker, ended := setUp(t)
	results := make(chan error, 2)
	results <- penstock.Snooze(0)
	results <- (*fs.PathError)(nil)
	penstock.Handle(worker, "x", func(context.Context, *penstock.Task, penstock.None) (int, error) { return 0, <-results })
	broker.Work(worker)
	client := broker.Client()
	must(client.Wait(t.Context(), must(client.Enqueue(t.Context(), "q", "x", nil, penstock.MaxAttempts(1)))))
	spans := ended("process q")
	if len(spans) != 2 || spans[0].Status().Code != codes.Unset || !slices.Contains(spans[1].Attributes(), attribute.String("error.type", "*fs.PathError")) {
		t.Errorf("got %+v", tracetest.SpanStubsFromReadOnlySpans(spans))
	}
}

func TestABatchHasOneSpanThatLinksToEachTask(t *testing.T) {
	broker, worker, ended := setUp(t)
	penstock.HandleBatch(worker, "x", func(context.Context, []*penstock.BatchTask[int, int]) error { return nil }, penstock.BatchOptions{MaxSize: 2})
	client := broker.Client()
	must(client.Enqueue(t.Context(), "q", "x", 1))
	id := must(client.Enqueue(t.Context(), "q", "x", 2))
	broker.Work(worker)
	must(client.Wait(t.Context(), id))
	spans := ended("process q")
	if len(spans) != 1 || len(spans[0].Links()) != 2 || spans[0].Parent().IsValid() {
		t.Fatalf("got %+v", tracetest.SpanStubsFromReadOnlySpans(spans))
	}
	for i, producer := range ended("enqueue q") {
		if spans[0].Links()[i].SpanContext.SpanID() != producer.SpanContext().SpanID() {
			t.Errorf("link %d does not lead to its enqueue", i)
		}
	}
}
