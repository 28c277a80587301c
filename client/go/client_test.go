package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

type welcome struct {
	To string `json:"to"`
}

// echo answers with the payload as it came.
func echo(_ context.Context, task *penstock.Task, in penstock.Payload) (penstock.Payload, error) {
	return in, nil
}

func newWorker(broker *penstocktest.Broker) *penstock.Worker {
	return penstock.NewWorker(penstock.WorkerOptions{Endpoint: broker.Endpoint, Queues: []string{"mail"}, Concurrency: 4})
}

func must[T any](value T, err error) func(t *testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func TestPayloadsTravelAsWhatTheyAre(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := newWorker(broker)
	penstock.Handle(worker, "echo", echo)
	broker.Work(worker)
	for _, test := range []struct {
		payload           any
		bytes, definition string
	}{
		{welcome{"ada"}, `{"to":"ada"}`, "application/json"},
		{map[string]any{"größer": 1.5}, `{"größer":1.5}`, "application/json"},
		{"text", `"text"`, "application/json"},
		{[]byte("\x00\xff"), "\x00\xff", "application/octet-stream"},
		{wrapperspb.String("x"), "\n\x01x", "application/x-protobuf"},
		{penstock.Payload{Bytes: []byte("a,b"), ContentType: "text/csv"}, "a,b", "text/csv"},
		{nil, "", ""},
	} {
		id := must(client.Enqueue(t.Context(), "mail", "echo", test.payload))(t)
		got := must(penstock.Result[penstock.Payload](t.Context(), client, id))(t)
		if string(got.Bytes) != test.bytes || got.ContentType != test.definition {
			t.Errorf("%#v: got %q, %s", test.payload, got.Bytes, got.ContentType)
		}
	}
	id := must(client.Enqueue(t.Context(), "mail", "echo", wrapperspb.String("x")))(t)
	if got := must(penstock.Result[*wrapperspb.StringValue](t.Context(), client, id))(t); got.Value != "x" {
		t.Errorf("got %v", got)
	}
	if _, err := penstock.Result[welcome](t.Context(), client, id); err == nil || !strings.Contains(err.Error(), "content type application/x-protobuf") {
		t.Errorf("Protobuf read as JSON: %v", err)
	}
}

func TestErrorsNameWhatIsWrong(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	enqueue := func(queue string, payload any, options ...penstock.TaskOption) error {
		_, err := client.Enqueue(t.Context(), queue, "x", payload, options...)
		return err
	}
	for _, test := range []struct {
		err         error
		kind        error
		field, text string
	}{
		{enqueue("two words", nil), penstock.ErrInvalid, "queue", "two words"},
		{enqueue("mail", nil, penstock.Priority(77)), penstock.ErrInvalid, "priority", "got 77"},
		{enqueue("mail", nil, penstock.Tags("\xff")), penstock.ErrInvalid, "tags", "UTF-8"},
		{enqueue("mail", math.NaN()), penstock.ErrInvalid, "payload", "NaN"},
		{enqueue("mail", make([]byte, 1<<20+1)), penstock.ErrInvalid, "payload", "limits.payload"},
		{enqueue("mail", make([]byte, 5<<20)), penstock.ErrInvalid, "payload", "limits.message"},
		{enqueue("mail", nil, penstock.Retry(penstock.RetryPolicy{Backoff: "often"})), penstock.ErrInvalid, "retry_policy", "often"},
		{enqueue("mail", nil, penstock.ToQueue("other")), penstock.ErrInvalid, "queue", "Update"},
	} {
		var err *penstock.Error
		if !errors.Is(test.err, test.kind) || !errors.As(test.err, &err) || err.Field != test.field || !strings.Contains(err.Message, test.text) {
			t.Errorf("%s: got field %q: %v", test.field, err.Field, test.err)
		}
	}
	if status.Code(enqueue("two words", nil)) != codes.InvalidArgument {
		t.Error("gRPC's status package does not know the error")
	}
	tasks := []penstock.NewTask{{Queue: "mail", Type: "x"}, {Queue: "mail", Type: "x", Payload: math.Inf(1)}}
	var err *penstock.Error
	if _, got := client.EnqueueMany(t.Context(), tasks); !errors.As(got, &err) || err.Field != "tasks[1].payload" {
		t.Errorf("many: %v", got)
	}
	if _, err := client.Get(t.Context(), "0000000000001"); !errors.Is(err, penstock.ErrNotFound) {
		t.Errorf("no such task: %v", err)
	}
}

func TestAThousandGoroutinesEnqueueAndWait(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := newWorker(broker)
	penstock.Handle(worker, "double", func(_ context.Context, _ *penstock.Task, in int) (int, error) { return 2 * in, nil })
	broker.Work(worker)
	var all sync.WaitGroup
	for i := range 1000 {
		all.Go(func() {
			id, err := client.Enqueue(t.Context(), "mail", "double", i)
			if err != nil {
				t.Error(err)
				return
			}
			if got, err := penstock.Result[int](t.Context(), client, id); got != 2*i || err != nil {
				t.Errorf("%d: got %d, %v", i, got, err)
			}
		})
	}
	all.Wait()
}

// expectLate wants a call to run out of time, and to say why. A busy machine may not have learnt the reason by then, so
// the call is made again with more time.
func expectLate(t *testing.T, why string, call func(context.Context) error) {
	t.Helper()
	for limit := 50 * time.Millisecond; ; limit *= 2 {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		err := call(ctx)
		cancel()
		late := errors.Is(err, context.DeadlineExceeded)
		if late && strings.Contains(err.Error(), why) {
			return
		}
		if !late || limit > 20*time.Second {
			t.Fatalf("want %q, got %v", why, err)
		}
	}
}

func TestCallsWaitForABrokerThatIsAway(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	broker.Stop()
	expectLate(t, "connection refused; nothing was enqueued", func(ctx context.Context) error {
		_, err := client.Enqueue(ctx, "mail", "x", nil)
		return err
	})
	expectLate(t, broker.Endpoint, func(ctx context.Context) error { _, err := client.Get(ctx, "0000000000001"); return err })
	ids := make(chan string)
	go func() {
		id, err := client.Enqueue(t.Context(), "mail", "x", nil)
		if err != nil {
			t.Error(err)
		}
		ids <- id
	}()
	broker.Restart()
	if task := must(client.Get(t.Context(), <-ids))(t); task.State != penstock.Available {
		t.Errorf("the task is %s", task.State)
	}
}

func TestAClosedClientFailsCalls(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	id := must(client.Enqueue(t.Context(), "mail", "x", nil))(t)
	failed := make(chan error)
	go func() {
		_, err := client.Wait(t.Context(), id)
		failed <- err
	}()
	if err := client.Close(); err != nil {
		t.Error(err)
	}
	if err := <-failed; !errors.Is(err, penstock.ErrClosed) {
		t.Errorf("wait: %v", err)
	}
	if _, err := client.Enqueue(t.Context(), "mail", "x", nil); !errors.Is(err, penstock.ErrClosed) {
		t.Errorf("enqueue: %v", err)
	}
	if _, err := client.Get(t.Context(), id); !errors.Is(err, penstock.ErrClosed) {
		t.Errorf("get: %v", err)
	}
}

func TestADeadTaskIsAnErrorWithItsStory(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := newWorker(broker)
	penstock.Handle(worker, "x", func(_ context.Context, _ *penstock.Task, _ welcome) (penstock.None, error) {
		return penstock.None{}, penstock.Reject(fmt.Errorf("no such address: %w", context.Canceled))
	})
	broker.Work(worker)
	id := must(client.Enqueue(t.Context(), "mail", "x", welcome{}))(t)
	_, err := penstock.Result[penstock.None](t.Context(), client, id)
	var ended *penstock.EndedError
	if !errors.Is(err, penstock.ErrDead) || !errors.As(err, &ended) || ended.Task.DeadReason != "rejected" || !strings.Contains(err.Error(), "no such address") {
		t.Errorf("got %v", err)
	}
	id = must(client.Enqueue(t.Context(), "mail", "x", []int{1}))(t)
	if _, err := penstock.Result[penstock.None](t.Context(), client, id); err == nil || !strings.Contains(err.Error(), "the payload is not valid JSON for penstock_test.welcome") {
		t.Errorf("a wrong payload: %v", err)
	}
	id = must(client.Enqueue(t.Context(), "mail", "unknown", nil))(t)
	if _, err := client.Cancel(t.Context(), id, "a mistake"); err != nil {
		t.Error(err)
	}
	if _, err := penstock.Result[penstock.None](t.Context(), client, id); !errors.Is(err, penstock.ErrCancelled) || !strings.Contains(err.Error(), "a mistake") {
		t.Errorf("a cancelled task: %v", err)
	}
}

func TestAWaitThatTimesOutPointsToExplain(t *testing.T) {
	client := penstocktest.Start(t).Client()
	id := must(client.Enqueue(t.Context(), "mail", "x", nil))(t)
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if _, err := client.Wait(ctx, id); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "penstock explain "+id) {
		t.Errorf("got %v", err)
	}
}

