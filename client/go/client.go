package penstock

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"iter"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/enqueue"
	"penstock.internal/penstock/internal/hook"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
	"penstock.internal/penstock/internal/shape"
	"penstock.internal/penstock/internal/spool"
)

// ClientOptions of a client. The zero value suits a service beside its broker.
type ClientOptions struct {
	// Endpoint is the broker's host:port. For a cluster it names several, "a:7420,b:7420,c:7420", and the client finds
	// the leader. Default: what PENSTOCK_ENDPOINT says, else 127.0.0.1:7420.
	Endpoint string
	// TLS is how to talk TLS with the broker; LoadTLS makes it of PEM files. Default: the PENSTOCK_TLS variables, else
	// plaintext, in which a token goes only to loopback addresses unless PENSTOCK_TLS is 0.
	TLS *tls.Config
	// Token is for a broker with an access file. Default: the file that PENSTOCK_TOKEN_FILE names, else PENSTOCK_TOKEN.
	Token Token
	// TokenFile holds the token, instead of Token. It may be replaced while the program runs.
	TokenFile string
	// TokenSource supplies tokens that expire, instead of Token and TokenFile. Set it to TokenFunc(yourFunction).
	TokenSource TokenSource
	// Timeout is how long a call may take whose context has no earlier deadline. Default: 30 s.
	Timeout time.Duration
	// FailFast fails calls at once with ErrUnavailable while there is no broker. Default: they wait for it.
	FailFast bool
	// InFlightBytes of tasks may be on their way to the broker; further enqueues wait for room. Default: 16 MiB.
	InFlightBytes int
	// SpoolDir is where EnqueueOrSpool stores tasks while no broker responds. Processes may share it. Default: no spool.
	SpoolDir string
	// SpoolMaxBytes limits the size of the spool's pending files. At least 4,096. Default: 1 GiB.
	SpoolMaxBytes int64
	// SpoolTimeout is how long EnqueueOrSpool waits for the broker. From 1 ms to 1 min. Default: 1 s.
	SpoolTimeout time.Duration
	// Logger receives problems that no call can return, such as a rejected spool file. Default: slog.Default().
	Logger *slog.Logger
}

// A Client is how a service hands over tasks and learns what became of them. Any goroutine may use it; concurrent
// enqueues travel together. One client is enough for a process.
//
// Calls wait for a broker that is away, and are made again when the broker went away under them. An enqueue is stored
// once, however often its answer got lost.
type Client struct {
	options rpc.Options
	caller  *rpc.Caller
	stream  *enqueue.Stream
	waits   waits
	closing context.Context // ends with Close
	close   context.CancelFunc
	closed  sync.Once
	logger  *slog.Logger

	spool *spool.Spool // nil without SpoolDir

	middleware atomic.Pointer[[]EnqueueMiddleware]
	backend    bridge.Backend // replaces all connections in a client of penstocktest.Queue
}

// NewClient makes a client, which connects in the background: no broker need be there yet.
func NewClient(options ClientOptions) (*Client, error) {
	return newClient(options, os.Getenv)
}

func newClient(options ClientOptions, getenv environment) (*Client, error) {
	connection, err := connectionOf(options, getenv)
	if err != nil {
		return nil, err
	}
	if options.Timeout < 0 {
		return nil, invalid("Timeout", "must not be negative")
	}
	connection.Timeout = options.Timeout
	if connection.Timeout == 0 {
		connection.Timeout = 30 * time.Second
	}
	connection.FailFast = options.FailFast
	if options.InFlightBytes == 0 {
		options.InFlightBytes = 16 << 20
	}
	channel, err := rpc.NewChannel(connection)
	if err != nil {
		return nil, invalid("Endpoint", "%v", err)
	}
	closing, end := context.WithCancel(context.Background())
	client := &Client{
		logger:  orDefault(options.Logger, slog.Default()),
		closing: closing,
		close:   end,
		options: connection,
		caller:  rpc.NewCaller(connection, channel),
		stream:  enqueue.NewStream(channel, connection, options.InFlightBytes),
		waits:   waits{options: connection, connections: []*waitConnection{{channel: channel}}},
	}
	if err := client.openSpool(options); err != nil {
		_ = client.Close() // nothing has connected yet
		return nil, err
	}
	return client, nil
}

