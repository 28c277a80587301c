package penstock_test

import (
	"errors"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestAnUpsertResetsOnlyTheNamedSettings(t *testing.T) {
	client, ctx := penstocktest.Start(t).Client(), t.Context()
	throttles, rate := client.Throttles(), &penstock.ThrottleRate{Tasks: 1, Period: time.Second}
	must(throttles.Upsert(ctx, penstock.Throttle{Name: "t", Types: []string{"a"}, Per: penstock.PerGroup, MaxRunning: 1, Rate: rate}))(t)
	throttle := must(throttles.Upsert(ctx, penstock.Throttle{Name: "t", Reset: []string{"types", "max_running"}}))(t)
	if len(throttle.Types) != 0 || throttle.MaxRunning != 0 || throttle.Per != penstock.PerGroup || throttle.Rate == nil {
		t.Errorf("got %+v", throttle)
	}
	if _, err := throttles.Upsert(ctx, penstock.Throttle{Name: "t", Reset: []string{"speed"}}); !errors.Is(err, penstock.ErrInvalid) {
		t.Errorf("an unknown setting: got %v", err)
	}

	plain := penstock.NewSchedule{Name: "s", Task: Pack.With(""), Times: penstock.ScheduleTimes{Cron: "@yearly"}}
	tuned := plain
	tuned.Overlap, tuned.StartWithin, tuned.Note = penstock.OverlapSkip, time.Minute, "kept"
	must(client.Schedules().Upsert(ctx, tuned))(t)
	plain.Reset = []string{"overlap", "start_within"}
	if got := must(client.Schedules().Upsert(ctx, plain))(t); got.Overlap != penstock.OverlapAllow || got.StartWithin != 0 || got.Note != "kept" {
		t.Errorf("got %+v", got)
	}
}

func TestAnUpsertResetsFieldsOfTheCircuitBreaker(t *testing.T) {
	throttles, ctx := penstocktest.Start(t).Client().Throttles(), t.Context()
	must(throttles.Upsert(ctx, penstock.Throttle{Name: "t", CircuitBreaker: &penstock.CircuitBreaker{Window: 5, FailurePercent: 80}}))(t)
	got := must(throttles.Upsert(ctx, penstock.Throttle{Name: "t", Reset: []string{"circuit_breaker.window"}}))(t).CircuitBreaker
	if got.Window != 20 || got.FailurePercent != 80 {
		t.Errorf("one field: got %+v", got)
	}
	whole := penstock.Throttle{Name: "t", CircuitBreaker: &penstock.CircuitBreaker{Window: 7}, Reset: []string{"circuit_breaker"}}
	if got = must(throttles.Upsert(ctx, whole))(t).CircuitBreaker; got.Window != 7 || got.FailurePercent != 50 {
		t.Errorf("all fields: got %+v", got)
	}
}
