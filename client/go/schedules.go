package penstock

import (
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// ScheduleTimes say when a schedule has ticks. Set Cron or Interval.
type ScheduleTimes struct {
	Cron      string        // "30 2 * * *", with seconds "0 30 2 * * *", or "@daily"
	Interval  time.Duration // a tick every so often
	TimeZone  string        // of Cron, for instance "Europe/Berlin"; default UTC
	StartTime time.Time     // no tick before it; an interval is counted from it
	EndTime   time.Time     // no tick after it
}

// CatchUp is what becomes of ticks that came while the broker was away.
type CatchUp string

// Overlap is what becomes of a tick while the schedule's last task is not finished.
type Overlap string

// The kinds of both.
const (
	CatchUpNone CatchUp = "none" // they are missed
	CatchUpOne  CatchUp = "one"  // the last of them is made; the default
	CatchUpAll  CatchUp = "all"

	OverlapAllow          Overlap = "allow" // a task of its own; the default
	OverlapSkip           Overlap = "skip"
	OverlapCancelPrevious Overlap = "cancel_previous"
)

// A NewSchedule makes a task at each of its ticks.
type NewSchedule struct {
	Name        string
	Times       ScheduleTimes
	Task        NewTask       `api:"-"` // without Delay, RunAt and ExpireAt
	StartWithin time.Duration // a task that was not started this long after its tick dies
	CatchUp     CatchUp
	Overlap     Overlap
	Note        string // for people
	Paused      bool   // begins paused
	// Reset names omitted settings, such as "overlap" or "task.priority", that Upsert returns to their defaults.
	Reset []string `api:"-"`
}

// A ScheduleChange changes a schedule. What is not set stays as it is, also within Times and Task. The type and
// payload change together.
type ScheduleChange struct {
	Times       *ScheduleTimes
	Task        *NewTask       `api:"-"`
	StartWithin *time.Duration // 0: no limit any more
	CatchUp     CatchUp
	Overlap     Overlap
	Note        *string
	// Reset names omitted parts that return to their defaults, such as "times.end_time", "task.priority" or
	// "task.headers.NAME". "times" and "task" name all of theirs.
	Reset []string `api:"-"`
}

// A Schedule is one as the broker has it.
type Schedule struct {
	Name         string
	Times        ScheduleTimes
	Task         TaskSpec // in lists without payload and headers
	StartWithin  time.Duration
	CatchUp      CatchUp
	Overlap      Overlap
	Note         string
	Paused       bool
	CreateTime   time.Time
	UpdateTime   time.Time
	NextTimes    []time.Time // none: it is paused, has ended, or Error says why
	LastTickTime time.Time
	LastTaskID   string
	FiredTotal   int // tasks made
	SkippedTotal int // ticks without a task: overlap, or a held unique key
	MissedTotal  int // ticks that came while the broker was away
	FailedTotal  int // ticks whose task was refused
	Error        string
	ErrorTime    time.Time
	Suspended    bool // it does not fire, because the workers that declared it were replaced by workers that do not

	Runs         []ScheduleRun // the most recent ones, newest first
	FailedRuns   int           // since the last success or pause
	LastRunError string        // of the newest of those
	DeclaredBy   string        // a connected worker whose code declares it; Update and Delete then fail with ErrState
}

// A ScheduleRun is a task that a schedule has enqueued, and its outcome so far.
type ScheduleRun struct {
	TaskID         string
	TickTime       time.Time
	State          State
	FailedAttempts int
	Error          string // the start of the last one; empty once the task has completed
}

// Schedules makes and steers schedules; see Client.Schedules.
type Schedules struct{ client *Client }

// Schedules has the calls about tasks that the clock makes.
func (c *Client) Schedules() Schedules { return Schedules{c} }

func scheduleOf(schedule *pb.Schedule, err error) (*Schedule, error) {
	if err != nil {
		return nil, err
	}
	made := &Schedule{}
	shape.Read(schedule, made)
	return made, nil
}

func scheduledSpec(task NewTask) (*pb.TaskSpec, error) {
	spec, err := task.spec()
	if err == nil && hasFiles(spec) {
		return nil, invalid("files", "are not allowed in a schedule; let the handler load the data")
	}
	return spec, err
}

func (s NewSchedule) write() (*pb.Schedule, error) {
	made := &pb.Schedule{}
	err := shape.Write(s, made)
	if err != nil {
		return nil, invalid("schedule", "%v", err)
	}
	if made.Task, err = scheduledSpec(s.Task); err != nil {
		return nil, err
	}
	// The broker accepts StartWithin only on the schedule, but a Definition sets it on the task.
	made.StartWithin, made.Task.StartWithin = orDefault(made.StartWithin, made.Task.StartWithin), nil
	return made, nil
}

// Create makes a schedule. ErrExists: there is one of that name, perhaps of this very call, when its answer got lost.
func (s Schedules) Create(ctx context.Context, schedule NewSchedule) (*Schedule, error) {
	made, err := schedule.write()
	if err != nil {
		return nil, err
	}
	response, err := ask[pb.CreateScheduleResponse](ctx, s.client, "ScheduleService/CreateSchedule", &pb.CreateScheduleRequest{Schedule: made})
	return scheduleOf(response.GetSchedule(), err)
}

// Update changes a schedule. Other times begin anew: the next tick is the first from now on.
func (s Schedules) Update(ctx context.Context, name string, change ScheduleChange) (*Schedule, error) {
	request := &pb.UpdateScheduleRequest{}
	if err := shape.Write(change, request); err != nil {
		return nil, invalid("schedule", "%v", err)
	}
	request.Name, request.UpdateMask = name, mergeMask(change.Reset, "times", "task")
	if change.Task != nil {
		var err error
		if request.Task, err = scheduledSpec(*change.Task); err != nil {
			return nil, err
		}
		request.StartWithin, request.Task.StartWithin = orDefault(request.StartWithin, request.Task.StartWithin), nil
	}
	response, err := ask[pb.UpdateScheduleResponse](ctx, s.client, "ScheduleService/UpdateSchedule", request)
	return scheduleOf(response.GetSchedule(), err)
}

// Get shows a schedule.
func (s Schedules) Get(ctx context.Context, name string) (*Schedule, error) {
	response, err := ask[pb.GetScheduleResponse](ctx, s.client, "ScheduleService/GetSchedule", &pb.GetScheduleRequest{Name: name})
	return scheduleOf(response.GetSchedule(), err)
}

// List shows all schedules in the order of their names. An error is the last that is told.
func (s Schedules) List(ctx context.Context) iter.Seq2[*Schedule, error] {
	return all[Schedule](func(token string) ([]*pb.Schedule, string, error) {
		request := &pb.ListSchedulesRequest{PageSize: pageMax, PageToken: token}
		response, err := ask[pb.ListSchedulesResponse](ctx, s.client, "ScheduleService/ListSchedules", request)
		return response.GetSchedules(), response.GetNextPageToken(), err
	})
}

// Delete forgets a schedule. Tasks that it made stay.
func (s Schedules) Delete(ctx context.Context, name string) error {
	_, err := ask[pb.DeleteScheduleResponse](ctx, s.client, "ScheduleService/DeleteSchedule", &pb.DeleteScheduleRequest{Name: name})
	return err
}

// Pause lets no tick make a task until Resume.
func (s Schedules) Pause(ctx context.Context, name string) (*Schedule, error) {
	response, err := ask[pb.PauseScheduleResponse](ctx, s.client, "ScheduleService/PauseSchedule", &pb.PauseScheduleRequest{Name: name})
	return scheduleOf(response.GetSchedule(), err)
}

// Resume goes on with the first tick from now on.
func (s Schedules) Resume(ctx context.Context, name string) (*Schedule, error) {
	response, err := ask[pb.ResumeScheduleResponse](ctx, s.client, "ScheduleService/ResumeSchedule", &pb.ResumeScheduleRequest{Name: name})
	return scheduleOf(response.GetSchedule(), err)
}

// RunNow makes a task at once, and returns its id; the next tick stays. It is not repeated when the broker goes away under
// it: then there may be a task or not.
func (s Schedules) RunNow(ctx context.Context, name string) (string, error) {
	response, err := askUnless[pb.RunScheduleNowResponse](ctx, s.client, "ScheduleService/RunScheduleNow", &pb.RunScheduleNowRequest{Name: name}, true)
	return response.GetTaskId(), err
}

// Preview returns the next ticks, 1 to 100, that such times have.
func (s Schedules) Preview(ctx context.Context, times ScheduleTimes, count int) ([]time.Time, error) {
	request := &pb.PreviewScheduleRequest{Times: &pb.ScheduleTimes{}, Count: int32(min(max(count, -1), 1<<30))}
	if err := shape.Write(times, request.Times); err != nil {
		return nil, invalid("times", "%v", err)
	}
	response, err := ask[pb.PreviewScheduleResponse](ctx, s.client, "ScheduleService/PreviewSchedule", request)
	if err != nil {
		return nil, err
	}
	return timesOf(response.TickTimes), nil
}

func timesOf(stamps []*timestamppb.Timestamp) []time.Time {
	times := make([]time.Time, len(stamps))
	for i, stamp := range stamps {
		times[i] = stamp.AsTime()
	}
	return times
}
