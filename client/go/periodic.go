package penstock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"penstock.internal/penstock/internal/session"
)

// Periodic declares a schedule that the worker upserts once after it starts. The default name is QUEUE/TYPE. However many
// workers declare a schedule, each tick creates one task. Workers never delete schedules.
//
// Start rejects a malformed declaration. If only the broker can detect the mistake, such as an unknown time zone, the
// worker stops, and Run and Wait return the error. Periodic panics once the worker has started.
func (w *Worker) Periodic(schedule NewSchedule) {
	w.mustNotHaveStarted("Periodic")
	schedule.Name = cmp.Or(schedule.Name, schedule.Task.Queue+"/"+schedule.Task.Type)
	w.periodic = append(w.periodic, schedule)
}

func (w *Worker) checkPeriodic() error {
	names := map[string]bool{}
	for _, schedule := range w.periodic {
		err := checkSchedule(schedule)
		if names[schedule.Name] {
			err = invalid("name", "is declared twice; give each schedule its own Name")
		}
		if err != nil {
			return fmt.Errorf("periodic task %s: %w", schedule.Name, err)
		}
		names[schedule.Name] = true
	}
	return nil
}

func checkSchedule(schedule NewSchedule) error {
	message, err := schedule.write()
	if err != nil {
		return err
	}
	times := schedule.Times
	switch fields := len(strings.Fields(times.Cron)); {
	case times.Cron == "" && times.Interval < time.Second:
		return invalid("times", "set Cron, or an Interval of at least 1 s")
	case times.Cron == "" && times.TimeZone != "":
		return invalid("times.time_zone", "applies only to Cron")
	case times.Cron != "" && !strings.Contains(times.Cron, "@") && fields != 5 && fields != 6:
		return invalid("times.cron", "must have 5 or 6 fields, got %q", times.Cron)
	case message.Task.Start != nil || message.Task.ExpireTime != nil:
		return invalid("task", "remove Delay, RunAt and ExpireAt; the schedule decides when the task runs")
	}
	return cmp.Or(checkIndirectSpec(message.Task), checkName("name", schedule.Name, 256))
}

// declarePeriodic starts the upserts, and briefly waits for them. The broker then knows the declared schedules at the hello.
func (w *Worker) declarePeriodic(ctx context.Context, settings ClientOptions, getenv environment) {
	if len(w.periodic) == 0 {
		return
	}
	pending, done := context.WithCancel(ctx)
	w.parts.Go(func() {
		defer done()
		if err := w.upsertPeriodic(ctx, settings, getenv); err != nil {
			w.tell(func(*session.Core) { w.fail(err) })
		}
	})
	pause(pending, time.Second)
}

// upsertPeriodic retries until every schedule is stored or denied, one is invalid, or the context ends.
func (w *Worker) upsertPeriodic(ctx context.Context, settings ClientOptions, getenv environment) (err error) {
	client, err := newClient(settings, getenv)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	for pending, round := w.periodic, 1; len(pending) > 0; round++ {
		var failed []NewSchedule
		for _, schedule := range pending {
			schedule.Reset = []string{"times", "task", "start_within", "catch_up", "overlap", "note"} // a declaration is complete
			switch _, err := client.Schedules().Upsert(ctx, schedule); {
			case ctx.Err() != nil:
				return nil
			case errors.Is(err, ErrInvalid):
				return fmt.Errorf("periodic task %s: %w", schedule.Name, err)
			case errors.Is(err, ErrDenied):
				w.options.Logger.Error("penstock: cannot store a periodic task; grant this worker the permissions administer and read-payloads for its queue, or upsert the schedule in a deploy step",
					"schedule", schedule.Name, "error", err)
			case err != nil:
				w.options.Logger.Warn("penstock: cannot store a periodic task; retrying", "schedule", schedule.Name, "error", err)
				failed = append(failed, schedule)
			}
		}
		if pending = failed; len(pending) > 0 {
			pause(ctx, w.connection.Pause(round))
		}
	}
	return nil
}
