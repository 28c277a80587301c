package penstock

import (
	"cmp"
	"context"
	"errors"
	"strings"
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
			c.NoCircuitBreaker, c.Reset = t.CircuitBreaker == nil, append(c.Reset, setting)
		case "unit":
			c.Unit = &t.Unit
		default:
			if !strings.HasPrefix(setting, "circuit_breaker.") {
				return c, invalid("reset", "%q is not a setting of a throttle", setting)
			}
			c.Reset = append(c.Reset, setting)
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
			if root, _, _ := strings.Cut(setting, "."); root != "times" && root != "task" {
				return c, invalid("reset", "cannot reset %q; use start_within, catch_up, overlap, note, or a part of times or task", setting)
			}
			c.Reset = append(c.Reset, setting)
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
	return upsert(ctx, s.client,
		func(ctx context.Context) (*Schedule, error) { return s.Update(ctx, schedule.Name, change) },
		func(ctx context.Context) (*Schedule, error) { return s.Create(ctx, schedule) })
}
