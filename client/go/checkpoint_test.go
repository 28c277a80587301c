package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestARetryKeepsTheFollowUpTasksBeforeItsCheckpoint(t *testing.T) {
	for _, emits := range []bool{false, true} {
		onBothBackends(t, func(t *testing.T, backend testBackend) {
			runDurable(t, backend, newOrderWorker(), "completed 4", func(ctx context.Context) (any, error) {
				task, page := penstock.TaskFrom(ctx), 0
				must(task.LoadCheckpoint(&page))(t)
				for first := page; page < 4; page++ {
					must(0, task.Enqueue("invoices", fmt.Sprint(page), nil, penstock.Delay(time.Hour)))(t)
					if page == first+2 {
						return nil, errDeclined
					}
					must(0, task.SaveCheckpoint(page+1))(t)
					if emits {
						must(0, task.Emit(ctx, page))(t)
					}
				}
				return page, nil
			}, penstock.Retry(quickRetries))
			var types []string
			for task, err := range backend.Client().Tasks(t.Context(), penstock.TaskFilter{Queue: "invoices"}) {
				types = append(types, must(task, err)(t).Spec.Type)
			}
			if slices.Sort(types); fmt.Sprint(types) != "[0 1 2 3]" {
				t.Errorf("got the follow-up tasks %v", types)
			}
		})
	}
}

func TestAFollowUpBeforeTheCheckpointIsLoadedIsNotRepeated(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		runDurable(t, backend, newOrderWorker(), "completed 1", func(ctx context.Context) (any, error) {
			task, page := penstock.TaskFrom(ctx), 0
			must(0, task.Enqueue("invoices", "start", nil, penstock.Delay(time.Hour)))(t)
			resumed := must(task.LoadCheckpoint(&page))(t)
			must(0, task.Enqueue("invoices", "page", nil, penstock.Delay(time.Hour)))(t)
			must(0, task.SaveCheckpoint(1))(t)
			if !resumed {
				return nil, errDeclined
			}
			return page, nil
		}, penstock.Retry(quickRetries))
		var types []string
		for task, err := range backend.Client().Tasks(t.Context(), penstock.TaskFilter{Queue: "invoices"}) {
			types = append(types, must(task, err)(t).Spec.Type)
		}
		if slices.Sort(types); fmt.Sprint(types) != "[page page start]" {
			t.Errorf("got the follow-up tasks %v", types)
		}
	})
}

func TestAResumedRunLosesNoFollowUpTaskThatResemblesAStoredOne(t *testing.T) {
	unique := func(key string) penstock.TaskOption { return penstock.Unique(key) }
	for name, option := range map[string]func(string) penstock.TaskOption{"key": penstock.Key, "group": penstock.Group, "unique key": unique} {
		t.Run(name, func(t *testing.T) {
			onBothBackends(t, func(t *testing.T, backend testBackend) {
				runDurable(t, backend, newOrderWorker(), "completed 2", func(ctx context.Context) (any, error) {
					task := penstock.TaskFrom(ctx)
					must(0, task.Enqueue("invoices", "same", nil, penstock.Delay(time.Hour), option("same")))(t)
					must(0, task.Enqueue("invoices", "other", nil, penstock.Delay(time.Hour), option(fmt.Sprint(task.Attempt))))(t)
					must(task.LoadCheckpoint(new(int)))(t)
					must(0, task.SaveCheckpoint(1))(t)
					if task.Attempt == 1 {
						return nil, errDeclined
					}
					return task.Attempt, nil
				}, penstock.Retry(quickRetries))
				var types []string
				for task, err := range backend.Client().Tasks(t.Context(), penstock.TaskFilter{Queue: "invoices"}) {
					types = append(types, must(task, err)(t).Spec.Type)
				}
				if slices.Sort(types); fmt.Sprint(types) != "[other other same]" {
					t.Errorf("got the follow-up tasks %v", types)
				}
			})
		})
	}
}

func TestARunThatReadsTheCheckpointFieldKeepsIdenticalFollowUpTasks(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		runDurable(t, backend, newOrderWorker(), "completed 2", func(ctx context.Context) (any, error) {
			task := penstock.TaskFrom(ctx)
			resumed := len(task.Checkpoint) > 0
			must(0, task.Enqueue("invoices", "page", nil, penstock.Delay(time.Hour)))(t)
			must(0, task.SaveCheckpoint(1))(t)
			if !resumed {
				return nil, errDeclined
			}
			return task.Attempt, nil
		}, penstock.Retry(quickRetries))
		count := 0
		for task, err := range backend.Client().Tasks(t.Context(), penstock.TaskFilter{Queue: "invoices"}) {
			must(task, err)(t)
			count++
		}
		if count != 2 {
			t.Errorf("got %d follow-up tasks for 2 pages", count)
		}
	})
}

func TestACheckpointFailsIfItCannotStoreItsFollowUpTasks(t *testing.T) {
	enqueue := func(ctx context.Context, bytes int) error {
		return penstock.TaskFrom(ctx).Enqueue("q", "t", make([]byte, bytes))
	}
	save := func(ctx context.Context) error { return penstock.TaskFrom(ctx).SaveCheckpoint(2) }
	step := func(ctx context.Context, body func(context.Context) error) error {
		_, err := penstock.Step(ctx, "a", func(ctx context.Context) (none, error) { return none{}, body(ctx) })
		return err
	}
	for want, handle := range map[string]func(context.Context) error{
		"<nil> 2":                  func(ctx context.Context) error { return step(ctx, save) },
		"1 MiB.* 1":                func(ctx context.Context) error { return errors.Join(enqueue(ctx, 1<<20), save(ctx)) },
		"after a durable step.* 1": func(ctx context.Context) error { return errors.Join(enqueue(ctx, 1), step(ctx, save)) },
		"instead of checkpoints.* 1": func(ctx context.Context) error {
			return step(ctx, func(ctx context.Context) error { return errors.Join(enqueue(ctx, 1), save(ctx)) })
		},
	} {
		attempt := penstocktest.NewAttempt(t, durableTask.With(none{}))
		must(0, errors.Join(enqueue(attempt.Context, 1), attempt.Task.SaveCheckpoint(1)))(t)
		err := handle(attempt.Context)
		if got := fmt.Sprintf("%v %s", err, attempt.Reported().Checkpoint); !regexp.MustCompile(want + "$").MatchString(got) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
