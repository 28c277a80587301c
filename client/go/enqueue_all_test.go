package penstock_test

import (
	"context"
	"errors"
	"io"
	"log"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

var SendDigest = penstock.Define[string, string]("reports", "digest")

func sendDigests(ctx context.Context, client *penstock.Client, tenants []string) error {
	enqueued, err := client.EnqueueAll(ctx, func(yield func(penstock.NewTask) bool) {
		for _, tenant := range tenants {
			if !yield(SendDigest.With(tenant, penstock.Group(tenant))) {
				return
			}
		}
	})
	if err != nil {
		return err // the tasks in enqueued are stored
	}
	outcomes, err := SendDigest.WaitAll(ctx, client, penstock.IDs(enqueued))
	for i, outcome := range outcomes {
		if outcome.Err != nil {
			log.Printf("no digest for %s: %v", tenants[i], outcome.Err)
		}
	}
	return err
}

func numerals(count int) []string {
	all := make([]string, count)
	for i := range all {
		all[i] = strconv.Itoa(i)
	}
	return all
}

func TestEnqueueAllAndWaitAllServeManyTenants(t *testing.T) {
	onQueueAndBroker(t, func(t *testing.T, client *penstock.Client, work func(func(*penstock.Worker))) {
		ctx, tenants := t.Context(), numerals(1200)
		work(func(worker *penstock.Worker) {
			penstock.Handle(worker, "other", echo)
			SendDigest.Handle(worker, func(_ context.Context, _ *penstock.Task, tenant string) (string, error) {
				if tenant == "7" {
					return "", penstock.Reject(io.EOF)
				}
				return tenant, nil
			})
		})
		must(0, sendDigests(ctx, client, tenants))(t)
		ids := []string{must(client.Enqueue(ctx, "reports", "other", "text"))(t), "0000000000001"}
		for task, err := range client.Tasks(ctx, penstock.TaskFilter{Type: "digest"}) { // newest first
			ids = append(ids, must(task, err)(t).ID)
		}
		slices.Reverse(ids)
		outcomes := must(SendDigest.WaitAll(ctx, client, ids))(t)
		failures := map[int]error{7: penstock.ErrDead, 1200: penstock.ErrNotFound, 1201: penstock.ErrState}
		for i, outcome := range outcomes {
			if !errors.Is(outcome.Err, failures[i]) || outcome.Err == nil && outcome.Value != tenants[i] || len(outcomes) != 1202 {
				t.Fatalf("outcome %d of %d: got %+v", i, len(outcomes), outcome)
			}
		}
	})
}

func TestEnqueueAllStoresExactlyTheTasksBeforeAFailure(t *testing.T) {
	for name, failing := range map[string]struct {
		payload any
		err     error
		want    error
	}{
		"rejected": {want: penstock.ErrInvalid}, "unencodable": {payload: io.EOF, want: penstock.ErrInvalid}, "iterator": {err: io.EOF, want: io.EOF},
	} {
		queue, wrapped := penstocktest.NewQueue(t, penstocktest.QueueOptions{}), 0
		queue.Client().Use(func(next penstock.EnqueueFunc) penstock.EnqueueFunc {
			return func(ctx context.Context, tasks []penstock.NewTask) ([]penstock.Enqueued, error) {
				wrapped += len(tasks)
				return next(ctx, tasks)
			}
		})
		read, buffer := 0, []byte{}
		stored, err := queue.Client().EnqueueAllSeq2(t.Context(), func(yield func(penstock.NewTask, error) bool) {
			for more := true; more; read++ { // endless
				buffer = strconv.AppendInt(buffer[:0], int64(read), 10)
				if read == 1234 {
					more = yield(penstock.NewTask{Queue: "two words", Type: "t", Payload: failing.payload}, failing.err)
				} else {
					more = yield(penstock.NewTask{Queue: "q", Type: "t", Payload: buffer}, nil)
				}
			}
		})
		var stopped *penstock.EnqueueAllError
		if !errors.As(err, &stopped) || !errors.Is(err, failing.want) || !strings.Contains(err.Error(), "tasks[1234] failed; 1234 tasks are stored") {
			t.Fatalf("%s: got %v", name, err)
		}
		var payloads []string
		for _, task := range queue.Enqueued() {
			payloads = append(payloads, string(task.Payload))
		}
		if !slices.Equal(payloads, numerals(1234)) || len(stored) != 1234 || !slices.Equal(stopped.Stored, stored) || stopped.Unknown != 0 || wrapped > read || read > 2000 {
			t.Errorf("%s: %d tasks were read, %d wrapped, %d stored and %d returned", name, read, wrapped, len(payloads), len(stored))
		}
	}
}

func TestEnqueueAllBatchesTasksWithSmallFilesUntilAnUploadFails(t *testing.T) {
	onQueueAndBroker(t, func(t *testing.T, client *penstock.Client, _ func(func(*penstock.Worker))) {
		ctx, read, buffer := t.Context(), 0, []byte{}
		client.Use(func(next penstock.EnqueueFunc) penstock.EnqueueFunc {
			return func(ctx context.Context, tasks []penstock.NewTask) ([]penstock.Enqueued, error) {
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				return next(ctx, tasks)
			}
		})
		tasks := func(yield func(penstock.NewTask) bool) {
			for read = 0; ; read++ { // endless
				buffer = strconv.AppendInt(buffer[:0], int64(read), 10)
				source := penstock.FromBytes(buffer)
				if read == 40 {
					source = penstock.FromReader(iotest.ErrReader(io.ErrUnexpectedEOF))
				}
				if !yield(SendDigest.With("", penstock.Delay(time.Hour), penstock.WithFile("a", source))) {
					return
				}
				if page := must(client.TaskPage(ctx, penstock.TaskFilter{}, 1, ""))(t); len(page.Tasks) > 0 {
					t.Errorf("a request has ended after task %d", read)
				}
			}
		}
		_, err := client.EnqueueAllIn(ctx, penstock.SQLTx(&recordingTx{}, penstock.SQLite), tasks)
		if !errors.Is(err, io.ErrUnexpectedEOF) || !strings.Contains(err.Error(), "tasks[40].files") {
			t.Errorf("in a transaction: got %v", err)
		}
		stored, err := client.EnqueueAll(ctx, tasks)
		if !errors.Is(err, io.ErrUnexpectedEOF) || len(stored) != 40 || read != 40 {
			t.Fatalf("got %v after %d tasks", err, read)
		}
		for i, task := range stored {
			var got strings.Builder
			if err := client.Download(ctx, task.ID, "a", &got, penstock.FileOptions{Input: true}); got.String() != strconv.Itoa(i) {
				t.Errorf("task %d: got %q, %v", i, got.String(), err)
			}
		}
	})
}

func TestEnqueueAllCountsTheTasksWithAnUnknownOutcome(t *testing.T) {
	for protocol, unknown := range map[uint32]int{0: 0, 3: 1000} { // it is unavailable before or after the tasks are sent
		broker := startProtocolBroker(t)
		broker.protocol.Store(protocol)
		client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: broker.endpoint, FailFast: true}))(t)
		_, err := SendDigest.EnqueueAll(t.Context(), client, slices.Values(numerals(1500)))
		var stopped *penstock.EnqueueAllError
		if !errors.As(err, &stopped) || !errors.Is(err, penstock.ErrUnavailable) || stopped.Unknown != unknown {
			t.Errorf("got %v, want %d unknown tasks", err, unknown)
		}
		must(0, client.Close())(t)
	}
}

