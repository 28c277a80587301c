package penstocktest

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"sync"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"penstock.internal/penstock"
	"penstock.internal/penstock/internal/pb"
)

// An Attempt has the arguments for calling a handler function directly, and records what the handler does with them.
// Enqueued and AssertEnqueued show its children and follow-up tasks. Step bodies run, and a wait returns ErrSuspended.
type Attempt struct {
	recorder
	Context context.Context
	// Task is in its first attempt. A test may change its fields, such as Attempt or Checkpoint.
	Task *penstock.Task
	// Cancel ends Context with a cause such as penstock.ErrTaskCancelled.
	Cancel context.CancelCauseFunc

	take     func() *pb.WorkRequest
	store    *store
	id       string
	mu       sync.Mutex
	reported Reported
}

// Reported is what a handler has reported through its Task.
type Reported struct {
	Progress   penstock.Progress // the latest
	Checkpoint []byte            // the latest
	Log        []string
	Output     []json.RawMessage // without the items of retried step bodies
	Costs      map[string]int64  // the totals
	Files      map[string][]byte // the attached files by name
}

// NewAttempt creates a fake handler context for a task. It needs neither a broker nor a worker.
func NewAttempt(tb testing.TB, newTask penstock.NewTask) *Attempt {
	tb.Helper()
	id, store := rand.Text(), newStore(false)
	spec, err := library.Encode(newTask, store)
	if err == nil {
		err = store.checkFiles(spec.Files...)
	}
	if err != nil {
		tb.Fatal(err)
	}
	store.byID[id] = &task{Task: &pb.Task{TaskId: id, Spec: spec}}
	ctx, cancel, take := library.NewTask(tb.Context(), &pb.Delivery{
		TaskId: id, FencingToken: 1, Attempt: 1, MaxAttempts: maxAttempts(spec),
		CreateTime: timestamppb.Now(), Spec: spec, RunTimeout: spec.RunTimeout,
	}, store)
	attempt := &Attempt{Context: ctx, Task: penstock.TaskFrom(ctx), Cancel: cancel, take: take, store: store, id: id}
	attempt.recorder = recorder{tb, func() []*pb.TaskSpec { return append(store.specs(), library.FollowUps(attempt.Task)...) }}
	return attempt
}

// Reported returns the handler's progress, checkpoint, log, output, costs and files so far.
func (a *Attempt) Reported() Reported {
	a.mu.Lock()
	defer a.mu.Unlock()
	request := a.take()
	for _, report := range request.ProgressReports {
		a.reported.Progress = penstock.Progress{Percent: report.Percent, Text: report.Text}
		if report.Checkpoint != nil {
			a.reported.Checkpoint = report.Checkpoint
		}
	}
	for _, report := range request.LogReports {
		for _, line := range report.Lines {
			a.reported.Log = append(a.reported.Log, line.Text)
		}
	}
	costs, err := library.Flush(a.Task)
	if err != nil {
		a.tb.Fatal(err)
	}
	reported := a.reported
	reported.Costs = costs
	a.store.copyOutput(a.id, &reported)
	a.store.copyFiles(a.id, &reported)
	return reported
}