// Close ends the client. Calls that are under way fail with ErrClosed. It delivers spooled tasks for at most
// SpoolTimeout; see FlushSpool.
func (c *Client) Close() error {
	var err error
	c.closed.Do(func() {
		c.close()
		if c.spool != nil {
			c.spool.Close()
		}
		if c.backend == nil {
			c.stream.Stop()
		}
		err = c.waits.close()
	})
	return err
}

// --- enqueueing ---

// Enqueue stores a task and returns its id. When it returns, the task is safe on the broker's disk. A payload is sent as
// JSON, a proto.Message as Protobuf, and a []byte as it is.
//
//	id, err := client.Enqueue(ctx, "mail", "mail.welcome", Welcome{To: "ada@example.org"}, penstock.Delay(time.Minute))
//
// With a unique key that another task has, the id is that task's; EnqueueTask tells the difference.
func (c *Client) Enqueue(ctx context.Context, queue, taskType string, payload any, options ...TaskOption) (string, error) {
	enqueued, err := c.EnqueueTask(ctx, NewTask{queue, taskType, payload, options})
	return enqueued.ID, err
}

// EnqueueTask is Enqueue for a task that is a value, and says whether it is a duplicate.
func (c *Client) EnqueueTask(ctx context.Context, task NewTask) (Enqueued, error) {
	return c.enqueueOne(ctx, task, (*Client).sendOnStream)
}

func (c *Client) enqueueOne(ctx context.Context, task NewTask, send transport) (Enqueued, error) {
	results, err := c.enqueueMany(ctx, []NewTask{task}, send)
	if err != nil {
		return Enqueued{}, ofOneTask(err)
	}
	return results[0], nil
}

// EnqueueMany stores up to 10,000 tasks, all or none. An error names the task: tasks[3].queue. The tasks must
// fit into the broker's limits.message (4 MiB); EnqueueAll takes any number.
func (c *Client) EnqueueMany(ctx context.Context, tasks []NewTask) ([]Enqueued, error) {
	return c.enqueueMany(ctx, tasks, (*Client).sendOnStream)
}

// A transport enqueues tasks that have passed middleware and tracing.
type transport func(c *Client, ctx context.Context, specs []*pb.TaskSpec) ([]Enqueued, error)

func (c *Client) enqueueMany(ctx context.Context, tasks []NewTask, send transport) ([]Enqueued, error) {
	if middleware := c.middleware.Load(); middleware != nil && len(tasks) > 0 {
		return enqueueThrough(ctx, *middleware, tasks, func(ctx context.Context, tasks []NewTask) ([]Enqueued, error) {
			return c.enqueueTasks(ctx, tasks, send)
		})
	}
	return c.enqueueTasks(ctx, tasks, send)
}

func (c *Client) enqueueTasks(ctx context.Context, tasks []NewTask, send transport) ([]Enqueued, error) {
	if len(tasks) == 0 {
		return []Enqueued{}, nil
	}
	if len(tasks) > 10_000 {
		return nil, invalid("tasks", "must be at most 10,000, got %d; to store them all in several requests, use Client.EnqueueAll", len(tasks))
	}
	specs, err := specsOf(tasks)
	if err != nil {
		return nil, err
	}
	for _, spec := range specs {
		if len(spec.Files) > 0 {
			return c.enqueueWithFiles(ctx, tasks, specs, send)
		}
	}
	return c.enqueue(ctx, specs, send)
}

func (c *Client) enqueue(ctx context.Context, specs []*pb.TaskSpec, send transport) (enqueued []Enqueued, err error) {
	if hook.Enqueue != nil {
		headers, end := hook.Enqueue(ctx, hook.Message{Queue: specs[0].Queue, Type: orDefault(specs[0].Type, specs[0].Workflow.GetName()), Count: len(specs)})
		defer func() {
			id := ""
			if len(enqueued) == 1 {
				id = enqueued[0].ID
			}
			end(id, err)
		}()
		for i, spec := range specs {
			if err := addHeaders(spec, headers); err != nil {
				return nil, ofTask(err, i)
			}
		}
	}
	return send(c, ctx, specs)
}

