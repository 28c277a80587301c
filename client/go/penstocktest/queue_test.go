package penstocktest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

var (
	step  = penstock.Define[string, string]("q", "step", penstock.Retry(penstock.RetryPolicy{MaxAttempts: 3, InitialBackoff: time.Millisecond}))
	batch = penstock.Define[int, int]("q", "batch")
)

func newWorker() *penstock.Worker {
	worker := penstock.NewWorker(penstock.WorkerOptions{})
	step.Handle(worker, func(ctx context.Context, task *penstock.Task, how string) (string, error) {
		task.Log(how)
		first := len(task.Checkpoint) == 0
		must(0, task.SaveCheckpoint(1))
		switch {
		case how == "fail", how == "retry" && first:
			panic(how)
		case how == "release" && first:
			return "", penstock.Release()
		case how == "snooze" && first:
			return "", penstock.Snooze(time.Hour)
		case how == "slow":
			<-ctx.Done()
			return "", ctx.Err()
		case how == "parent":
			return how, task.EnqueueTask(step.With("child"))
		}
		return how, nil
	})
	batch.HandleBatch(worker, func(_ context.Context, tasks []*penstock.BatchTask[int, int]) error {
		for _, task := range tasks {
			task.Result = len(tasks)
		}
		return nil
	}, penstock.BatchOptions{MaxSize: 2})
	return worker
}

func TestAQueueAgreesWithARealBroker(t *testing.T) {
	history := func(client *penstock.Client, run func()) (text string) {
		all := must(client.EnqueueMany(t.Context(), []penstock.NewTask{
			step.With("ok", penstock.Unique("u")), step.With("duplicate", penstock.Unique("u")), step.With("retry"), step.With("fail"),
			step.With("release"), step.With("parent"), {Queue: "q", Type: "step", Payload: 1}, batch.With(1), batch.With(2),
		}))
		run()
		for _, one := range all {
			task := must(client.Wait(t.Context(), one.ID))
			text += fmt.Sprintln(one.Duplicate, task.State, task.DeadReason, task.Attempt, task.LastError(), string(task.Result), len(must(client.Log(t.Context(), one.ID, 0)).Lines))
		}
		return text
	}
	broker, queue := penstocktest.Start(t), penstocktest.NewQueue(t, penstocktest.QueueOptions{})
	queue.Work(newWorker())
	if got, want := history(queue.Client(), queue.RunUntilIdle), history(broker.Client(), func() { broker.Work(newWorker()) }); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	queue.AssertEnqueued(step.With("child"))
}

func TestInlineTasksRespectDelaysKeysAndTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
		queue.Work(newWorker())
		all := must(queue.Client().EnqueueMany(t.Context(), []penstock.NewTask{
			step.With("ok"), step.With("slow", penstock.RunTimeout(time.Minute)), step.With("ok", penstock.Delay(time.Hour)),
			step.With("snooze", penstock.Key("k")), step.With("ok", penstock.Key("k")),
		}))
		for _, want := range []string{"[completed dead scheduled scheduled available]", "[completed dead completed completed completed]"} {
			var states []penstock.State
			for _, one := range all {
				states = append(states, must(queue.Client().Get(t.Context(), one.ID)).State)
			}
			if fmt.Sprint(states) != want {
				t.Errorf("got %v, want %s", states, want)
			}
			queue.Advance(time.Hour)
			queue.RunUntilIdle()
		}
	})
}

// failures records what would fail a test.
type failures struct {
	testing.TB
	text string
}

func (f *failures) Errorf(format string, args ...any) { f.text = fmt.Sprintf(format, args...) }
func (f *failures) Fatal(args ...any)                 { f.text = fmt.Sprint(args...) }

func TestAQueueReportsMistakesAndUnmodeledFeatures(t *testing.T) {
	failed := &failures{TB: t}
	queue := penstocktest.NewQueue(failed, penstocktest.QueueOptions{})
	client, ctx := queue.Client(), t.Context()
	expect := func(got any, want string) {
		t.Helper()
		if failed.text = ""; !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
	id := must(step.Enqueue(ctx, client, "a", penstock.Delay(time.Hour), penstock.StartWithin(time.Second)))
	for _, other := range []penstock.NewTask{step.With("b"), step.With("a", penstock.Delay(0)), step.With("a", penstock.Priority(0)), step.OnQueue("other").With("a")} {
		queue.AssertEnqueued(other)
		expect(failed.text, "was not enqueued")
	}
	_, err := step.Result(ctx, client, id)
	expect(err, "RunUntilIdle")
	_, err = step.Enqueue(ctx, client, "a", penstock.Priority(10))
	expect(err, "priority")
	expect(client.Delete(ctx, id), "does not model")
	_, err = client.Call(ctx, "TaskService.GetTask", nil)
	expect(err, "does not model")
	for _, err := range client.Subscribe(ctx, "q", penstock.SubscribeOptions{}) {
		expect(err, "does not model")
	}
	queue.Advance(2 * time.Hour)
	queue.RunUntilIdle()
	expect(failed.text, "no worker takes")
	queue.Work(newWorker())
	queue.RunUntilIdle()
	expect(failed.text, "does not model")
}

func TestAnAttemptRecordsReportsAndCanBeCancelled(t *testing.T) {
	attempt := penstocktest.NewAttempt(t, step.With("a"))
	attempt.Task.Log("line")
	must(0, errors.Join(attempt.Task.SaveCheckpoint(7), attempt.Task.EnqueueTask(batch.With(1))))
	attempt.AssertEnqueued(batch.With(1))
	if got := attempt.Reported(); string(got.Checkpoint) != "7" || fmt.Sprint(got.Log) != "[line]" {
		t.Errorf("got %+v", got)
	}
	attempt.Cancel(penstock.ErrLeaseLost)
	if cause := context.Cause(attempt.Context); cause != penstock.ErrLeaseLost {
		t.Errorf("got %v", cause)
	}
}