func TestEnqueueAllFillsAQueueBeforeItWaitsForRoom(t *testing.T) {
	broker := penstocktest.Start(t)
	client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: broker.Endpoint, Timeout: time.Hour}))(t)
	defer func() { must(0, client.Close())(t) }()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // only ends a hang
	defer cancel()
	must(client.Call(ctx, "AdminService.CreateQueue", map[string]any{"queue": map[string]any{"name": "reports", "settings": map[string]any{"maxWaiting": 10}}}))(t)
	must(SendDigest.Enqueue(ctx, client, "first"))(t)
	result := async(func() error {
		_, err := SendDigest.EnqueueAll(ctx, client, slices.Values(numerals(10)))
		return err
	})
	eventually(func() bool {
		return len(must(client.TaskPage(ctx, penstock.TaskFilter{Queue: "reports"}, 10, ""))(t).Tasks) == 10
	})
	worker := penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"reports"}})
	penstock.Handle(worker, "digest", echo)
	broker.Work(worker)
	must(0, <-result)(t)
}

func TestEnqueueAllIsNamedByTheLimitsThatItAvoids(t *testing.T) {
	client, attempt := penstocktest.NewQueue(t, penstocktest.QueueOptions{}).Client(), penstocktest.NewAttempt(t, SendDigest.With(""))
	large := slices.Repeat([]penstock.NewTask{SendDigest.With(strings.Repeat("x", 500))}, 10_000)
	_, tooLarge := client.EnqueueMany(t.Context(), large)
	_, tooMany := client.EnqueueMany(t.Context(), make([]penstock.NewTask, 10_001))
	var followUps error
	for followUps == nil {
		followUps = attempt.Task.EnqueueTask(SendDigest.With(""))
	}
	for _, err := range []error{tooLarge, tooMany, followUps} {
		if err == nil || !strings.Contains(err.Error(), "Client.EnqueueAll") {
			t.Errorf("got %v", err)
		}
	}
	if stored := must(client.EnqueueAll(t.Context(), slices.Values(large)))(t); len(stored) != len(large) {
		t.Errorf("%d tasks are stored", len(stored))
	}
}
