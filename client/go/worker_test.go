package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

type none = penstock.None

func TestHandlersDecideWhatBecomesOfATask(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := newWorker(broker)
	var seen sync.Map
	penstock.Handle(worker, "x", func(_ context.Context, task *penstock.Task, how string) (none, error) {
		if _, again := seen.LoadOrStore(task.ID, true); again {
			return none{}, nil
		}
		switch how {
		case "panic":
			panic("oh no")
		case "goexit":
			runtime.Goexit()
		case "error":
			return none{}, fmt.Errorf("reading: %w", os.ErrNotExist)
		case "path":
			_, err := os.Open("/no/such/file")
			return none{}, err
		case "later":
			return none{}, fmt.Errorf("busy: %w", penstock.RetryAfter(time.Hour, errors.New("429")))
		case "snooze":
			return none{}, penstock.Snooze(time.Hour)
		}
		return none{}, nil
	})
	broker.Work(worker)
	for how, want := range map[string]string{
		"panic":  "failed panic: oh no",
		"goexit": "failed panic: the handler ended its goroutine without returning (runtime.Goexit)",
		"error":  "failed error: reading: file does not exist",
		"path":   "failed *fs.PathError: open /no/such/file: no such file or directory",
		"later":  "failed error: busy: 429",
		"snooze": "snoozed",
	} {
		id := must(client.Enqueue(t.Context(), "mail", "x", how))(t)
		var first *penstock.TaskInfo
		for first == nil || len(first.Attempts) == 0 || first.Attempts[0].Outcome == "" {
			first = must(client.Get(t.Context(), id))(t)
		}
		got := first.Attempts[0].Outcome
		if failure := first.Attempts[0].Error; failure != nil {
			got += " " + failure.String()
			if how == "panic" && !strings.Contains(failure.Detail, "worker_test.go") {
				t.Errorf("the panic has no stack: %s", failure.Detail)
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", how, got, want)
		}
		broker.Advance(time.Hour)
		if task := must(client.Wait(t.Context(), id))(t); task.State != penstock.Completed {
			t.Errorf("%s: the task is %s", how, task.State)
		}
	}
}

func TestTheContextSaysWhyItEnds(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: broker.Endpoint, Queues: []string{"mail"}, DrainGrace: time.Millisecond})
	causes := make(chan error)
	begun := make(chan struct{})
	penstock.Handle(worker, "x", func(ctx context.Context, task *penstock.Task, _ none) (none, error) {
		if penstock.TaskFrom(ctx) != task {
			t.Error("the context has no task")
		}
		begun <- struct{}{}
		<-ctx.Done()
		causes <- context.Cause(ctx)
		return none{}, ctx.Err()
	})
	if err := worker.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	id := must(client.Enqueue(t.Context(), "mail", "x", nil))(t)
	<-begun
	if waited, err := client.Cancel(t.Context(), id, ""); waited || err != nil {
		t.Errorf("cancel: %v, %v", waited, err)
	}
	if cause := <-causes; cause != penstock.ErrTaskCancelled {
		t.Errorf("cancelled: %v", cause)
	}
	if task := must(client.Wait(t.Context(), id))(t); task.State != penstock.Cancelled {
		t.Errorf("the task is %s", task.State)
	}
	id = must(client.Enqueue(t.Context(), "mail", "x", nil, penstock.RunTimeout(50*time.Millisecond), penstock.MaxAttempts(1)))(t)
	<-begun
	if cause := <-causes; cause != penstock.ErrRunTimeout {
		t.Errorf("too long: %v", cause)
	}
	if task := must(client.Wait(t.Context(), id))(t); task.State != penstock.Dead || task.LastError().Type != "timeout" {
		t.Errorf("the task is %s: %v", task.State, task.LastError())
	}
	id = must(client.Enqueue(t.Context(), "mail", "x", nil))(t)
	<-begun
	if err := client.Queues().DeleteWithTasks(t.Context(), "mail"); !errors.Is(err, penstock.ErrState) {
		t.Errorf("deleting a queue with a running task: %v", err)
	}
	_ = id
	go worker.Stop()
	if cause := <-causes; cause != penstock.ErrWorkerStops {
		t.Errorf("stopped: %v", cause)
	}
	if err := worker.Wait(); err != nil {
		t.Error(err)
	}
	if task := must(client.Get(t.Context(), id))(t); task.State != penstock.Available || task.Attempt != 0 {
		t.Errorf("the task of the stopped worker is %s after %d attempts", task.State, task.Attempt)
	}
}

