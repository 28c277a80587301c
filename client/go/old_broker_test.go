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

func TestCacheWarnsIfTheBrokerIgnoresKeyHeaders(t *testing.T) {
	tenant := Header("Tenant", "acme")
	for i, test := range []struct {
		key     string
		options []TaskOption
		warns   bool
	}{
		{"k", []TaskOption{tenant}, true},
		{"k", []TaskOption{tenant, CacheKey("k"), CacheVary("tenant")}, true},
		{"k", []TaskOption{Header("baggage", "sentry-a=1, tenant=acme")}, true},
		{"k#vary-1", []TaskOption{tenant}, false},
		{"k", []TaskOption{tenant, CacheKey("k")}, false},
		{"k", []TaskOption{tenant, CacheVary()}, false},
		{"k", []TaskOption{Header("traceparent", "1"), Header("X-Instana-T", "1"), Header("baggage", "sentry-a=1, ")}, false},
	} {
		client, output := testSupport{}.NewClient(oldBroker{}), &strings.Builder{}
		client.warnings.Logger = slog.New(slog.NewTextHandler(output, nil))
		spec, err := NewTask{"q", "t", nil, append([]TaskOption{Cache(CachePolicy{TTL: time.Hour})}, test.options...)}.spec()
		if err == nil {
			_, err = client.readResults([]*pb.TaskSpec{spec}, []*pb.EnqueueResult{{Cache: &pb.CacheLookup{Key: test.key}}})
		}
		if err != nil || strings.Contains(output.String(), "cache-vary") != test.warns {
			t.Errorf("case %d: logged %q, %v", i, output.String(), err)
		}
	}
}
