package penstock_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

// Examples of the pages in docs; readme_test.go has the others and compares the text.

var SendWelcome = penstock.Define[Welcome, string]("mail", "mail.welcome", penstock.MaxAttempts(5))

func sendWelcome(ctx context.Context, task *penstock.Task, in Welcome) (string, error) {
	task.Progress(50, "sending")
	return "sent to " + in.To, nil
}

func TestSignUp(t *testing.T) {
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{})
	id, err := SendWelcome.Enqueue(t.Context(), queue.Client(), Welcome{To: "ada"})
	if err != nil {
		t.Fatal(err)
	}
	queue.AssertEnqueued(SendWelcome.With(Welcome{To: "ada"}))

	worker := penstock.NewWorker(penstock.WorkerOptions{})
	SendWelcome.Handle(worker, sendWelcome)
	queue.Work(worker)
	queue.RunUntilIdle()
	if got, err := SendWelcome.Result(t.Context(), queue.Client(), id); got != "sent to ada" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestSendWelcome(t *testing.T) {
	in := Welcome{To: "ada"}
	attempt := penstocktest.NewAttempt(t, SendWelcome.With(in))
	_, err := sendWelcome(attempt.Context, attempt.Task, in)
	if err != nil || attempt.Reported().Progress.Text != "sending" {
		t.Errorf("got %+v, %v", attempt.Reported(), err)
	}
}

type tenantKey struct{}

func addTenant(next penstock.EnqueueFunc) penstock.EnqueueFunc {
	return func(ctx context.Context, tasks []penstock.NewTask) ([]penstock.Enqueued, error) {
		tenant, ok := ctx.Value(tenantKey{}).(string)
		if !ok {
			return nil, errors.New("the context has no tenant")
		}
		for i := range tasks {
			tasks[i].Options = append(tasks[i].Options, penstock.Group(tenant))
		}
		return next(ctx, tasks)
	}
}

func restoreTenant(next penstock.Handler) penstock.Handler {
	return func(ctx context.Context, task *penstock.Task) (penstock.Payload, error) {
		return next(context.WithValue(ctx, tenantKey{}, task.Group), task)
	}
}

func TestDocsEnqueueMiddlewareAlsoWrapsFollowUpTasks(t *testing.T) {
	broker, middleware := penstocktest.Start(t), []penstock.EnqueueMiddleware{addTenant}
	client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: broker.Endpoint}))(t)
	client.Use(middleware...)
	defer func() { must(0, client.Close())(t) }()
	worker := penstock.NewWorker(penstock.WorkerOptions{EnqueueMiddleware: middleware})
	worker.Use(restoreTenant)
	SendWelcome.Handle(worker, func(_ context.Context, task *penstock.Task, in Welcome) (string, error) {
		return "", task.EnqueueTask(SendWelcome.OnQueue("next").With(in))
	})
	broker.Work(worker)
	tasks := []penstock.NewTask{SendWelcome.With(Welcome{})}
	if _, err := client.EnqueueMany(t.Context(), tasks); err == nil {
		t.Error("the middleware's error was ignored")
	}
	ctx := context.WithValue(t.Context(), tenantKey{}, "a")
	must(client.Wait(ctx, must(client.EnqueueMany(ctx, tasks))(t)[0].ID))(t)
	if page := must(client.TaskPage(ctx, penstock.TaskFilter{Queue: "next", Group: "a"}, 10, ""))(t); len(page.Tasks) != 1 || len(tasks[0].Options) != 1 {
		t.Errorf("%d follow-up tasks; the caller's task has %d options", len(page.Tasks), len(tasks[0].Options))
	}
}

func TestDocsSchedulesAndProbes(t *testing.T) {
	broker := penstocktest.Start(t)
	client, ctx, worker, mux := broker.Client(), t.Context(), newWorker(broker), http.NewServeMux()
	SendWelcome.Handle(worker, sendWelcome)
	worker.Periodic(penstock.NewSchedule{
		Task:  SendWelcome.With(Welcome{To: "probe@example.org"}),
		Times: penstock.ScheduleTimes{Cron: "0 7 * * *", TimeZone: "Europe/Berlin"},
	})
	broker.Work(worker)
	awaitSchedule(t, client, anySchedule)
	for range 2 {
		_, err := client.Throttles().Upsert(ctx, penstock.Throttle{
			Name: "smtp", Queues: []string{"mail"}, Rate: &penstock.ThrottleRate{Tasks: 10, Period: time.Second},
		})
		must(0, err)(t)
	}
	mux.Handle("/healthz", worker.HealthHandler())
	mux.Handle("/readyz", worker.HealthHandler())
	mux.Handle("/metrics", worker.HealthHandler())
	response := httptest.NewRecorder()
	if mux.ServeHTTP(response, httptest.NewRequest("GET", "/healthz", nil)); response.Code != http.StatusOK {
		t.Errorf("got %d", response.Code)
	}
}

func TestDocsLogRecordsHaveTheTaskID(t *testing.T) {
	attempt := penstocktest.NewAttempt(t, SendWelcome.With(Welcome{}))
	output, ctx := &logBook{}, attempt.Context
	logger := slog.New(penstock.LogHandler(slog.NewJSONHandler(output, nil)))
	logger.InfoContext(ctx, "sending") // adds task_id, task_type, task_queue and task_attempt
	logger.Info("outside")
	logger.With("a", 1).InfoContext(ctx, "derived")
	if !output.has(`"task_id":"`+attempt.Task.ID) || !output.has(`"outside"}`) || !output.has(`"a":1,"task_queue"`) {
		t.Errorf("got %s", output.text.String())
	}
}
