package penstock_test

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/apipb"
	"google.golang.org/protobuf/types/known/wrapperspb"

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

func TestPayloadsAreDecodedByContentTypeAndCheckedForUnknownFields(t *testing.T) {
	type input struct {
		Welcome
		Books   map[string][]*Book
		Extra   any
		Timeout time.Duration
	}
	t.Setenv("PENSTOCK_IGNORE_WARNINGS", "other, unknown-fields:by-variable")
	penstock.IgnoreWarning("code-of-another-version")
	penstock.IgnoreWarning("unknown-fields", "by-call")
	const json, text = "application/json", "text/plain; charset=utf-8"
	for _, test := range []struct{ taskType, contentType, payload, codes, want string }{
		{"warn", json, ` {"T\u006f": "\\\"}\\", "extra": [{"x": {}}, -1e3], "books": null, "timeout": 5000000000} `, "", `^completed.*\[\]$`},
		{"warn", json, `{"books":{"secret":[{"pages":1,"isbn":2},{"isbn":3}]},"amount":5}`, "unknown-fields", `^completed.*fields \["Books.isbn" "amount"\]`},
		{"warn", json, `{"timeout":30}`, "implausible-duration", "Timeout"},
		{"ignore", json, `{"amount":5}`, "", "^completed"},
		{"by-variable", json, `{"amount":5}`, "", "^completed"},
		{"by-call", json, `{"amount":5}`, "", "^completed"},
		{"reject", json, `{"amount":5}`, "", "^dead.*amount"},
		{"message", json, `{"name":"a","amount":5}`, "unknown-fields", "^completed.*amount"},
		{"message", json, "100000017", "", "^dead"},
		{"wrapper", "Application/JSON; charset=utf-8", "100000017", "", "^completed 100000017"},
		{"wrapper", "text/plain", "100000017", "", "^dead"},
		{"wrapper", "", "100000017", "", "^dead.*content type"},
		{"wrapper", "application/octet-stream", "100000017", "", "^dead"},
		{"wrapper", "", "\x08\x07\x10\x01", "", "^completed 7"},
		{"wrapper", json, "\x08\x07", "", "^completed 7"},
		{"wrapper", "text/plain", "\x08\x07", "", "^completed 7"},
		{"wrapper", json, "\x10\x07", "", "^dead"},
		{"wrapper", "application/msgpack", "\x08\x07", "", "^dead"},
		{"number", "application/grpc+proto", "81", "", "^dead"},
		{"string", text, "12", "", `^completed "12"`},
		{"string", text, "", "", `^completed ""`},
		{"string", text, "null", "", `^completed "null"`},
		{"string", text, `"q"`, "", `^completed "\\"q\\""`},
		{"string", text, `{"a`, "", `^completed "{\\"a"`},
		{"number", "application/cbor", "1", "", "^dead"},
		{"number", "application/x-protobuf", "81", "", "^dead"},
	} {
		book, queue := &logBook{}, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
		worker := penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"q"}, Logger: book.logger()})
		for name := range strings.FieldsSeq("warn by-variable by-call") {
			penstock.Handle(worker, name, identity[input])
		}
		penstock.Handle(worker, "ignore", identity[input], penstock.HandlerOptions{UnknownFields: penstock.IgnoreUnknownFields})
		penstock.HandleBatch(worker, "reject", func(context.Context, []*penstock.BatchTask[*input, none]) error { return nil }, penstock.BatchOptions{UnknownFields: penstock.RejectUnknownFields})
		penstock.Handle(worker, "message", identity[*apipb.Mixin])
		penstock.Handle(worker, "string", identity[string])
		penstock.Handle(worker, "number", identity[int])
		penstock.Handle(worker, "wrapper", func(_ context.Context, _ *penstock.Task, in *wrapperspb.Int64Value) (int64, error) {
			return in.Value, nil
		})
		queue.Work(worker)
		client, task := queue.Client(), penstock.NewTask{Queue: "q", Type: test.taskType, Payload: penstock.Payload{Bytes: []byte(test.payload), ContentType: test.contentType}}
		ended := must(client.Get(t.Context(), must(client.EnqueueMany(t.Context(), []penstock.NewTask{task, task}))(t)[0].ID))(t)
		got := fmt.Sprintf("%s %s %v %v", ended.State, ended.Result, ended.LastError(), must(client.Log(t.Context(), ended.ID, 0))(t).Lines)
		if !regexp.MustCompile("(?s)" + test.want).MatchString(got) {
			t.Errorf("%s %s: got %s", test.taskType, test.payload, got)
		}
		book.expectWarnings(t, test.codes)
	}
}