func TestTheBrokerHearsAtOnceThatAHandlerBegins(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: broker.Endpoint, Queues: []string{"mail"}, Lease: 12 * time.Hour})
	end := make(chan struct{})
	penstock.Handle(worker, "x", func(context.Context, *penstock.Task, none) (none, error) {
		<-end
		return none{}, nil
	})
	broker.Work(worker)
	id := must(client.Enqueue(t.Context(), "mail", "x", nil))(t)
	for len(must(client.Get(t.Context(), id))(t).Attempts) == 0 { // otherwise it would be told with the next renewal, in 4 h
		time.Sleep(time.Millisecond)
	}
	close(end)
}

func TestATaskGoesOnFromItsCheckpoint(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := newWorker(broker)
	type place struct{ Page int }
	penstock.Handle(worker, "import", func(_ context.Context, task *penstock.Task, pages int) (string, error) {
		var at place
		found, err := task.LoadCheckpoint(&at)
		if err != nil {
			return "", err
		}
		if !found {
			task.Log("first\nlines")
			task.Logger().Info("imported", "pages", 2)
			if err := task.SaveCheckpoint(make([]byte, 1<<20)); !errors.Is(err, penstock.ErrInvalid) {
				t.Errorf("a large checkpoint: %v", err)
			}
			return "", errors.Join(task.SaveCheckpoint(place{2}), penstock.RetryAfter(0, errors.New("cut")))
		}
		return fmt.Sprintf("pages %d to %d", at.Page+1, pages), task.Enqueue("mail", "index", at, penstock.Delay(time.Hour))
	})
	broker.Work(worker)
	id := must(client.Enqueue(t.Context(), "mail", "import", 5))(t)
	if got := must(penstock.Result[string](t.Context(), client, id))(t); got != "pages 3 to 5" {
		t.Errorf("got %q", got)
	}
	log := must(client.Log(t.Context(), id, 0))(t)
	lines := ""
	for _, line := range log.Lines {
		lines += line.Text + "|"
	}
	if lines != "first|lines|level=INFO msg=imported pages=2|" {
		t.Errorf("the log is %q", lines)
	}
	var next []string
	for task, err := range client.Tasks(t.Context(), penstock.TaskFilter{Queue: "mail", States: []penstock.State{penstock.Scheduled}}) {
		if err != nil {
			t.Fatal(err)
		}
		next = append(next, task.Spec.Type)
	}
	if !slices.Equal(next, []string{"index"}) {
		t.Errorf("enqueued with the completion: %v", next)
	}
}

