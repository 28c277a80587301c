package penstock

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// upsert alternates between update and create until one applies, within the client's timeout.
func upsert[T any](ctx context.Context, client *Client, update, create func(context.Context) (*T, error)) (*T, error) {
	ctx, cancel := context.WithTimeout(ctx, client.options.Timeout)
	defer cancel()
	for conflicts := 1; ; conflicts++ {
		if result, err := update(ctx); !errors.Is(err, ErrNotFound) {
			return result, err
		}
		if result, err := create(ctx); !errors.Is(err, ErrExists) && !errors.Is(err, ErrChanged) {
			return result, err
		}
		pause(ctx, client.options.Pause(conflicts))
	}
}

// Upsert creates a throttle, or changes the settings that are not zero and those in Reset. An unchanged rate keeps its
// buckets. Many processes may call it at once.
func (t Throttles) Upsert(ctx context.Context, throttle Throttle) (*Throttle, error) {
	change, err := throttle.change()
	if err != nil {
		return nil, err
	}
	return upsert(ctx, t.client,
		func(ctx context.Context) (*Throttle, error) { return t.Update(ctx, throttle.Name, change) },
		func(ctx context.Context) (*Throttle, error) { return t.Create(ctx, throttle) })
}

func (t Throttle) change() (ThrottleChange, error) {
	c := ThrottleChange{
		Queues: t.Queues, Types: t.Types, Groups: t.Groups, Keys: t.Keys, Per: t.Per, MaxRunning: unlessZero(t.MaxRunning),
		Rate: t.Rate, Note: unlessZero(t.Note), CircuitBreaker: t.CircuitBreaker, Unit: unlessZero(t.Unit),
	}
	orAll := func(names []string) []string { return append([]string{}, names...) }
	for _, setting := range t.Reset {
		switch setting {
		case "queues":
			c.Queues = orAll(t.Queues)
		case "types":
			c.Types = orAll(t.Types)
		case "groups":
			c.Groups = orAll(t.Groups)
		case "keys":
			c.Keys = orAll(t.Keys)
		case "per":
			c.Per = cmp.Or(t.Per, PerAll)
		case "max_running":
			c.MaxRunning = &t.MaxRunning
		case "rate":
			c.Rate = cmp.Or(t.Rate, &ThrottleRate{})
		case "note":
			c.Note = &t.Note
		case "circuit_breaker":
			c.NoCircuitBreaker = t.CircuitBreaker == nil
		case "unit":
			c.Unit = &t.Unit
		default:
			return c, invalid("reset", "%q is not a setting of a throttle", setting)
		}
	}
	return c, nil
}

func (s NewSchedule) change() (ScheduleChange, error) {
	message, err := s.write()
	if err != nil {
		return ScheduleChange{}, err
	}
	startWithin := message.StartWithin.AsDuration()
	c := ScheduleChange{
		Times: &s.Times, Task: &s.Task, StartWithin: unlessZero(startWithin), CatchUp: s.CatchUp, Overlap: s.Overlap, Note: unlessZero(s.Note),
	}
	for _, setting := range s.Reset {
		switch setting {
		case "start_within":
			c.StartWithin = &startWithin
		case "catch_up":
			c.CatchUp = cmp.Or(s.CatchUp, CatchUpOne)
		case "overlap":
			c.Overlap = cmp.Or(s.Overlap, OverlapAllow)
		case "note":
			c.Note = &s.Note
		default:
			return c, invalid("reset", "cannot reset %q; use start_within, catch_up, overlap or note", setting)
		}
	}
	return c, nil
}

func unlessZero[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return &value
}

// Upsert creates a schedule, or changes the settings that are not zero and those in Reset. Unchanged times keep their
// ticks, and Paused applies only to a new schedule. Many processes may call it at once.
func (s Schedules) Upsert(ctx context.Context, schedule NewSchedule) (*Schedule, error) {
	change, err := schedule.change()
	if err != nil {
		return nil, err
	}
	update := func(ctx context.Context) (*Schedule, error) {
		updated, err := s.Update(ctx, schedule.Name, change)
		if !errors.Is(err, ErrInvalid) || schedule.Times.EndTime.IsZero() {
			return updated, err
		}
		// The broker rejects times without a future tick, even if they are unchanged.
		stored, getErr := s.Get(ctx, schedule.Name)
		if getErr != nil {
			return nil, getErr
		}
		if stored.Times.normalized() != schedule.Times.normalized() {
			return nil, err
		}
		withoutTimes := change
		withoutTimes.Times = nil
		return s.Update(ctx, schedule.Name, withoutTimes)
	}
	return upsert(ctx, s.client, update, func(ctx context.Context) (*Schedule, error) { return s.Create(ctx, schedule) })
}

// normalized returns the times with the broker's defaults and precision.
func (t ScheduleTimes) normalized() ScheduleTimes {
	return ScheduleTimes{
		Cron: t.Cron, Interval: t.Interval.Truncate(time.Microsecond), TimeZone: cmp.Or(t.TimeZone, "UTC"),
		StartTime: t.StartTime.UTC().Truncate(time.Microsecond), EndTime: t.EndTime.UTC().Truncate(time.Microsecond),
	}
}