func TestAFixedCacheKeyCausesAWarningOnlyIfInputsShareIt(t *testing.T) {
	book, fixed := &logBook{}, penstock.Cache(penstock.CachePolicy{Key: "k", TTL: time.Hour})
	client := newSpoolClient(t, penstocktest.Start(t), penstock.ClientOptions{Logger: book.logger()})
	withInput := penstock.Define[string, int]("a", "a", fixed)
	must(penstock.Define[none, int]("b", "b", fixed).Enqueue(t.Context(), client, none{}))(t)
	must(withInput.Enqueue(t.Context(), client, "ann", penstock.CacheKey("ann")))(t)
	book.expectWarnings(t, "")
	must(withInput.Enqueue(t.Context(), client, "bob"))(t)
	book.expectWarnings(t, "fixed-cache-key")
}

func TestHeadersOfMiddlewareReachGraphStepsOrCauseAWarning(t *testing.T) {
	broker, book, ctx := penstocktest.Start(t), &logBook{}, t.Context()
	client := newSpoolClient(t, broker, penstock.ClientOptions{Logger: book.logger()})
	tenant := ""
	client.Use(func(next penstock.EnqueueFunc) penstock.EnqueueFunc {
		return func(ctx context.Context, tasks []penstock.NewTask) ([]penstock.Enqueued, error) {
			tasks[0].Options = append(tasks[0].Options, penstock.Header("tenant", tenant))
			return next(ctx, tasks)
		}
	})
	worker := penstock.NewWorker(penstock.WorkerOptions{Logger: book.logger()})
	Refund.Handle(worker, func(_ context.Context, task *penstock.Task, _ string) (string, error) {
		return task.Headers["tenant"] + task.Headers["own"], task.EnqueueTask(Pack.With(""))
	})
	broker.Work(worker)
	flow := &penstock.Workflow{Name: "graph"}
	flow.Add("refund", Refund.With(""), penstock.StepOptions{})
	graph := penstock.DefineWorkflow[none, string]("orders", flow)
	for _, tenant = range []string{"acme", "initech"} {
		if got := must(graph.Fetch(ctx, client, none{}, penstock.Header("own", "!")))(t).Value; got != tenant+"!" {
			t.Errorf("got %q, want %q", got, tenant+"!")
		}
	}
	must(client.Schedules().Upsert(ctx, penstock.NewSchedule{Name: "s", Task: Pack.With(""), Times: penstock.ScheduleTimes{Cron: "@yearly"}}))(t)
	book.expectWarnings(t, "skipped-middleware skipped-middleware")
}

func TestDroppedBaggageCausesAWarning(t *testing.T) {
	book, queue := &logBook{}, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
	runDurable(t, queue, penstock.NewWorker(penstock.WorkerOptions{Logger: book.logger()}), "completed 1", func(ctx context.Context) (any, error) {
		return 1, penstock.TaskFrom(ctx).EnqueueTask(Pack.With("", penstock.Delay(time.Hour), penstock.Header("h", strings.Repeat("x", 8190))))
	}, penstock.Header("baggage", "tenant=acme"))
	book.expectWarnings(t, "dropped-trace-header")
}

func TestAStuckHandlerCausesAWarningOnceItsTypeExceedsItsLimit(t *testing.T) {
	t.Parallel()
	broker, book, ctx := penstocktest.Start(t), &logBook{}, t.Context()
	client, job, started := broker.Client(), penstock.Define[none, none]("q", "t"), make(chan none, 3)
	worker := penstock.NewWorker(penstock.WorkerOptions{Logger: book.logger()})
	job.Handle(worker, func(context.Context, *penstock.Task, none) (none, error) {
		started <- none{}
		return <-ctx.Done(), nil
	}, penstock.HandlerOptions{MaxConcurrency: 2})
	broker.Work(worker)
	must(job.Enqueue(ctx, client, none{}, penstock.RunTimeout(time.Millisecond), penstock.MaxAttempts(1)))(t)
	<-started
	eventually(func() bool { return worker.Health().Stuck == 1 })
	for _, codes := range []string{"", "exceeded-concurrency"} {
		must(job.Enqueue(ctx, client, none{}))(t)
		<-started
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
