package penstock

import (
	"cmp"
	"context"
	"errors"
	"time"

	"penstock.internal/penstock/internal/shape"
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

// Upsert creates a throttle or replaces its whole definition. An unchanged rate keeps its buckets. Many processes may
// call it at once.
func (t Throttles) Upsert(ctx context.Context, throttle Throttle) (*Throttle, error) {
	orAll := func(names []string) []string { return append([]string{}, names...) }
	change := ThrottleChange{
		Queues: orAll(throttle.Queues), Types: orAll(throttle.Types), Groups: orAll(throttle.Groups), Keys: orAll(throttle.Keys),
		Per: cmp.Or(throttle.Per, PerAll), MaxRunning: &throttle.MaxRunning, Rate: cmp.Or(throttle.Rate, &ThrottleRate{}), Note: &throttle.Note,
		CircuitBreaker: throttle.CircuitBreaker, NoCircuitBreaker: throttle.CircuitBreaker == nil, Unit: &throttle.Unit,
	}
	return upsert(ctx, t.client,
		func(ctx context.Context) (*Throttle, error) {
			before, err := t.Get(ctx, throttle.Name)
			if err != nil && !errors.Is(err, ErrDenied) {
				return nil, err
			}
			after, err := t.Update(ctx, throttle.Name, change)
			if before != nil && err == nil {
				t.client.warnAboutResets("throttle", throttle.Name, throttle, before.settings(), *after)
			}
			return after, err
		},
		func(ctx context.Context) (*Throttle, error) { return t.Create(ctx, throttle) })
}

// Upsert creates a schedule or replaces its whole definition. Unchanged times keep their ticks, and Paused applies only
// to a new schedule. Many processes may call it at once.
func (s Schedules) Upsert(ctx context.Context, schedule NewSchedule) (*Schedule, error) {
	message, err := schedule.write()
	if err != nil {
		return nil, err
	}
	update := func(ctx context.Context) (*Schedule, error) {
		change := ScheduleChange{
			Times: &schedule.Times, Task: &schedule.Task, StartWithin: Ptr(message.StartWithin.AsDuration()),
			CatchUp: cmp.Or(schedule.CatchUp, CatchUpOne), Overlap: cmp.Or(schedule.Overlap, OverlapAllow), Note: &schedule.Note,
		}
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
		change.Times = nil
		return s.Update(ctx, schedule.Name, change)
	}
	checkedUpdate := func(ctx context.Context) (*Schedule, error) {
		before, err := s.Get(ctx, schedule.Name)
		if err != nil && !errors.Is(err, ErrDenied) {
			return nil, err
		}
		after, err := update(ctx)
		if before != nil && err == nil {
			var given Schedule
			shape.Read(message, &given)
			s.client.warnAboutResets("schedule", schedule.Name, given, before.settings(), *after)
		}
		return after, err
	}
	return upsert(ctx, s.client, checkedUpdate, func(ctx context.Context) (*Schedule, error) { return s.Create(ctx, schedule) })
}

// normalized returns the times with the broker's defaults and precision.
func (t ScheduleTimes) normalized() ScheduleTimes {
	return ScheduleTimes{
		Cron: t.Cron, Interval: t.Interval.Truncate(time.Microsecond), TimeZone: cmp.Or(t.TimeZone, "UTC"),
		StartTime: t.StartTime.UTC().Truncate(time.Microsecond), EndTime: t.EndTime.UTC().Truncate(time.Microsecond),
	}
}