func TestUniqueKeysAndUpdates(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	task := penstock.NewTask{Queue: "mail", Type: "x", Payload: 1, Options: []penstock.TaskOption{penstock.Unique("k"), penstock.Delay(time.Hour)}}
	first := must(client.EnqueueTask(t.Context(), task))(t)
	second := must(client.EnqueueTask(t.Context(), task))(t)
	if first.ID != second.ID || first.Duplicate || !second.Duplicate {
		t.Errorf("got %v and %v", first, second)
	}
	revision := must(client.Update(t.Context(), first.ID, penstock.IfRevision(0), penstock.NewPayload(2), penstock.Delay(0), penstock.Tags("a")))(t)
	if _, err := client.Update(t.Context(), first.ID, penstock.IfRevision(0), penstock.Priority(9)); !errors.Is(err, penstock.ErrChanged) {
		t.Errorf("an old revision: %v", err)
	}
	info := must(client.GetWithPayload(t.Context(), first.ID))(t)
	if info.State != penstock.Available || info.Revision != revision || string(info.Spec.Payload) != "2" || len(info.Spec.Tags) != 1 {
		t.Errorf("got %+v", info)
	}
}

func TestWatchAndSubscribeTellWhatHappens(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := newWorker(broker)
	goOn := make(chan struct{})
	penstock.Handle(worker, "x", func(_ context.Context, task *penstock.Task, _ penstock.None) (penstock.None, error) {
		task.Progress(50, "half")
		<-goOn
		return penstock.None{}, nil
	})
	broker.Work(worker)
	id := must(client.Enqueue(t.Context(), "mail", "x", nil))(t)
	finished := make(chan penstock.FinishedTask)
	subscribed := make(chan struct{})
	go func() {
		for update, err := range client.Subscribe(t.Context(), "mail", penstock.SubscribeOptions{States: []penstock.State{penstock.Completed}}) {
			if err != nil {
				t.Error(err)
				return
			}
			if len(update.Tasks) == 0 {
				close(subscribed)
				continue
			}
			finished <- update.Tasks[0]
			return
		}
	}()
	<-subscribed
	last := penstock.State("")
	var tell sync.Once
	for task, err := range client.Watch(t.Context(), id) {
		if err != nil {
			t.Fatal(err)
		}
		if task.Progress != nil && task.Progress.Text == "half" {
			tell.Do(func() { close(goOn) })
		}
		last = task.State
	}
	if last != penstock.Completed {
		t.Errorf("the last that was told: %s", last)
	}
	if told := <-finished; told.ID != id || told.State != penstock.Completed {
		t.Errorf("the subscription told %+v", told)
	}
	if _, err := client.Get(t.Context(), id); err != nil {
		t.Error(err)
	}
	for _, err := range client.Watch(t.Context(), "0000000000001") {
		if !errors.Is(err, penstock.ErrNotFound) {
			t.Errorf("no such task: %v", err)
		}
	}
}

