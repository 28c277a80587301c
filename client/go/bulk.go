package penstock

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"iter"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// A BulkAction is what a bulk job does to each task that fits.
type BulkAction string

// The actions.
const (
	BulkCancel BulkAction = "cancel" // tasks that wait or run
	BulkRetry  BulkAction = "retry"  // retryable and dead ones; scheduled and snoozed ones only if the filter names their state
	BulkDelete BulkAction = "delete" // waiting, dead and cancelled tasks; completed ones only if the filter names that state
	BulkRerun  BulkAction = "rerun"  // finished ones that kept their input
	BulkMove   BulkAction = "move"   // waiting ones, to TargetQueue

	BulkSetRelease BulkAction = "set_release" // pins durable handlers that have started to TargetRelease
)

// A BulkSpec says what a bulk job is to do.
type BulkSpec struct {
	Action BulkAction
	Filter TaskFilter
	Rate   float64 // tasks a second; 0: as fast as the broker's other work allows
	Limit  int     // done when so many have fitted; 0: all
	Reason string  // kept with the tasks that it cancels
	DryRun bool    // only count what fits

	// All confirms that the job is meant for the whole queue. A job whose Filter has no other condition fails without
	// it, unless it is a dry run.
	All bool `api:"-"`

	// TargetQueue is the target of a move. Default: the queue from which each task was dead-lettered.
	TargetQueue string
	// TargetRelease is required with BulkSetRelease. new("") lets any worker continue the workflows.
	TargetRelease *string
}

// A BulkJob changes all tasks that a filter names. It runs in the broker, also over restarts.
type BulkJob struct {
	ID         string `api:"job_id"`
	Spec       BulkSpec
	State      string // running, done, stopped or failed
	CreateTime time.Time
	EndTime    time.Time
	Seen       int // tasks that it looked at
	Matched    int // of those, that fitted
	Changed    int // of those, that were changed
	Skipped    int // of those, that could not be
	Error      string

	// InitialBacklog is the number of tasks that were waiting when a move started.
	InitialBacklog int
	// CompensatedWorkflowIDs are workflows that a retry has skipped, because a compensation has undone their steps.
	CompensatedWorkflowIDs []string
	// Warnings describe side effects of the job.
	Warnings []string
	// Related counts the children and events of a deletion that includes completed tasks.
	Related RelatedTasks
	// Running counts the matching tasks that such a deletion leaves, because they are running.
	Running int
	// Superseded counts the skipped tasks that were not redriven because a newer task has their unique key.
	Superseded int
	// Expired counts the skipped tasks that were not redriven because they have expired.
	Expired int
	// NotDue counts the scheduled and snoozed tasks that a retry without states has left waiting.
	NotDue int
	// AskedToStop counts the changed tasks that were running, so that a cancellation only asked them to stop.
	AskedToStop int
	// WithoutInput counts the tasks that cannot be rerun because their input was not kept.
	WithoutInput int
	// MatchedStates counts the matched tasks of a dry run by state.
	MatchedStates []StateCount
}

// A StateCount is the number of tasks in one state.
type StateCount struct {
	State State
	Count int
}

// Ended says whether the job is done, stopped or failed.
func (j *BulkJob) Ended() bool { return j.State != "running" }

// Bulk begins and shows bulk jobs; see Client.Bulk.
type Bulk struct{ client *Client }

// Bulk has the calls that change many tasks.
func (c *Client) Bulk() Bulk { return Bulk{c} }

func jobOf(job *pb.BulkJob, err error) (*BulkJob, error) {
	if err != nil {
		return nil, err
	}
	made := &BulkJob{}
	shape.Read(job, made)
	return made, nil
}

// Start begins a job, which goes on by itself.
func (b Bulk) Start(ctx context.Context, spec BulkSpec) (*BulkJob, error) {
	request := &pb.StartBulkJobRequest{Spec: &pb.BulkJobSpec{}, RequestId: rand.Text()}
	if err := shape.Write(spec, request.Spec); err != nil {
		return nil, invalid("spec", "%v", err)
	}
	if err := cmp.Or(checkSelection(spec, request.Spec.Filter), checkErasure(spec)); err != nil {
		return nil, err
	}
	if spec.Filter.UniqueKey != "" {
		selected := &pb.StartSelectedBulkJobRequest{Spec: request.Spec, RequestId: request.RequestId}
		response, err := ask[pb.StartSelectedBulkJobResponse](ctx, b.client, "BulkService/StartSelectedBulkJob", selected)
		return jobOf(response.GetJob(), err)
	}
	response, err := ask[pb.StartBulkJobResponse](ctx, b.client, "BulkService/StartBulkJob", request)
	return jobOf(response.GetJob(), err)
}

// checkSelection keeps an accidentally empty value, which looks like an omitted one, from selecting a whole queue.
func checkSelection(spec BulkSpec, filter *pb.TaskFilter) error {
	wholeQueue := &pb.TaskFilter{Queue: spec.Filter.Queue, SearchPayloads: spec.Filter.SearchPayloads}
	if spec.All || spec.DryRun || !proto.Equal(filter, wholeQueue) {
		return nil
	}
	return invalid("spec.filter", "has no condition besides the queue; add one, or set All: true to change all of the queue's tasks")
}

// Get shows how far a job is. ErrNotFound: there is none, or it ended long ago.
func (b Bulk) Get(ctx context.Context, id string) (*BulkJob, error) {
	response, err := ask[pb.GetBulkJobResponse](ctx, b.client, "BulkService/GetBulkJob", &pb.GetBulkJobRequest{JobId: id})
	return jobOf(response.GetJob(), err)
}

// List shows the jobs that run, and those that ended in the last 24 h; the newest first. An error is the last that is told.
func (b Bulk) List(ctx context.Context) iter.Seq2[*BulkJob, error] {
	return all[BulkJob](func(string) ([]*pb.BulkJob, string, error) {
		response, err := ask[pb.ListBulkJobsResponse](ctx, b.client, "BulkService/ListBulkJobs", &pb.ListBulkJobsRequest{})
		return response.GetJobs(), "", err
	})
}

// Stop ends a job where it is. What it did stays done.
func (b Bulk) Stop(ctx context.Context, id string) (*BulkJob, error) {
	response, err := ask[pb.StopBulkJobResponse](ctx, b.client, "BulkService/StopBulkJob", &pb.StopBulkJobRequest{JobId: id})
	return jobOf(response.GetJob(), err)
}

// Wait returns when the job has ended, however it did.
func (b Bulk) Wait(ctx context.Context, id string) (*BulkJob, error) {
	for wait := 10 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		job, err := b.Get(ctx, id)
		if err != nil || job.Ended() {
			return job, err
		}
		pause(ctx, wait)
		if ctx.Err() != nil {
			return nil, fromStatus(status.Error(status.FromContextError(ctx.Err()).Code(), fmt.Sprintf("timed out waiting for bulk job %s", id)))
		}
	}
}
