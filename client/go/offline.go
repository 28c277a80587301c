package penstock

import (
	"cmp"
	"context"
	"log/slog"
	"slices"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/session"
)

// testSupport implements the interface of penstocktest's variable `library`.
type testSupport struct{}

func init() { bridge.Library = testSupport{} }

func (testSupport) Connect(getenv func(string) string) (*Client, error) {
	return newClient(ClientOptions{}, getenv)
}

func (testSupport) Start(worker *Worker, getenv func(string) string) error {
	return worker.startWith(context.Background(), getenv)
}

func (s testSupport) Encode(task NewTask, backend bridge.Backend) (*pb.TaskSpec, error) {
	spec, err := task.spec()
	if err != nil || len(spec.Files) == 0 {
		return spec, err
	}
	return spec, ofOneTask(uploadFiles(context.Background(), s.NewClient(backend).newUploader(0), []NewTask{task}, []*pb.TaskSpec{spec}))
}

func (testSupport) NewClient(backend bridge.Backend) *Client {
	closing, end := context.WithCancel(context.Background())
	return &Client{closing: closing, close: end, backend: backend, logger: slog.Default()}
}

func (c *Client) enqueueOffline(ctx context.Context, specs []*pb.TaskSpec) ([]*pb.EnqueueResult, error) {
	if err := cmp.Or(ctx.Err(), c.closing.Err()); err != nil {
		return nil, c.errorOf(status.FromContextError(err).Err())
	}
	for i, spec := range specs {
		if err := checkSpec(spec); err != nil {
			return nil, ofTask(err, i)
		}
	}
	results, err := c.backend.Enqueue(specs)
	return results, fromStatus(err)
}

func (c *Client) enqueueRowsOffline(ctx context.Context, specs []*pb.TaskSpec, uids []string) error {
	if err := cmp.Or(ctx.Err(), c.closing.Err()); err != nil {
		return c.errorOf(status.FromContextError(err).Err())
	}
	return fromStatus(c.backend.EnqueueRows(specs, uids))
}

func (c *Client) waitOffline(ctx context.Context, request *pb.WaitTaskRequest) (*TaskInfo, error) {
	response, err := ask[pb.WaitTaskResponse](ctx, c, "TaskService/WaitTask", request)
	if err != nil {
		return nil, err
	}
	return taskInfo(response.Task), nil
}

// watchOffline ends as a wait does, because nothing changes a task meanwhile.
func (c *Client) watchOffline(ctx context.Context, id string, yield func(*TaskInfo, error) bool) {
	if task, err := c.Get(ctx, id); yield(task, err) && err == nil && !task.State.Finished() {
		yield(c.Wait(ctx, id))
	}
}

func (testSupport) NewRunner(ctx context.Context, worker *Worker, backend bridge.Backend) (bridge.Runner, error) {
	options, err := worker.prepare()
	if err != nil {
		return nil, err
	}
	return offlineRunner{context.WithoutCancel(ctx), worker, options.Types, backend}, worker.onStart(ctx)
}

type offlineRunner struct {
	ctx     context.Context
	worker  *Worker
	types   map[string]session.TypeOptions
	backend bridge.Backend
}

func (r offlineRunner) BatchSize(spec *pb.TaskSpec) int {
	options, takes := r.types[spec.Type]
	for key, value := range spec.WorkerLabels {
		takes = takes && r.worker.options.Labels[key] == value
	}
	if !takes || !slices.Contains(r.worker.options.Queues, spec.Queue) {
		return 0
	}
	return max(options.BatchSize, 1)
}

func (r offlineRunner) Run(deliveries []*pb.Delivery) *pb.WorkRequest {
	w := NewWorker(r.worker.options)
	w.handlers, w.middleware, w.backend = r.worker.handlers, r.worker.middleware, r.backend
	defer durable.RestoreSteps(durable.AllowSteps()) // this goroutine belongs to the test
	w.work(w.startOffline(r.ctx, deliveries))
	w.mu.Lock()
	w.waitUntil(session.Never, func() bool { return w.core.Running() == 0 })
	w.mu.Unlock()
	reports := w.takeReports()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.core.OnAcknowledged(reports.FrameNumber)
	w.waitUntil(session.Never, func() bool { return w.hooks == 0 })
	return reports
}

func (r offlineRunner) Stop() { r.worker.onStop(r.ctx) }

func (testSupport) NewTask(ctx context.Context, delivery *pb.Delivery, backend bridge.Backend) (context.Context, context.CancelCauseFunc, func() *pb.WorkRequest) {
	w := NewWorker(WorkerOptions{Logger: slog.Default()})
	w.backend, w.handlers[delivery.Spec.Type] = backend, &handler{}
	run := w.startOffline(context.WithoutCancel(ctx), []*pb.Delivery{delivery})[0]
	own := run.Value.(*taskContext)
	own.task = newTask(w, run)
	context.AfterFunc(ctx, func() { own.end(context.Cause(ctx)) })
	return own.task.setContext(own), func(cause error) { own.end(cmp.Or(cause, context.Canceled)) }, w.takeReports
}

func (testSupport) Flush(task *Task) (map[string]int64, error) {
	reports := &task.context().reports
	if stream := reports.output.Load(); stream != nil {
		if err := stream.Flush(context.Background()); err != nil {
			return nil, err
		}
	}
	reports.mu.Lock()
	defer reports.mu.Unlock()
	if reports.costs == nil {
		return nil, nil
	}
	costs := map[string]int64{}
	for unit, amount := range reports.costs.totals {
		costs[unit] = int64(amount)
	}
	return costs, nil
}

func (testSupport) FollowUps(task *Task) []*pb.TaskSpec {
	task.mu.Lock()
	defer task.mu.Unlock()
	return slices.Clone(task.next)
}

// startOffline gives a new worker a session in which exactly these deliveries have started.
func (w *Worker) startOffline(ctx context.Context, deliveries []*pb.Delivery) []*session.Run {
	w.base = ctx
	w.core = session.New(session.Options{
		Concurrency: len(deliveries), Lease: year, Offline: true, OnFailure: w.onFailure, OnSettled: w.onSettled,
		Types: map[string]session.TypeOptions{deliveries[0].Spec.Type: {BatchSize: len(deliveries)}},
	})
	w.core.OnWelcome(&pb.Welcome{}, 0)
	for _, delivery := range deliveries {
		w.core.OnDelivery(delivery, 0, nil)
	}
	return w.next(w.now())
}

// takeReports merges all unsent frames.
func (w *Worker) takeReports() *pb.WorkRequest {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := &pb.WorkRequest{}
	for now := w.now(); w.core.WantsFrame(now); {
		proto.Merge(all, w.core.Frame(now))
	}
	return all
}
