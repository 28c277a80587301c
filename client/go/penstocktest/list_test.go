package penstocktest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestQueueCancelsListsAndWatches(t *testing.T) {
	client, ctx := penstocktest.NewQueue(t, penstocktest.QueueOptions{}).Client(), t.Context()
	task := penstock.NewTask{Queue: "q", Type: "t", Options: []penstock.TaskOption{penstock.Delay(time.Hour)}}
	enqueued, err := client.EnqueueMany(ctx, slices.Repeat([]penstock.NewTask{task}, 1002))
	if err != nil {
		t.Fatal(err)
	}
	if cancelled, err := client.Cancel(ctx, enqueued[0].ID, ""); !cancelled {
		t.Fatal(err)
	}
	scheduled := 0
	for _, err := range client.Tasks(ctx, penstock.TaskFilter{Queue: "q", States: []penstock.State{penstock.Scheduled}}) {
		if scheduled++; err != nil {
			t.Fatal(err)
		}
	}
	var seen []any
	for _, one := range enqueued[:2] {
		for task, err := range client.Watch(ctx, one.ID) {
			if err != nil {
				seen = append(seen, errors.Is(err, penstock.ErrState))
			} else {
				seen = append(seen, task.State)
			}
		}
	}
	if got := fmt.Sprint(scheduled, seen); got != "1001 [cancelled scheduled true]" {
		t.Errorf("got %s", got)
	}
	task.Payload = make([]byte, 1<<20)
	if _, err := client.EnqueueMany(ctx, slices.Repeat([]penstock.NewTask{task}, 4)); !errors.Is(err, penstock.ErrInvalid) {
		t.Errorf("an oversized batch: got %v", err)
	}
}

func TestAWatchShowsTheLastProgress(t *testing.T) {
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
	render := penstock.Define[int, int]("q", "render")
	worker := penstock.NewWorker(penstock.WorkerOptions{})
	render.Handle(worker, func(_ context.Context, task *penstock.Task, _ int) (int, error) {
		task.Progress(90, "page 9")
		return 0, nil
	})
	queue.Work(worker)
	id, err := render.Enqueue(t.Context(), queue.Client(), 0)
	if err != nil {
		t.Fatal(err)
	}
	var seen string
	for task, err := range queue.Client().Watch(t.Context(), id) {
		if err != nil || task.Progress == nil {
			t.Fatal(task, err)
		}
		seen += fmt.Sprint(task.State, " ", task.Progress.Percent, " ", task.Progress.Text)
	}
	if seen != "completed 90 page 9" {
		t.Errorf("got %s", seen)
	}
}
