package penstock_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func periodicWorker(options penstock.WorkerOptions, times ...penstock.ScheduleTimes) *penstock.Worker {
	worker := penstock.NewWorker(options)
	SendWelcome.Handle(worker, sendWelcome)
	for _, one := range times {
		worker.Periodic(penstock.NewSchedule{Task: SendWelcome.With(Welcome{"ada"}, penstock.StartWithin(24*time.Hour)), Times: one})
	}
	return worker
}

func awaitSchedule(t *testing.T, client *penstock.Client, condition func(*penstock.Schedule) bool) (schedule *penstock.Schedule) {
	eventually(func() bool {
		found, err := client.Schedules().Get(t.Context(), "mail/mail.welcome")
		schedule = found
		return !errors.Is(err, penstock.ErrNotFound) && condition(must(found, err)(t))
	})
	return schedule
}

func anySchedule(*penstock.Schedule) bool { return true }

func TestAPeriodicTaskRunsOncePerTickAcrossWorkersAndDeploys(t *testing.T) {
	broker := penstocktest.Start(t)
	client, times := broker.Client(), penstock.ScheduleTimes{Interval: 2 * time.Hour}
	broker.Stop()
	for range 3 {
		broker.Work(periodicWorker(penstock.WorkerOptions{}, times))
	}
	broker.Restart()
	first := awaitSchedule(t, client, anySchedule)
	tagged := SendWelcome.With(Welcome{"ada"}, penstock.Tags("tuned"))
	// While a worker is connected, only a complete declaration can change the schedule.
	must(client.Schedules().Upsert(t.Context(), penstock.NewSchedule{
		Name: first.Name, Times: times, Task: tagged, Overlap: penstock.OverlapSkip, Reset: []string{"times", "task", "start_within", "catch_up"},
	}))(t)
	deployed := broker.Advance(time.Hour)
	broker.Work(periodicWorker(penstock.WorkerOptions{}, times))
	second := awaitSchedule(t, client, func(s *penstock.Schedule) bool { return !s.UpdateTime.Before(deployed) })
	if !second.NextTimes[0].Equal(first.NextTimes[0]) || second.StartWithin != 24*time.Hour || second.Overlap != penstock.OverlapAllow ||
		len(second.Task.Tags) != 0 {
		t.Fatalf("the deploy changed %+v to %+v", first, second)
	}
	broker.Advance(time.Hour)
	fired := awaitSchedule(t, client, func(s *penstock.Schedule) bool { return s.FiredTotal > 0 })
	if got := must(SendWelcome.Result(t.Context(), client, fired.LastTaskID))(t); got != "sent to ada" || fired.FiredTotal != 1 {
		t.Errorf("got %q from %d tasks", got, fired.FiredTotal)
	}
}

func TestAnInvalidPeriodicTaskEndsTheWorker(t *testing.T) {
	options := penstock.WorkerOptions{Endpoint: penstocktest.Start(t).Endpoint}
	for want, times := range map[string][]penstock.ScheduleTimes{
		"set Cron":       {{}},
		"5 or 6 fields":  {{Cron: "daily"}},
		"declared twice": {{Cron: "@daily"}, {Cron: "@hourly"}},
		"times.cron":     {{Cron: "61 * * * *"}},
		"time_zone":      {{Cron: "@daily", TimeZone: "Mars/Olympus"}},
	} {
		if err := periodicWorker(options, times...).Run(t.Context()); !errors.Is(err, penstock.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAPeriodicTaskNeedsThePermissionsThatTheLogNames(t *testing.T) {
	access := fmt.Sprintf(`
rules:
  - {who: [ann], queues: [mail], rights: [work, administer, read-payloads]}
  - {who: [rita], queues: [mail], rights: [work]}
tokens:
  - {who: ann, sha256: %x, ends: 2099-01-01T00:00:00Z}
  - {who: rita, sha256: %x, ends: 2099-01-01T00:00:00Z}
`, sha256.Sum256([]byte(annsToken)), sha256.Sum256([]byte(ritasToken)))
	broker := penstocktest.Start(t, penstocktest.Options{Arguments: []string{"--access.file", fileWith(t, access)}})
	var book logBook
	daily := penstock.ScheduleTimes{Cron: "@daily"}
	denied := periodicWorker(penstock.WorkerOptions{Token: penstock.Token(ritasToken), Logger: slog.New(slog.NewTextHandler(&book, nil))}, daily)
	broker.Work(denied)
	eventually(func() bool { return book.has("administer and read-payloads") })
	broker.Work(periodicWorker(penstock.WorkerOptions{Token: penstock.Token(annsToken)}, daily))
	awaitSchedule(t, clientWith(t, broker, annsToken), anySchedule)
	if !denied.Health().Live {
		t.Error("the missing permission ended the worker")
	}
}

func TestARenamedDeclarationSuspendsTheOldSchedule(t *testing.T) {
	broker := penstocktest.Start(t)
	schedules := broker.Client().Schedules()
	deploy := func(name string) *penstock.Worker {
		worker := penstock.NewWorker(penstock.WorkerOptions{})
		SendWelcome.Handle(worker, sendWelcome)
		worker.Periodic(penstock.NewSchedule{Name: name, Task: SendWelcome.With(Welcome{}), Times: penstock.ScheduleTimes{Cron: "@yearly"}})
		broker.Work(worker)
		eventually(func() bool {
			_, err := schedules.Get(t.Context(), name)
			return err == nil && worker.Health().Connected
		})
		return worker
	}
	deploy("old").Stop()
	deploy("new")
	eventually(func() bool { return must(schedules.Get(t.Context(), "old"))(t).Suspended })
}
