package penstock

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock/internal/pb"
)

func (oldBroker) Enqueue([]*pb.TaskSpec) ([]*pb.EnqueueResult, error) {
	return []*pb.EnqueueResult{{TaskId: "1"}}, nil
}

func TestBreakerFailsOnABrokerThatIgnoresIt(t *testing.T) {
	throttles := testSupport{}.NewClient(oldBroker{}).Throttles()
	_, createErr := throttles.Create(t.Context(), Throttle{Name: "t", MaxRunning: 1, CircuitBreaker: &CircuitBreaker{}})
	_, updateErr := throttles.Update(t.Context(), "t", ThrottleChange{CircuitBreaker: &CircuitBreaker{}})
	if !errors.Is(createErr, ErrState) || !errors.Is(updateErr, ErrState) {
		t.Errorf("got %v and %v", createErr, updateErr)
	}
}

func TestCacheWarnsOnceOnABrokerThatIgnoresIt(t *testing.T) {
	client, output := testSupport{}.NewClient(oldBroker{}), &strings.Builder{}
	client.warnings.Logger = slog.New(slog.NewTextHandler(output, nil))
	for range 2 {
		enqueued, err := client.EnqueueTask(t.Context(), NewTask{"q", "t", nil, []TaskOption{Cache(CachePolicy{TTL: time.Hour})}})
		if err != nil || enqueued != (Enqueued{ID: "1"}) {
			t.Errorf("got %+v, %v", enqueued, err)
		}
	}
	if strings.Count(output.String(), "no result cache") != 1 {
		t.Errorf("logged %q", output.String())
	}
}
