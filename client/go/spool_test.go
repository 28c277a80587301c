package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

// tests/languages/spool_test.py covers crashes, full disks and several processes.

func spoolWelcome(ctx context.Context, dir string) error {
	client, err := penstock.NewClient(penstock.ClientOptions{SpoolDir: dir, SpoolTimeout: 100 * time.Millisecond})
	if err != nil {
		return err
	}
	defer client.Close()
	enqueued, err := SendWelcome.EnqueueOrSpool(ctx, client, Welcome{To: "ada@example.org"})
	if err != nil {
		return err
	}
	fmt.Println(enqueued.Spooled, enqueued.ID) // a spooled task has no ID yet
	return nil
}

func newSpoolClient(t *testing.T, broker *penstocktest.Broker, options penstock.ClientOptions) *penstock.Client {
	options.Endpoint = broker.Endpoint
	client := must(penstock.NewClient(options))(t)
	t.Cleanup(func() { must(0, client.Close())(t) })
	return client
}

func TestSpoolIsDeliveredByTheNextClient(t *testing.T) {
	broker, ctx, dir := penstocktest.Start(t), t.Context(), t.TempDir()
	t.Setenv("PENSTOCK_ENDPOINT", broker.Endpoint)
	broker.Stop()
	must(0, spoolWelcome(ctx, dir))(t)
	broker.Restart()
	client := newSpoolClient(t, broker, penstock.ClientOptions{SpoolDir: dir})
	status, err := client.FlushSpool(ctx)
	if err != nil || status.Failed > 0 {
		log.Printf("undelivered tasks remain in %s: %d failed, error: %v", dir, status.Failed, err)
	}
	if stats := must(client.Queues().Get(ctx, "mail"))(t).Stats; err != nil || stats.Available != 1 {
		t.Errorf("got %+v, %v", stats, err)
	}
}

func TestSpoolAppliesMiddlewareAndItsLimitToConcurrentCalls(t *testing.T) {
	broker, ctx := penstocktest.Start(t), context.WithValue(t.Context(), tenantKey{}, "acme")
	broker.Stop()
	client := newSpoolClient(t, broker, penstock.ClientOptions{SpoolDir: t.TempDir(), SpoolMaxBytes: 3 * 4096, FailFast: true})
	client.Use(addTenant)
	spooled := make(chan none, 8)
	var calls sync.WaitGroup
	for range cap(spooled) {
		calls.Go(func() {
			if enqueued, err := SendWelcome.EnqueueOrSpool(ctx, client, Welcome{}); enqueued.Spooled {
				spooled <- none{}
			} else if !errors.Is(err, penstock.ErrLimit) {
				t.Errorf("got %v", err)
			}
		})
	}
	calls.Wait()
	broker.Restart()
	must(client.FlushSpool(ctx))(t)
	page := must(client.TaskPage(ctx, penstock.TaskFilter{Queue: "mail", Group: "acme"}, 10, ""))(t)
	if len(spooled) != 3 || len(page.Tasks) != 3 {
		t.Errorf("spooled %d tasks and delivered %d", len(spooled), len(page.Tasks))
	}
}

func TestSpoolStoresNothingOfAFailedCall(t *testing.T) {
	broker, dir := penstocktest.Start(t), t.TempDir()
	broker.Stop()
	client := newSpoolClient(t, broker, penstock.ClientOptions{SpoolDir: dir})
	expect := func(ctx context.Context, want error, options ...penstock.TaskOption) {
		t.Helper()
		_, err := SendWelcome.EnqueueOrSpool(ctx, client, Welcome{}, options...)
		if files := must(filepath.Glob(filepath.Join(dir, "*.task")))(t); !errors.Is(err, want) || len(files) > 0 {
			t.Errorf("got %v and the files %v; want %v", err, files, want)
		}
	}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	expect(cancelled, context.Canceled)
	expect(t.Context(), penstock.ErrInvalid, penstock.Priority(10))
	expect(t.Context(), penstock.ErrInvalid, penstock.Tags("\xff"))
	must(0, client.Close())(t)
	expect(t.Context(), penstock.ErrClosed)
}

// After elastic/logstash#8218 and nsqio/nsq#203.
func TestSpoolReportsAnEmptyFileAndStopsCountingIt(t *testing.T) {
	dir, book := t.TempDir(), &logBook{}
	client := newSpoolClient(t, penstocktest.Start(t), penstock.ClientOptions{SpoolDir: dir, Logger: slog.New(slog.NewTextHandler(book, nil))})
	must(0, os.Remove(filepath.Join(dir, "failed")))(t) // as an operator might after an earlier failure
	name := fmt.Sprintf("%020d-%032d-5000.task", 1, 1)
	must(0, os.WriteFile(filepath.Join(dir, name), nil, 0o600))(t)
	if status := must(client.FlushSpool(t.Context()))(t); status != (penstock.SpoolStatus{Failed: 1}) {
		t.Errorf("got %+v", status)
	}
	eventually(func() bool { return book.has(name) })
}

func TestSpoolIsNotOvertakenAndWarnsWhenItIsLeftBehind(t *testing.T) {
	broker, book, dir := penstocktest.Start(t), &logBook{}, t.TempDir()
	broker.Stop()
	client := newSpoolClient(t, broker, penstock.ClientOptions{SpoolDir: dir, SpoolTimeout: time.Millisecond, FailFast: true, Timeout: 100 * time.Millisecond, Logger: book.logger()})
	must(SendWelcome.EnqueueOrSpool(t.Context(), client, Welcome{}))(t)
	if _, err := SendWelcome.Enqueue(t.Context(), client, Welcome{}, penstock.Key("k")); !strings.Contains(fmt.Sprint(err), "earlier tasks remain in the spool") {
		t.Errorf("got %v", err)
	}
	must(0, client.Close())(t)
	book.expectWarnings(t, "unflushed-spool")
	broker.Restart()
	must(0, newSpoolClient(t, broker, penstock.ClientOptions{SpoolDir: dir, SpoolTimeout: time.Minute}).Close())(t)
	if files := must(filepath.Glob(filepath.Join(dir, "*.task")))(t); len(files) > 0 {
		t.Errorf("Close left %v", files)
	}
}
