package penstock_test

import (
	"context"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestEachFailedAttemptIsLoggedOnce(t *testing.T) {
	broker, book := penstocktest.Start(t), &logBook{}
	client, worker := broker.Client(), penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"q"}, Logger: book.logger()})
	var snoozed atomic.Bool
	penstock.Handle(worker, "t", func(ctx context.Context, task *penstock.Task, how string) ([]byte, error) {
		switch how {
		case "error":
			return nil, errDeclined
		case "retry after":
			return nil, penstock.RetryAfter(0, errDeclined)
		case "reject":
			return nil, penstock.Reject(errDeclined)
		case "panic":
			panic("broken")
		case "timeout":
			<-ctx.Done()
			return nil, ctx.Err()
		case "large result":
			return make([]byte, 1<<20+1), nil
		case "large follow-up":
			return nil, task.Enqueue("q", "t", make([]byte, 1<<20+1))
		}
		if !snoozed.Swap(true) {
			return nil, penstock.Snooze(0)
		}
		return nil, nil
	})
	broker.Work(worker)
	wanted := map[string]string{}
	for payload, want := range map[any]string{
		"error": "true.*declined.*\n.*attempt=2.*false.*declined", "retry after": "true.*declined.*\n.*false.*declined",
		"reject": "false.*declined", "panic": "true.*broken stack=.*\n.*false.*broken", "timeout": "true.*run timeout.*\n.*false.*run timeout",
		"large result": "false.*limits.result", "large follow-up": "false.*limits.payload", 7: "false.*the payload", "snooze": "",
	} {
		limit := time.Hour
		if payload == "timeout" {
			limit = time.Millisecond
		}
		id := must(client.Enqueue(t.Context(), "q", "t", payload, penstock.Retry(quickRetries), penstock.MaxAttempts(2), penstock.RunTimeout(limit)))(t)
		must(client.Wait(t.Context(), id))(t)
		if wanted[id] = ""; want != "" {
			wanted[id] = "task=" + id + " type=t attempt=1 queue=q retry=" + want + ".*\n"
		}
	}
	worker.Stop()
	for id, want := range wanted {
		got := strings.Join(regexp.MustCompile("task="+id+".*\n").FindAllString(book.text.String(), -1), "")
		if !regexp.MustCompile("^" + want + "$").MatchString(got) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
