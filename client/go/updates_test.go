package penstock_test

// The shared rules are in tests/languages/cases/nested_settings.yaml and changes.yaml.

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestAQueueUpdateResetsSingleSettings(t *testing.T) {
	queues, ctx := penstocktest.Start(t).Client().Queues(), t.Context()
	must(queues.Upsert(ctx, "events", penstock.QueueSettings{}))(t)
	must(queues.Upsert(ctx, "q", penstock.QueueSettings{
		RunTimeout: time.Second, RetryPolicy: &penstock.RetryPolicy{MaxAttempts: 3, Multiplier: 4},
		Events: &penstock.EventSettings{Queue: "events", IncludeResult: true}, GroupWeights: map[string]float64{"a.b": 2, "c": 3},
	}))(t)
	queue := must(queues.Update(ctx, "q", penstock.QueueSettings{
		RetryPolicy: &penstock.RetryPolicy{Jitter: new(0.0)}, GroupWeights: map[string]float64{"d": 4},
		Reset: []string{"run_timeout", "retry_policy.max_attempts", "events.include_result", "group_weights.a.b"},
	}))(t)
	policy, events := queue.Settings.RetryPolicy, queue.Settings.Events
	if policy.MaxAttempts != 20 || policy.Multiplier != 4 || *policy.Jitter != 0 || events.Queue != "events" || events.IncludeResult {
		t.Errorf("got %+v and %+v", policy, events)
	}
	if weights := queue.Settings.GroupWeights; !maps.Equal(weights, map[string]float64{"c": 3, "d": 4}) {
		t.Errorf("got %v", weights)
	}
	if chosen := queue.ChosenSettings; slices.Contains(chosen, "run_timeout") || !slices.Contains(chosen, "retry_policy.multiplier") {
		t.Errorf("got %v", chosen)
	}
	if _, err := queues.Update(ctx, "q", penstock.QueueSettings{RunTimeout: time.Second, Reset: []string{"run_timeout"}}); !errors.Is(err, penstock.ErrInvalid) {
		t.Errorf("set and reset: got %v", err)
	}
}

func TestATaskUpdateRemovesSingleEntries(t *testing.T) {
	client, ctx := penstocktest.Start(t).Client(), t.Context()
	policy := penstock.Retry(penstock.RetryPolicy{MaxAttempts: 3, InitialBackoff: time.Minute})
	id := must(client.Enqueue(ctx, "q", "t", nil, penstock.Header("a", "1"), penstock.Header("b", "2"), policy))(t)
	must(client.Update(ctx, id, penstock.Header("c", ""), penstock.Reset("headers.a"), penstock.MaxAttempts(0)))(t)
	spec := must(client.Get(ctx, id))(t).Spec
	if !maps.Equal(spec.Headers, map[string]string{"b": "2", "c": ""}) || *spec.RetryPolicy != (penstock.RetryPolicy{InitialBackoff: time.Minute}) {
		t.Errorf("got %v and %+v", spec.Headers, spec.RetryPolicy)
	}
}

func TestForceCancelsATaskThatOthersHaveJoined(t *testing.T) {
	client, ctx, cache := penstocktest.Start(t).Client(), t.Context(), penstock.Cache(penstock.CachePolicy{TTL: time.Hour})
	must(client.Enqueue(ctx, "q", "t", nil, cache))(t)
	id := must(client.Enqueue(ctx, "q", "t", nil, cache))(t)
	if _, err := client.Cancel(ctx, id, ""); !errors.Is(err, penstock.ErrState) {
		t.Errorf("without force: got %v", err)
	}
	if !must(client.ForceCancel(ctx, id, ""))(t) {
		t.Error("the task is not cancelled")
	}
}