func TestTheClockMakesTasks(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := newWorker(broker)
	ticks := make(chan string, 100)
	penstock.Handle(worker, "report", func(_ context.Context, task *penstock.Task, _ penstock.None) (penstock.None, error) {
		ticks <- task.Headers["penstock-tick"]
		return penstock.None{}, nil
	})
	broker.Work(worker)
	schedule := must(client.Schedules().Create(t.Context(), penstock.NewSchedule{
		Name: "nightly", Times: penstock.ScheduleTimes{Cron: "30 2 * * *", TimeZone: "Europe/Berlin"}, Task: penstock.NewTask{Queue: "mail", Type: "report"},
	}))(t)
	for _, next := range schedule.NextTimes {
		broker.Advance(next.Sub(broker.Now()) + time.Second)
		if tick := <-ticks; tick != next.Format(time.RFC3339) {
			t.Errorf("got the tick %s, want %s", tick, next.Format(time.RFC3339))
		}
	}
	for schedule, err := range client.Schedules().List(t.Context()) {
		if err != nil || schedule.Name != "nightly" || schedule.Task.Type != "report" {
			t.Errorf("got %+v, %v", schedule, err)
		}
	}
}

func TestCloseAndStopLeaveNothingBehind(t *testing.T) {
	broker := penstocktest.Start(t)
	broker.Now() // connects
	before := runtime.NumGoroutine()
	client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: broker.Endpoint}))(t)
	worker := newWorker(broker)
	penstock.Handle(worker, "echo", echo)
	if err := worker.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for range 600 { // more than one connection waits for
		all.Go(func() {
			id, err := client.Enqueue(t.Context(), "mail", "echo", 1)
			if err != nil {
				t.Error(err)
				return
			}
			if _, err := client.Wait(t.Context(), id); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	worker.Stop()
	if err := client.Close(); err != nil {
		t.Error(err)
	}
	for runtime.NumGoroutine() > before { // ends with the test's time if one stays
		time.Sleep(time.Millisecond)
	}
}

func TestEnqueuesWaitForRoom(t *testing.T) {
	broker := penstocktest.Start(t)
	client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: broker.Endpoint, InFlightBytes: 1 << 20}))(t)
	defer func() { _ = client.Close() }()
	broker.Stop()
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if _, err := client.Enqueue(t.Context(), "mail", "x", make([]byte, 700<<10)); err != nil {
				t.Error(err)
			}
		})
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := client.Enqueue(ctx, "mail", "x", make([]byte, 700<<10)); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("no room: %v", err)
	}
	broker.Restart()
	all.Wait()
}
