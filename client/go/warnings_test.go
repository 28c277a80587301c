package penstock_test

import (
	"context"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func (l *logBook) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// expectWarnings compares the codes of all warnings so far, separated by spaces.
func (l *logBook) expectWarnings(t *testing.T, want string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	var codes []string
	for _, match := range regexp.MustCompile(`\[warning (.*?)\]`).FindAllStringSubmatch(l.text.String(), -1) {
		codes = append(codes, match[1])
	}
	if got := strings.Join(codes, " "); got != want {
		t.Errorf("got the warnings %q, want %q:\n%s", got, want, l.text.String())
	}
}

func TestWarningsCanBeIgnored(t *testing.T) {
	t.Setenv("PENSTOCK_IGNORE_WARNINGS", "unknown-fields, native-timer:by-variable")
	penstock.IgnoreWarning("code-of-another-version")
	penstock.IgnoreWarning("native-timer", "by-call")
	for taskType, codes := range map[string]string{"warn": "native-timer", "by-variable": "", "by-call": ""} {
		book, queue := &logBook{}, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
		worker := penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"q"}, Logger: book.logger()})
		penstock.Handle(worker, taskType, func(ctx context.Context, _ *penstock.Task, _ none) (none, error) {
			ctx, cancel := context.WithTimeout(ctx, time.Hour)
			defer cancel()
			return penstock.WaitForSignal[none](ctx, "go")
		})
		queue.Work(worker)
		must(queue.Client().Enqueue(t.Context(), "q", taskType, nil))(t)
		book.expectWarnings(t, codes)
	}
}

func TestAShutdownWarnsIfItMayRepeatASingleAttemptStep(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		stepAttempts, taskAttempts int
		hangs                      bool
		codes                      string
	}{{1, 2, false, "interrupted-step"}, {1, 2, true, "interrupted-step"}, {0, 2, false, ""}, {1, 1, false, ""}} {
		broker, book, started := penstocktest.Start(t), &logBook{}, make(chan none)
		worker := penstock.NewWorker(penstock.WorkerOptions{Logger: book.logger(), DrainGrace: time.Millisecond})
		durableTask.Handle(worker, func(ctx context.Context, _ *penstock.Task, _ none) (any, error) {
			return penstock.Step(ctx, "charge", func(ctx context.Context) (none, error) {
				if close(started); test.hangs {
					ctx = t.Context()
				}
				return <-ctx.Done(), ctx.Err()
			}, penstock.RunOptions{MaxAttempts: test.stepAttempts})
		})
		broker.Work(worker)
		must(durableTask.Enqueue(t.Context(), broker.Client(), none{}, penstock.MaxAttempts(test.taskAttempts)))(t)
		<-started
		worker.Stop()
		book.expectWarnings(t, test.codes)
	}
}
