package penstockotel_test

import (
	"context"
	"testing"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/trace"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestFailureHooksContinueTheTraceOfTheirTask(t *testing.T) {
	const traceID = "0af7651916cd43dd8448eb211c80319c"
	broker, seen := penstocktest.Start(t), make(chan string, 1)
	worker := penstock.NewWorker(penstock.WorkerOptions{Hooks: penstock.Hooks{OnDead: func(ctx context.Context, _ *penstock.Task, err error) {
		seen <- err.Error() + " " + trace.SpanContextFromContext(ctx).TraceID().String() + " " + baggage.FromContext(ctx).String()
	}}})
	job := penstock.Define[int, int]("hooks", "x", penstock.MaxAttempts(1))
	job.Handle(worker, func(context.Context, *penstock.Task, int) (int, error) { panic("broken") })
	broker.Work(worker)
	headers := map[string]string{"traceparent": "00-" + traceID + "-b7ad6b7169203331-01", "baggage": "tenant=a"}
	if _, err := job.Enqueue(t.Context(), broker.Client(), 1, penstock.Headers(headers)); err != nil {
		t.Fatal(err)
	}
	if got := <-seen; got != "broken "+traceID+" tenant=a" {
		t.Errorf("got %s", got)
	}
}