func (c *Client) sendOnStream(ctx context.Context, specs []*pb.TaskSpec) ([]Enqueued, error) {
	return c.sendWith(ctx, specs, enqueue.Patient)
}

func (c *Client) sendWith(ctx context.Context, specs []*pb.TaskSpec, patience enqueue.Patience) ([]Enqueued, error) {
	bytes, err := encodeTasks(specs)
	if err != nil {
		return nil, err
	}
	if c.spool != nil && c.spool.WouldOvertake(specs) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.options.Timeout)
		defer cancel()
		if err := c.flushOwnFiles(ctx); err != nil {
			return nil, err
		}
	}
	var results []*pb.EnqueueResult
	if c.backend != nil {
		results, err = c.enqueueOffline(ctx, specs)
	} else {
		results, err = c.stream.Enqueue(ctx, specs, bytes, c.options.Timeout, patience)
		err = c.errorOf(err)
	}
	if err != nil {
		return nil, withRemedy(err)
	}
	return c.readResults(specs, results)
}

// withRemedy adds this library's name for the feature that avoids a limit of the broker.
func withRemedy(err error) error {
	if e, ok := err.(*Error); ok {
		switch e.Limit {
		case "limits.payload":
			e.Message += " (in Go: penstock.WithFile)"
		case "limits.tasks_per_call":
			e.Message += " (in Go: Client.EnqueueAll)"
		}
	}
	return err
}

func (c *Client) readResults(specs []*pb.TaskSpec, results []*pb.EnqueueResult) ([]Enqueued, error) {
	if len(results) != len(specs) {
		return nil, &Error{Message: "the broker did not return one result per task", code: codes.Internal}
	}
	enqueued := make([]Enqueued, len(results))
	for i, result := range results {
		enqueued[i] = Enqueued{ID: result.GetTaskId(), Duplicate: result.GetDuplicate(), Replaced: result.GetReplaced()}
		if specs[i].Cache != nil {
			enqueued[i].Cache = readLookup(specs[i], result.GetCache())
		}
	}
	return enqueued, nil
}

// encodeTasks makes the field `tasks` of an EnqueueStreamRequest.
func encodeTasks(specs []*pb.TaskSpec) ([]byte, error) {
	sizes := make([]int, len(specs))
	size := 0
	for i, spec := range specs {
		sizes[i] = proto.Size(spec)
		size += 1 + protowire.SizeBytes(sizes[i])
	}
	bytes := make([]byte, 0, size)
	for i, spec := range specs {
		bytes = protowire.AppendTag(bytes, 3, protowire.BytesType)
		bytes = protowire.AppendVarint(bytes, uint64(sizes[i]))
		var err error
		if bytes, err = (proto.MarshalOptions{UseCachedSize: true}).MarshalAppend(bytes, spec); err != nil {
			return nil, notUTF8(spec, i)
		}
	}
	return bytes, nil
}

// --- calls ---

