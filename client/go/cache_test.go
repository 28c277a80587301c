package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

var BuildReport = penstock.Define[string, Report]("reports", "report.build",
	penstock.Cache(penstock.CachePolicy{TTL: time.Hour, StaleIfError: 24 * time.Hour}))

func printReport(ctx context.Context, client *penstock.Client) error {
	report, err := BuildReport.Fetch(ctx, client, "2026-11")
	if err != nil {
		return err
	}
	fmt.Println(report.Value.Pages, report.Stale, report.Age)
	return nil
}

// newReportWorker returns the number of each run as Report.Pages.
func newReportWorker() *penstock.Worker {
	var runs atomic.Int32
	worker := penstock.NewWorker(penstock.WorkerOptions{})
	BuildReport.Handle(worker, func(context.Context, *penstock.Task, string) (Report, error) {
		return Report{Pages: int(runs.Add(1))}, nil
	})
	return worker
}

func expectReportOfRun(ctx context.Context, t *testing.T, client *penstock.Client, run int, options ...penstock.TaskOption) {
	t.Helper()
	if got, err := BuildReport.Fetch(ctx, client, "2026-11", options...); err != nil || got.Value.Pages != run || got.Stale {
		t.Errorf("got %+v, %v; want the result of run %d", got, err, run)
	}
}

func TestCacheServesAResultUntilItExpiresOrIsInvalidated(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		client, ctx := backend.Client(), t.Context()
		backend.Work(newReportWorker())
		must(0, printReport(ctx, client))(t)
		expectReportOfRun(ctx, t, client, 2, penstock.NoCache())
		expectReportOfRun(ctx, t, client, 3, penstock.CacheKey("k"))
		expectReportOfRun(ctx, t, client, 1)
		found, err := BuildReport.Invalidate(ctx, client, "2026-11")
		if !found || err != nil {
			t.Errorf("got %v, %v", found, err)
		}
		expectReportOfRun(ctx, t, client, 4)
		expectReportOfRun(ctx, t, client, 3, penstock.CacheKey("k"))
		must(client.Cache().InvalidateAll(ctx, "reports"))(t)
		expectReportOfRun(ctx, t, client, 5)
		switch backend := backend.(type) {
		case *penstocktest.Queue:
			backend.Advance(26 * time.Hour)
		case *penstocktest.Broker:
			backend.Advance(26 * time.Hour)
		}
		expectReportOfRun(ctx, t, client, 6)
		expectReportOfRun(ctx, t, client, 6)
	})
}

func TestCacheInvalidationUsesTheGroupThatMiddlewareAdds(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		client := backend.Client()
		client.Use(addTenant)
		backend.Work(newReportWorker())
		first, second := context.WithValue(t.Context(), tenantKey{}, "a"), context.WithValue(t.Context(), tenantKey{}, "b")
		expectReportOfRun(first, t, client, 1)
		expectReportOfRun(second, t, client, 2)
		must(BuildReport.Invalidate(first, client, "2026-11"))(t)
		expectReportOfRun(first, t, client, 3)
		expectReportOfRun(second, t, client, 2)
	})
}

// After janos/singleflight#4 and authzed/spicedb#925.
func TestCacheKeepsOneRunWhenItsFirstCallerIsCancelled(t *testing.T) {
	broker := penstocktest.Start(t)
	client, ctx := broker.Client(), t.Context()
	must(client.Queues().Create(ctx, "reports", penstock.QueueSettings{}))(t)
	first, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- printReport(first, client) }()
	eventually(func() bool { return must(client.Queues().Get(ctx, "reports"))(t).Stats.Available == 1 })
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if second := must(client.EnqueueTask(ctx, BuildReport.With("2026-11")))(t); second.Cache.Status != penstock.CacheJoined {
		t.Errorf("got %+v", second.Cache)
	}
	broker.Work(newReportWorker())
	expectReportOfRun(ctx, t, client, 1)
}

func TestCacheIsRejectedInAFollowUpTask(t *testing.T) {
	task := penstocktest.NewAttempt(t, SendWelcome.With(Welcome{})).Task
	if err := task.EnqueueTask(BuildReport.With("")); !errors.Is(err, penstock.ErrInvalid) || !strings.Contains(err.Error(), "NoCache") {
		t.Errorf("got %v", err)
	}
	must(0, task.EnqueueTask(BuildReport.With("", penstock.NoCache())))(t)
}

func TestCacheKeysIncludeHeaders(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		worker := penstock.NewWorker(penstock.WorkerOptions{})
		BuildReport.Handle(worker, func(context.Context, *penstock.Task, string) (Report, error) { return Report{}, nil })
		backend.Work(worker)
		fetch := func(header, value string, options ...penstock.TaskOption) string {
			return must(BuildReport.Fetch(t.Context(), backend.Client(), "may", append(options, penstock.Header(header, value))...))(t).ID
		}
		acme, plain := fetch("tenant", "acme"), fetch("traceparent", "1")
		if fetch("tenant", "initech") == acme || fetch("tenant", "acme", penstock.CacheVary("Tenant")) != acme || fetch("tenant", "acme", penstock.CacheVary()) != plain {
			t.Error("the headers selected the wrong results")
		}
		if must(BuildReport.Invalidate(t.Context(), backend.Client(), "may"))(t); fetch("tenant", "acme") == acme {
			t.Error("a variant survived the invalidation")
		}
	})
}
