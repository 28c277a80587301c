package penstock

import (
	"context"
	"iter"
	"time"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// A ThrottleRate lets tasks start that cost this much together in any period.
type ThrottleRate struct {
	Tasks  int
	Period time.Duration
	Burst  int // what may start at once after an idle time, even beyond Tasks; default: none
}

// A CircuitBreaker stops dispatch while too many attempts fail, and resumes it when probe tasks succeed. Zero fields
// select the defaults in a new breaker, and stay unchanged in an existing one.
type CircuitBreaker struct {
	FailurePercent int           // of the last Window attempts, at which the circuit opens
	Window         int           // in attempts
	OpenFor        time.Duration // before the first probe; doubles with each failed probe
	MaxOpenFor     time.Duration // the limit of that doubling
	ErrorTypes     []string      // only failures with one of these as TaskFailure.Type count; default: all
}

// ThrottlePer is what a throttle counts apart.
type ThrottlePer string

// Each queue, type, group or FIFO key, or all tasks together.
const (
	PerAll   ThrottlePer = "all" // the default
	PerQueue ThrottlePer = "queue"
	PerType  ThrottlePer = "type"
	PerGroup ThrottlePer = "group"
	PerKey   ThrottlePer = "key"
)

// A Throttle limits how many tasks run at once, and how many start in a time. It needs MaxRunning, Rate or
// CircuitBreaker.
type Throttle struct {
	Name       string
	Queues     []string // whose tasks it counts; none: all
	Types      []string
	Groups     []string
	Keys       []string
	Per        ThrottlePer
	MaxRunning int // 0: as many as there are
	Rate       *ThrottleRate
	Note       string // for people

	CircuitBreaker *CircuitBreaker
	// Unit makes the limits count this entry of each task's NamedCosts instead of its Cost.
	Unit string
	// Reset names omitted settings, such as "max_running" or "circuit_breaker.window", that Upsert returns to their defaults.
	Reset []string `api:"-"`

	// From here on the broker's; what a new one says of them does not count.

	CreateTime    time.Time
	UpdateTime    time.Time
	Running       int             // total cost of running tasks; 0 without MaxRunning
	WaitingMeters int             // meters that something waits for
	Meters        []ThrottleMeter // at most 100; not in lists
	MoreMeters    bool
	OpenCircuits  int // open or half-open

	ThrottledTasks     int  // available tasks that it holds back; not in lists
	MoreThrottledTasks bool // those counts are lower bounds
}

// A ThrottleMeter is what a throttle counts apart.
type ThrottleMeter struct {
	Scope     string // the queue, type, group or key
	Running   int
	Available int    // tokens in the bucket; below 0: a debt; 0 without Rate
	State     string // open, full, rate or cooled
	OpenTime  time.Time
	Waiting   int
	Circuit   string // closed, open or half_open; empty without a CircuitBreaker
	Failures  int    // in the window of a closed circuit

	ThrottledTasks int
}

// A ThrottleChange changes a throttle. What is nil or empty stays as it is; an empty slice that is not nil means all.
type ThrottleChange struct {
	Queues     []string
	Types      []string
	Groups     []string
	Keys       []string
	Per        ThrottlePer
	MaxRunning *int          // 0: no limit any more
	Rate       *ThrottleRate // a zero one: no limit any more
	Note       *string

	CircuitBreaker   *CircuitBreaker // changes the fields that are not zero
	NoCircuitBreaker bool            // removes the circuit breaker
	Unit             *string         // an empty string removes the unit
	// Reset names omitted fields that return to their defaults, such as "circuit_breaker.window". "circuit_breaker" names all.
	Reset []string `api:"-"`
}

// Throttles makes and changes throttles; see Client.Throttles.
type Throttles struct{ client *Client }

// Throttles has the calls about limits of what runs.
func (c *Client) Throttles() Throttles { return Throttles{c} }

func throttleOf(throttle *pb.Throttle, err error) (*Throttle, error) {
	if err != nil {
		return nil, err
	}
	made := &Throttle{}
	shape.Read(throttle, made)
	return made, nil
}

// Create makes a throttle, which counts at once. ErrExists: there is one of that name, perhaps of this very call, when its
// answer got lost.
func (t Throttles) Create(ctx context.Context, throttle Throttle) (*Throttle, error) {
	made := &pb.Throttle{}
	if err := shape.Write(throttle, made); err != nil {
		return nil, invalid("throttle", "%v", err)
	}
	response, err := ask[pb.CreateThrottleResponse](ctx, t.client, "ThrottleService/CreateThrottle", &pb.CreateThrottleRequest{Throttle: made})
	return throttleOf(response.GetThrottle(), err)
}

// Update changes a throttle at once, for what waits already.
func (t Throttles) Update(ctx context.Context, name string, change ThrottleChange) (*Throttle, error) {
	request := &pb.UpdateThrottleRequest{}
	if err := shape.Write(change, request); err != nil {
		return nil, invalid("throttle", "%v", err)
	}
	request.Name, request.UpdateMask = name, mergeMask(change.Reset, "circuit_breaker")
	isAll := func(names []string) bool { return names != nil && len(names) == 0 }
	request.AllQueues, request.AllTypes = isAll(change.Queues), isAll(change.Types)
	request.AllGroups, request.AllKeys = isAll(change.Groups), isAll(change.Keys)
	if change.MaxRunning != nil && *change.MaxRunning == 0 {
		request.MaxRunning, request.NoMaxRunning = nil, true
	}
	if change.Rate != nil && *change.Rate == (ThrottleRate{}) {
		request.Rate, request.NoRate = nil, true
	}
	response, err := ask[pb.UpdateThrottleResponse](ctx, t.client, "ThrottleService/UpdateThrottle", request)
	return throttleOf(response.GetThrottle(), err)
}

// Get shows a throttle and its meters.
func (t Throttles) Get(ctx context.Context, name string) (*Throttle, error) {
	response, err := ask[pb.GetThrottleResponse](ctx, t.client, "ThrottleService/GetThrottle", &pb.GetThrottleRequest{Name: name})
	return throttleOf(response.GetThrottle(), err)
}

// List shows all throttles in the order of their names. An error is the last that is told.
func (t Throttles) List(ctx context.Context) iter.Seq2[*Throttle, error] {
	return all[Throttle](func(token string) ([]*pb.Throttle, string, error) {
		request := &pb.ListThrottlesRequest{PageSize: pageMax, PageToken: token}
		response, err := ask[pb.ListThrottlesResponse](ctx, t.client, "ThrottleService/ListThrottles", request)
		return response.GetThrottles(), response.GetNextPageToken(), err
	})
}

// Delete forgets a throttle. What it held back may run.
func (t Throttles) Delete(ctx context.Context, name string) error {
	_, err := ask[pb.DeleteThrottleResponse](ctx, t.client, "ThrottleService/DeleteThrottle", &pb.DeleteThrottleRequest{Name: name})
	return err
}
