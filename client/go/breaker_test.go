package penstock_test

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestBreakerOpensForAWrappedErrorType(t *testing.T) {
	broker := penstocktest.Start(t, penstocktest.Options{Arguments: []string{"--still-clock"}})
	client, ctx, worker := broker.Client(), t.Context(), newWorker(broker)
	_, err := client.Throttles().Upsert(ctx, penstock.Throttle{
		Name: "crm", Types: []string{"crm.sync"}, Per: penstock.PerGroup,
		CircuitBreaker: &penstock.CircuitBreaker{Window: 10, OpenFor: time.Minute, ErrorTypes: []string{"*url.Error"}},
	})
	must(0, err)(t)
	penstock.Handle(worker, "crm.sync", func(context.Context, *penstock.Task, none) (none, error) {
		return none{}, fmt.Errorf("sync: %w", &url.Error{Op: "Get", Err: io.EOF})
	})
	for range 10 {
		must(client.Enqueue(ctx, "mail", "crm.sync", nil, penstock.Group("acme")))(t)
	}
	broker.Work(worker)
	get := func() *penstock.Throttle { return must(client.Throttles().Get(ctx, "crm"))(t) }
	eventually(func() bool { return get().OpenCircuits == 1 })
	if meter := get().Meters[0]; meter.Scope != "acme" || meter.Circuit != "open" {
		t.Errorf("got %+v", meter)
	}
	must(client.Throttles().Upsert(ctx, penstock.Throttle{Name: "crm", MaxRunning: 1, Reset: []string{"circuit_breaker"}}))(t)
	if got := get(); got.CircuitBreaker != nil || got.OpenCircuits != 0 {
		t.Errorf("the upsert kept the circuit breaker: %+v", got)
	}
}