func TestMiddlewareWrapsAllHandlersAlsoThoseOfBatches(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := newWorker(broker)
	worker.Use(func(next penstock.Handler) penstock.Handler {
		return func(ctx context.Context, task *penstock.Task) (penstock.Payload, error) {
			if string(task.Payload.Bytes) == `"secret"` {
				return penstock.Payload{}, penstock.Reject(errors.New("not for us"))
			}
			result, err := next(ctx, task)
			return penstock.Payload{Bytes: append([]byte("outer "), result.Bytes...)}, err
		}
	}, func(next penstock.Handler) penstock.Handler {
		return func(ctx context.Context, task *penstock.Task) (penstock.Payload, error) {
			result, err := next(ctx, task)
			return penstock.Payload{Bytes: append([]byte("inner "), result.Bytes...)}, err
		}
	})
	penstock.HandleBatch(worker, "batch", func(_ context.Context, tasks []*penstock.BatchTask[string, int]) error {
		for _, task := range tasks {
			if task.Input == "bad" {
				task.Err = penstock.Reject(errors.New("bad"))
			}
			task.Result = len(tasks)
		}
		return nil
	}, penstock.BatchOptions{MaxSize: 4, MaxWait: 10 * time.Second})
	broker.Work(worker)
	tasks := []penstock.NewTask{}
	for _, payload := range []any{"a", "bad", "secret", "b"} {
		tasks = append(tasks, penstock.NewTask{Queue: "mail", Type: "batch", Payload: payload})
	}
	got := []string{}
	for _, task := range must(client.EnqueueMany(t.Context(), tasks))(t) {
		result, err := penstock.Result[[]byte](t.Context(), client, task.ID)
		if ended, ok := errors.AsType[*penstock.EndedError](err); ok {
			result = []byte(ended.Task.LastError().Message)
		}
		got = append(got, string(result))
	}
	if want := []string{"outer inner 3", "bad", "not for us", "outer inner 3"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAPanicInABatchFailsItAndNoOther(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := newWorker(broker)
	for name, end := range map[string]func(){"panic": func() { panic("oh no") }, "goexit": runtime.Goexit} {
		penstock.HandleBatch(worker, name, func(context.Context, []*penstock.BatchTask[none, none]) error { end(); return nil }, penstock.BatchOptions{MaxSize: 2})
	}
	penstock.Handle(worker, "echo", echo)
	broker.Work(worker)
	for _, name := range []string{"panic", "goexit"} {
		task := penstock.NewTask{Queue: "mail", Type: name, Options: []penstock.TaskOption{penstock.MaxAttempts(1)}}
		for _, task := range must(client.EnqueueMany(t.Context(), []penstock.NewTask{task, task}))(t) {
			if _, err := penstock.Result[none](t.Context(), client, task.ID); !errors.Is(err, penstock.ErrDead) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	id := must(client.Enqueue(t.Context(), "mail", "echo", nil))(t)
	must(penstock.Result[none](t.Context(), client, id))(t)
}

func TestAWorkerOutlivesARestartOfTheBroker(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := newWorker(broker)
	begun, goOn := make(chan struct{}), make(chan struct{})
	penstock.Handle(worker, "x", func(ctx context.Context, _ *penstock.Task, _ none) (string, error) {
		begun <- struct{}{}
		select {
		case <-goOn:
			return "done", nil
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
	})
	broker.Work(worker)
	id := must(client.Enqueue(t.Context(), "mail", "x", nil))(t)
	<-begun
	broker.Stop()
	close(goOn)
	broker.Restart()
	task := must(client.Wait(t.Context(), id))(t)
	if task.State != penstock.Completed || task.Attempt != 1 {
		t.Errorf("the task is %s after %d attempts", task.State, task.Attempt)
	}
}

func TestWhatIsWrongWithAWorkerIsSaidAtItsStart(t *testing.T) {
	broker := penstocktest.Start(t)
	handled := func(options penstock.WorkerOptions) *penstock.Worker {
		options.Endpoint = broker.Endpoint
		worker := penstock.NewWorker(options)
		penstock.Handle(worker, "x", echo)
		return worker
	}
	twice := handled(penstock.WorkerOptions{Queues: []string{"mail"}})
	penstock.Handle(twice, "x", echo)
	for text, worker := range map[string]*penstock.Worker{
		"at least one queue":  handled(penstock.WorkerOptions{}),
		"has no handler":      penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"mail"}}),
		"x has two handlers":  twice,
		`got "two words"`:     handled(penstock.WorkerOptions{Queues: []string{"two words"}}),
		"must be 1 to 10,000": handled(penstock.WorkerOptions{Queues: []string{"mail"}, Concurrency: -1}),
	} {
		if err := worker.Run(t.Context()); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: got %v", text, err)
		}
	}
	worker := handled(penstock.WorkerOptions{Queues: []string{"mail"}, Lease: time.Millisecond})
	if err := worker.Run(t.Context()); !errors.Is(err, penstock.ErrInvalid) || !strings.Contains(err.Error(), "lease") {
		t.Errorf("what the broker refuses: %v", err)
	}
}

func TestAWorkerThatHasStartedTakesNoMoreHandlers(t *testing.T) {
	worker := newWorker(penstocktest.Start(t))
	penstock.Handle(worker, "x", echo)
	if err := worker.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	defer worker.Stop()
	defer func() {
		if thrown := recover(); thrown != "penstock: Handle was called after the worker had started" {
			t.Errorf("got %v", thrown)
		}
	}()
	penstock.Handle(worker, "y", echo)
}

func TestAWorkerStopsWhileItConnects(t *testing.T) {
	broker := penstocktest.Start(t)
	broker.Stop()
	worker := newWorker(broker)
	penstock.Handle(worker, "x", echo)
	worker.Stop() // before its start: nothing to do
	if err := worker.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for range 2 {
		all.Go(worker.Stop)
	}
	all.Wait()
	if err := worker.Wait(); err != nil {
		t.Error(err)
	}
}

// TestSignals runs this test's program once more, as a worker that signals end.
func TestSignals(t *testing.T) {
	if endpoint := os.Getenv("PENSTOCK_TEST_WORKER"); endpoint != "" {
		runUntilSignals(endpoint)
	}
	broker := penstocktest.Start(t)
	client := broker.Client()
	for _, test := range []struct {
		signals int
		code    int
		state   penstock.State
	}{{1, 0, penstock.Completed}, {2, 1, penstock.Available}} {
		command := exec.Command(os.Args[0], "-test.run=^TestSignals$")
		command.Env = append(os.Environ(), "PENSTOCK_TEST_WORKER="+broker.Endpoint)
		command.Stderr = t.Output()
		if err := command.Start(); err != nil {
			t.Fatal(err)
		}
		id := must(client.Enqueue(t.Context(), "signals", "wait", test.signals, penstock.Unique("k")))(t)
		seen := 0
		for seen < test.signals {
			task := must(client.Get(t.Context(), id))(t)
			// The handler tells that it runs, and that the worker drains.
			if task.Progress != nil && int(task.Progress.Percent) > seen {
				seen++
				if err := command.Process.Signal(syscall.SIGTERM); err != nil {
					t.Fatal(err)
				}
			}
		}
		err := command.Wait()
		if code := command.ProcessState.ExitCode(); code != test.code {
			t.Errorf("%d signals: the exit code is %d: %v", test.signals, code, err)
		}
		if test.signals == 2 {
			continue
		}
		if task := must(client.Wait(t.Context(), id))(t); task.State != test.state {
			t.Errorf("%d signals: the task is %s", test.signals, task.State)
		}
	}
}

func runUntilSignals(endpoint string) {
	worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: endpoint, Queues: []string{"signals"}, DrainGrace: time.Minute})
	penstock.Handle(worker, "wait", func(_ context.Context, task *penstock.Task, signals int) (none, error) {
		task.Progress(1, "runs")
		for !worker.Draining() {
			time.Sleep(time.Millisecond)
		}
		if signals == 2 {
			task.Progress(2, "drains")
			select {}
		}
		return none{}, nil
	})
	if err := worker.Run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// A logBook keeps what a worker logs.
type logBook struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBook) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *logBook) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}

func TestAWorkerInTheBackgroundSaysThatItIsRefused(t *testing.T) {
	broker := penstocktest.Start(t)
	var book logBook
	worker := penstock.NewWorker(penstock.WorkerOptions{
		Endpoint: broker.Endpoint, Queues: []string{"mail"}, Lease: 1000 * time.Hour, Logger: slog.New(slog.NewTextHandler(&book, nil)),
	})
	penstock.Handle(worker, "echo", echo)
	if err := worker.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := worker.Wait(); err == nil || !book.has("rejected this worker") {
		t.Errorf("it ended with %v, and did not log that", err)
	}
}

func TestNothingFitsAny(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := newWorker(broker)
	penstock.Handle(worker, "x", func(_ context.Context, _ *penstock.Task, in any) (any, error) { return in, nil })
	broker.Work(worker)
	id := must(client.Enqueue(t.Context(), "mail", "x", nil))(t)
	if got := must(penstock.Result[any](t.Context(), client, id))(t); got != nil {
		t.Errorf("got %v", got)
	}
}
