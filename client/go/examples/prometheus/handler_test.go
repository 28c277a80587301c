package example

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestOneEndpointServesBothSetsOfMetrics(t *testing.T) {
	worker := penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"mail"}})
	expect := func(sample string) {
		t.Helper()
		response := httptest.NewRecorder()
		MetricsHandler(worker).ServeHTTP(response, httptest.NewRequest("GET", "/metrics", nil))
		if !strings.Contains(response.Body.String(), "\n"+sample) {
			t.Errorf("no %s in %s", sample, response.Body)
		}
	}
	expect("go_goroutines ")
	expect("penstock_worker_slots 100\n")

	started := make(chan struct{})
	penstock.Handle(worker, "send", func(context.Context, *penstock.Task, int) (int, error) {
		close(started)
		return 0, nil
	})
	broker := penstocktest.Start(t)
	broker.Work(worker)
	if _, err := broker.Client().Enqueue(t.Context(), "mail", "send", 1); err != nil {
		t.Fatal(err)
	}
	<-started
	worker.Stop()
	expect(`penstock_worker_handler_seconds_count{type="send"} 1`)
}
