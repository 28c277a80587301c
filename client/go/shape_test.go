package penstock

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// A field that the API gets needs a place in the library, or a word here on why it has none.
func TestTheStructsHaveAllFieldsOfTheAPI(t *testing.T) {
	for _, test := range []struct {
		made    any
		message proto.Message
		without string
	}{
		{TaskInfo{}, &pb.Task{}, "payload_preview payload_size run_duration"}, // for SearchTasks, an operator call
		{ResultLink{}, &pb.CreateResultLinkResponse{}, ""},
		{File{}, &pb.TaskFile{}, ""},
		{FileLink{}, &pb.CreateFileLinkResponse{}, ""},
		{StreamLink{}, &pb.CreateStreamLinkResponse{}, ""},
		{TaskSpec{}, &pb.TaskSpec{}, "signal"}, // input only
		{TaskParent{}, &pb.TaskParent{}, ""},
		{WorkflowSpec{}, &pb.Workflow{}, ""},
		{StepSpec{}, &pb.WorkflowStep{}, ""},
		{WorkflowInfo{}, &pb.GetWorkflowResponse{}, ""},
		{UnreadSignal{}, &pb.GetWorkflowResponse_UnreadSignal{}, ""},
		{StepInfo{}, &pb.Step{}, "next_offset fingerprint result result_omitted sequence origin retry_delay follow_ups results required cases"}, // only for workers
		{RetryPolicy{}, &pb.RetryPolicy{}, ""},
		{UniqueKey{}, &pb.UniqueKey{}, ""},
		{TaskFailure{}, &pb.TaskError{}, "base_types"}, // not stored
		{Attempt{}, &pb.Attempt{}, ""},
		{Progress{}, &pb.Progress{}, ""},
		{Enqueued{}, &pb.EnqueueResult{}, ""},
		{CachePolicy{}, &pb.CachePolicy{}, "vary"},             // the option CacheVary
		{CacheLookup{}, &pb.CacheLookup{}, "fallback_max_age"}, // Fetch uses the omitted fields
		{CachedResult{}, &pb.CachedResult{}, "result_included result result_content_type"},
		{CacheStats{}, &pb.CacheStats{}, ""},
		{LogLine{}, &pb.LogLine{}, ""},
		{TaskLog{}, &pb.ListTaskLogLinesResponse{}, ""},
		{TaskFilter{}, &pb.TaskFilter{}, "dead_letter_source"}, // for redrives, which need a selection
		{Deletion{}, &pb.DeleteTaskResponse{}, ""},
		{RelatedTasks{}, &pb.RelatedTasks{}, ""},
		{ValueView{}, &pb.ValueView{}, "queues"}, // for access checks
		{TaskPage{}, &pb.ListTasksResponse{}, ""},
		{TimeEstimate{}, &pb.TimeEstimate{}, ""},
		{QueuePosition{}, &pb.QueuePosition{}, ""},
		{WaitReason{}, &pb.WaitReason{}, ""},
		{Explanation{}, &pb.ExplainTaskResponse{}, ""},
		{FinishedTask{}, &pb.TaskEvent{}, ""},
		{Update{}, &pb.SubscribeTasksResponse{}, ""},
		{QueueSettings{}, &pb.QueueSettings{}, ""},
		{EventSettings{}, &pb.EventSettings{}, ""},
		{QueuePause{}, &pb.QueuePause{}, ""},
		{QueueStats{}, &pb.QueueStats{}, ""},
		{ReleaseStats{}, &pb.ReleaseStats{}, ""},
		{WorkflowStop{}, &pb.WorkflowStop{}, ""},
		{Queue{}, &pb.Queue{}, "sqs"},      // for operators; SQS clients use GetQueueAttributes
		{Finding{}, &pb.Finding{}, "kind"}, // always a queue
		{HeldKey{}, &pb.HeldKey{}, ""},
		{ScheduleRun{}, &pb.ScheduleRun{}, ""},
		{StateCount{}, &pb.StateCount{}, ""},
		{RetriedStep{}, &pb.StepFailure{}, ""},
		{ScheduleTimes{}, &pb.ScheduleTimes{}, ""},
		{Schedule{}, &pb.Schedule{}, ""},
		{ScheduleChange{}, &pb.UpdateScheduleRequest{}, "name task update_mask"}, // the first is an argument, the second a NewTask
		{Throttle{}, &pb.Throttle{}, ""},
		{ThrottleRate{}, &pb.ThrottleRate{}, ""},
		{CircuitBreaker{}, &pb.CircuitBreaker{}, ""},
		{ThrottleMeter{}, &pb.ThrottleMeter{}, ""},
		// Empty lists and zeros say these.
		{ThrottleChange{}, &pb.UpdateThrottleRequest{}, "name all_queues all_types all_groups all_keys no_max_running no_rate update_mask"},
		{BulkSpec{}, &pb.BulkJobSpec{}, "keep_selection"}, // only operator calls use a selection
		{BulkJob{}, &pb.BulkJob{}, ""},
	} {
		var has []string
		of := reflect.TypeOf(test.made)
		for _, field := range reflect.VisibleFields(of) {
			has = append(has, shape.Name(field))
		}
		fields := test.message.ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			if name := string(fields.Get(i).Name()); !slices.Contains(has, name) && !slices.Contains(strings.Fields(test.without), name) {
				t.Errorf("%v has no %s", of, name)
			}
		}
		shape.Read(test.message, reflect.New(of).Interface()) // panics where the struct has more than the message
	}
}

func TestOptionsArriveAsTheyWereGiven(t *testing.T) {
	at := time.Date(2090, 1, 2, 3, 4, 5, 6000, time.UTC)
	task := NewTask{"q", "t", map[string]int{"n": 1}, []TaskOption{
		RunAt(at), ExpireAt(at), StartWithin(1), RunTimeout(2), LifeTimeout(3), MaxAttempts(4), Priority(0), Key("k"), Group("g"), Cost(5),
		Retry(RetryPolicy{InitialBackoff: 6, Multiplier: 1.5, MaxBackoff: 7, Jitter: new(0.0), Backoff: Linear}),
		UniqueAs(UniqueKey{"u", 8, WhileWaiting, Debounce}), Retention(0), KeepInput(false), Header("a", "b"), Tags("x", "y"),
		WorkerLabels(map[string]string{"gpu": "yes"}), ContentType("c"),
	}}
	spec, err := task.spec()
	if err != nil {
		t.Fatal(err)
	}
	var got TaskSpec
	shape.Read(spec, &got)
	want := TaskSpec{
		Queue: "q", Type: "t", Payload: []byte(`{"n":1}`), ContentType: "c", Headers: map[string]string{"a": "b"}, Priority: new(0),
		RunTime: at, ExpireTime: at, StartWithin: 1, RunTimeout: 2, LifeTimeout: 3,
		RetryPolicy: &RetryPolicy{4, 6, 1.5, 7, new(0.0), Linear}, UniqueKey: &UniqueKey{"u", 8, WhileWaiting, Debounce},
		ResultRetention: Ptr(time.Duration(0)), KeepInput: new(false), Tags: []string{"x", "y"}, Key: "k", Group: "g", Cost: 5,
		WorkerLabels: map[string]string{"gpu": "yes"},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
