package main

import (
	"context"
	"log/slog"
	"time"

	"penstock.internal/penstock"
)

type countArgs struct {
	EventID string `json:"event_id"`
}

type sweepArgs struct {
	After string `json:"after"`
}

const sweepPageSize = 500

var (
	retry      = penstock.Retry(penstock.RetryPolicy{MaxBackoff: time.Minute})
	countEvent = penstock.Define[countArgs, penstock.None]("usage", "usage.count", retry, penstock.RunTimeout(time.Minute))
	sweep      = penstock.Define[sweepArgs, penstock.None]("usage", "usage.sweep", retry, penstock.RunTimeout(time.Minute))
)

// countTask has a unique key, so that sweeps do not add to a backlog.
func countTask(eventID string) penstock.NewTask {
	return countEvent.With(countArgs{eventID}, penstock.Unique(eventID))
}

func newWorker(events store) *penstock.Worker {
	worker := penstock.NewWorker(penstock.WorkerOptions{Concurrency: 400})

	countEvent.HandleBatch(worker, func(ctx context.Context, tasks []*penstock.BatchTask[countArgs, penstock.None]) error {
		ids := make([]string, len(tasks))
		for i, task := range tasks {
			ids[i] = task.Input.EventID
		}
		return events.count(ctx, ids)
	}, penstock.BatchOptions{MaxSize: 100, MaxWait: 200 * time.Millisecond})

	// The events table is also the outbox: the sweep finds events that were committed but never enqueued.
	sweep.Handle(worker, func(ctx context.Context, task *penstock.Task, args sweepArgs) (penstock.None, error) {
		ids, err := events.uncounted(ctx, args.After, sweepPageSize)
		if err != nil || len(ids) == 0 {
			return penstock.None{}, err
		}
		slog.InfoContext(ctx, "enqueueing uncounted events", "count", len(ids))
		for _, id := range ids {
			if err := task.EnqueueTask(countTask(id)); err != nil {
				return penstock.None{}, err
			}
		}
		return penstock.None{}, task.EnqueueTask(sweep.With(sweepArgs{After: ids[len(ids)-1]}))
	})
	worker.Periodic(penstock.NewSchedule{
		Task: sweep.With(sweepArgs{}), Times: penstock.ScheduleTimes{Interval: 30 * time.Second}, Overlap: penstock.OverlapSkip,
	})
	return worker
}
