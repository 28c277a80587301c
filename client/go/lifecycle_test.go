package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func probes(worker *penstock.Worker) string {
	var codes []int
	for _, path := range []string{"/healthz", "/readyz"} {
		response := httptest.NewRecorder()
		worker.HealthHandler().ServeHTTP(response, httptest.NewRequest("GET", path, nil))
		codes = append(codes, response.Code)
	}
	return fmt.Sprint(codes)
}

func TestHealthFollowsTheConnectionAndStuckHandlers(t *testing.T) {
	t.Parallel()
	broker := penstocktest.Start(t)
	client := broker.Client()
	hang := penstock.Define[none, none]("mail", "hang", penstock.RunTimeout(time.Millisecond), penstock.MaxAttempts(1))
	worker := penstock.NewWorker(penstock.WorkerOptions{Concurrency: 1, DrainGrace: time.Hour})
	hang.Handle(worker, func(context.Context, *penstock.Task, none) (none, error) { return <-t.Context().Done(), nil })
	broker.Work(worker)
	eventually(func() bool { return probes(worker) == "[200 200]" })
	broker.Stop()
	eventually(func() bool { return probes(worker) == "[200 503]" })
	broker.Restart()
	must(hang.Enqueue(t.Context(), client, none{}))(t)
	eventually(func() bool { return worker.Health() == penstock.Health{Live: true, Connected: true, Stuck: 1} })
	must(hang.Enqueue(t.Context(), client, none{}))(t)
	if err := worker.Wait(); !errors.Is(err, penstock.ErrStuck) || probes(worker) != "[503 503]" {
		t.Errorf("got %v and %s", err, probes(worker))
	}
}

func TestHooksSeeEveryKindOfFailure(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	events := make(chan string, 100)
	var book logBook
	worker := penstock.NewWorker(penstock.WorkerOptions{Logger: slog.New(slog.NewTextHandler(&book, nil)), Hooks: penstock.Hooks{
		OnStart: func(context.Context) error { events <- "start"; return nil },
		OnStop:  func(context.Context) { events <- "stop" },
		OnFailed: func(_ context.Context, task *penstock.Task, err error) {
			events <- fmt.Sprintf("failed %d %.10v", task.Attempt, err)
			panic("broken hook")
		},
		OnDead: func(_ context.Context, task *penstock.Task, err error) {
			events <- fmt.Sprintf("dead %d %.10v", task.Attempt, err)
			if err := task.Enqueue("mail", "x", nil); !errors.Is(err, penstock.ErrState) {
				t.Errorf("a follow-up task of a dead task: %v", err)
			}
		},
	}})
	job := penstock.Define[string, []byte]("mail", "x", penstock.MaxAttempts(2))
	job.Handle(worker, func(ctx context.Context, _ *penstock.Task, how string) ([]byte, error) {
		switch how {
		case "retry":
			return nil, penstock.RetryAfter(0, errors.New("again"))
		case "large":
			return make([]byte, 2<<20), nil
		case "slow":
			<-ctx.Done()
		}
		return nil, ctx.Err()
	})
	broker.Work(worker)
	tasks := []penstock.NewTask{job.With("ok"), job.With("retry"), job.With("large"), job.With("slow", penstock.RunTimeout(time.Millisecond), penstock.MaxAttempts(1))}
	for _, task := range must(client.EnqueueMany(t.Context(), tasks))(t) {
		must(client.Wait(t.Context(), task.ID))(t)
	}
	worker.Stop()
	var got []string
	for len(events) > 0 {
		got = append(got, strings.TrimSpace(<-events))
	}
	slices.Sort(got[1 : len(got)-1])
	want := "start|dead 1 penstock:|dead 1 the result|dead 2 again|failed 1 again|failed 1 penstock:|failed 1 the result|failed 2 again|stop"
	if strings.Join(got, "|") != want || !book.has("broken hook") {
		t.Errorf("got %q", got)
	}
}

func TestAFailingStartHookFailsTheStart(t *testing.T) {
	cause := errors.New("no database")
	worker := penstock.NewWorker(penstock.WorkerOptions{
		Endpoint: penstocktest.Start(t).Endpoint, Hooks: penstock.Hooks{OnStart: func(context.Context) error { return cause }},
	})
	SendWelcome.Handle(worker, sendWelcome)
	if err := worker.Run(t.Context()); !errors.Is(err, cause) {
		t.Errorf("got %v", err)
	}
}

type masked string

func (masked) MarshalJSON() ([]byte, error) { return []byte(`"***"`), nil }

type color int

func (color) MarshalText() ([]byte, error) { return []byte("red"), nil }

func TestDefineRejectsMistakesAtOnce(t *testing.T) {
	for want, define := range map[string]func(){
		"queue":                        func() { penstock.Define[int, int]("two words", "x") },
		"priority":                     func() { penstock.Define[int, int]("q", "x", penstock.Priority(10)) },
		"masked has a marshal method":  func() { penstock.Define[struct{ Key *masked }, int]("q", "x") },
		"color has a marshal method":   func() { penstock.Define[map[color]int, int]("q", "x") },
		".Err: JSON cannot be decoded": func() { penstock.Define[[]struct{ Err error }, int]("q", "x") },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got %s, want %s", got, want)
				}
			}()
			define()
		}()
	}
}