// scope is a call's context, which also ends when the client is closed.
func (c *Client) scope(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(c.closing, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// errorOf makes this package's error of gRPC's.
func (c *Client) errorOf(err error) error {
	if err != nil && c.closing.Err() != nil {
		return &Error{Message: ErrClosed.Error() + "; the outcome of the call is unknown", code: codes.Canceled, kind: ErrClosed}
	}
	return fromStatus(err)
}

// ask makes a call, and repeats it when the broker goes away under it.
func ask[Response any, P interface {
	*Response
	proto.Message
}](ctx context.Context, c *Client, method string, request proto.Message) (P, error) {
	return askUnless[Response, P](ctx, c, method, request, false)
}

// askUnless does not repeat it then if it must not be made twice.
func askUnless[Response any, P interface {
	*Response
	proto.Message
}](ctx context.Context, c *Client, method string, request proto.Message, once rpc.Once) (P, error) {
	response := P(new(Response))
	return response, c.invoke(ctx, method, request, response, once)
}

func (c *Client) invoke(ctx context.Context, method string, request, response proto.Message, once rpc.Once) error {
	if c.backend != nil {
		return c.errorOf(c.backend.Call(method, request, response))
	}
	ctx, cancel := c.scope(ctx)
	defer cancel()
	return c.errorOf(c.caller.Call(ctx, method, request, response, once))
}

func taskInfo(task *pb.Task) *TaskInfo {
	info := &TaskInfo{}
	shape.Read(task, info)
	return info
}

// Get tells all about a task but its payload and checkpoint. ErrNotFound: there is no such task, or it is forgotten.
func (c *Client) Get(ctx context.Context, id string) (*TaskInfo, error) {
	return c.get(ctx, &pb.GetTaskRequest{TaskId: id})
}

// GetWithPayload is Get with the payload and the checkpoint, as long as they are kept.
func (c *Client) GetWithPayload(ctx context.Context, id string) (*TaskInfo, error) {
	return c.get(ctx, &pb.GetTaskRequest{TaskId: id, IncludePayload: true})
}

func (c *Client) get(ctx context.Context, request *pb.GetTaskRequest) (*TaskInfo, error) {
	response, err := ask[pb.GetTaskResponse](ctx, c, "TaskService/GetTask", request)
	if err != nil {
		return nil, err
	}
	return taskInfo(response.Task), nil
}

// ResultLink makes a link at which anybody may read the task's result without a token. A lifetime of 0 means 24 h.
func (c *Client) ResultLink(ctx context.Context, id string, lifetime time.Duration) (*ResultLink, error) {
	request := &pb.CreateResultLinkRequest{TaskId: id}
	if lifetime != 0 {
		request.Lifetime = durationpb.New(lifetime)
	}
	response, err := ask[pb.CreateResultLinkResponse](ctx, c, "TaskService/CreateResultLink", request)
	if err != nil {
		return nil, err
	}
	link := &ResultLink{}
	shape.Read(response, link)
	return link, nil
}

// Cancel cancels a task with a reason, which may be empty. True: it waited, and never starts. False: it runs and was
// asked to stop, or it is a workflow whose children have to end first.
// It fails with ErrState if other callers have joined the task through the result cache.
func (c *Client) Cancel(ctx context.Context, id, reason string) (bool, error) {
	return c.cancel(ctx, &pb.CancelTaskRequest{TaskId: id, Reason: reason})
}

// ForceCancel is Cancel, even for a task that other callers have joined. Their waits fail too.
func (c *Client) ForceCancel(ctx context.Context, id, reason string) (bool, error) {
	return c.cancel(ctx, &pb.CancelTaskRequest{TaskId: id, Reason: reason, Force: true})
}

func (c *Client) cancel(ctx context.Context, request *pb.CancelTaskRequest) (bool, error) {
	request.RequestId = rand.Text()
	response, err := ask[pb.CancelTaskResponse](ctx, c, "TaskService/CancelTask", request)
	return err == nil && response.State == pb.TaskState_TASK_STATE_CANCELLED, err
}

// Retry lets a scheduled or retryable task run now, and a dead one run again.
func (c *Client) Retry(ctx context.Context, id string) error {
	_, err := ask[pb.RetryTaskResponse](ctx, c, "TaskService/RetryTask", &pb.RetryTaskRequest{TaskId: id})
	return err
}

// Rerun enqueues the input of a finished task once more, and returns the new task's id. ErrState: its input was not
// kept; see KeepInput.
func (c *Client) Rerun(ctx context.Context, id string) (string, error) {
	response, err := ask[pb.RerunTaskResponse](ctx, c, "TaskService/RerunTask", &pb.RerunTaskRequest{TaskId: id, RequestId: rand.Text()})
	if err != nil {
		return "", err
	}
	return response.TaskId, nil
}

// Update changes a task that waits: only what the options name. Headers, labels, named costs and the retry policy are
// merged, and Reset removes entries. Tags are replaced as a whole. It returns the task's new revision.
//
//	_, err := client.Update(ctx, id, penstock.Priority(9), penstock.Delay(0))
//
// ErrState: it runs or is finished. ErrChanged: it is not the revision of IfRevision.
func (c *Client) Update(ctx context.Context, id string, changes ...TaskOption) (int, error) {
	request := &pb.UpdateTaskRequest{TaskId: id, Spec: &pb.TaskSpec{}}
	var set, reset []string
	for _, change := range changes {
		if change.revision != nil {
			request.Revision = change.revision
			continue
		}
		if change.release != nil {
			request.Release = change.release
			continue
		}
		if change.resets != nil {
			reset = append(reset, change.resets...)
			continue
		}
		if change.field == "files" {
			return 0, invalid("files", "cannot be updated; enqueue a new task")
		}
		if change.set == nil {
			return 0, invalid("changes", "must not contain an empty TaskOption")
		}
		if err := change.set(request.Spec); err != nil {
			return 0, invalid(change.field, "%v", err)
		}
		set = append(set, change.field)
		if change.field == "payload" && request.Spec.ContentType != "" {
			set = append(set, "content_type")
		}
	}
	if request.Release != nil && len(set)+len(reset) == 0 {
		request.Spec = nil
	} else if paths, err := updateMask(request.Spec, set, reset); err != nil {
		return 0, invalid("changes", "%v", err)
	} else {
		request.UpdateMask = &fieldmaskpb.FieldMask{Paths: paths}
	}
	response, err := ask[pb.UpdateTaskResponse](ctx, c, "TaskService/UpdateTask", request)
	if err != nil {
		return 0, err
	}
	return int(response.Revision), nil
}

// Tasks tells all tasks that a filter names, without payloads, results and attempts. Tasks that change their state
// meanwhile may be missed or come twice. An error is the last that is told. Without a queue, it lists the tasks of all
// queues that the caller may read, newest first.
//
//	for task, err := range client.Tasks(ctx, penstock.TaskFilter{Queue: "mail", States: []penstock.State{penstock.Dead}}) {
func (c *Client) Tasks(ctx context.Context, filter TaskFilter) iter.Seq2[*TaskInfo, error] {
	return func(yield func(*TaskInfo, error) bool) {
		for token := ""; ; {
			page, err := c.TaskPage(ctx, filter, pageMax, token)
			if err != nil {
				yield(nil, err)
				return
			}
			for i := range page.Tasks {
				if !yield(&page.Tasks[i], nil) {
					return
				}
			}
			if token = page.NextPageToken; token == "" {
				return
			}
		}
	}
}

// TaskPage is a part of what Tasks tells: at most `size` tasks, 1 to 1,000, from a token on that the page before had. A
// page may be short, even empty, and not the last.
func (c *Client) TaskPage(ctx context.Context, filter TaskFilter, size int, token string) (*TaskPage, error) {
	request := &pb.ListTasksRequest{Filter: &pb.TaskFilter{}, PageSize: int32(min(max(size, -1), 1<<30)), PageToken: token, IncludeLastError: true}
	if err := shape.Write(filter, request.Filter); err != nil {
		return nil, invalid("filter", "%v", err)
	}
	var response proto.Message
	var err error
	if filter.Queue == "" {
		search := &pb.SearchTasksRequest{Filter: request.Filter, PageSize: request.PageSize, PageToken: token}
		response, err = ask[pb.SearchTasksResponse](ctx, c, "TaskService/SearchTasks", search)
	} else {
		response, err = ask[pb.ListTasksResponse](ctx, c, "TaskService/ListTasks", request)
	}
	if err != nil {
		return nil, err
	}
	page := &TaskPage{}
	shape.Read(response, page)
	return page, nil
}

// Explain says why a task does not run, what runs before it, and when it may start.
func (c *Client) Explain(ctx context.Context, id string) (*Explanation, error) {
	return c.explain(ctx, &pb.ExplainTaskRequest{TaskId: id})
}

func (c *Client) explain(ctx context.Context, request *pb.ExplainTaskRequest) (*Explanation, error) {
	response, err := ask[pb.ExplainTaskResponse](ctx, c, "TaskService/ExplainTask", request)
	if err != nil {
		return nil, err
	}
	explanation := &Explanation{}
	shape.Read(response, explanation)
	return explanation, nil
}

// Log returns what the task's handlers logged after a position: 0, or TaskLog.LastPosition.
func (c *Client) Log(ctx context.Context, id string, after uint64) (*TaskLog, error) {
	request := &pb.ListTaskLogLinesRequest{TaskId: id, AfterPosition: after}
	response, err := ask[pb.ListTaskLogLinesResponse](ctx, c, "TaskService/ListTaskLogLines", request)
	if err != nil {
		return nil, err
	}
	log := &TaskLog{}
	shape.Read(response, log)
	return log, nil
}
