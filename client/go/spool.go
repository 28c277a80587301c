package penstock

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/spool"
)

// SpoolStatus describes a spool directory, including the files of other processes.
type SpoolStatus struct {
	Pending      int   // files that wait for delivery
	PendingBytes int64 // what they count toward SpoolMaxBytes
	Failed       int   // corrupt or rejected files in the subdirectory "failed"
}

func (c *Client) openSpool(options ClientOptions) (err error) {
	maxBytes, timeout := cmp.Or(options.SpoolMaxBytes, 1<<30), cmp.Or(options.SpoolTimeout, time.Second)
	switch {
	case maxBytes < spool.BlockBytes:
		return invalid("SpoolMaxBytes", "must be at least %d, got %d", spool.BlockBytes, maxBytes)
	case timeout < time.Millisecond || timeout > time.Minute:
		return invalid("SpoolTimeout", "must be 1ms to 1m, got %v", timeout)
	case options.SpoolDir == "" && (options.SpoolMaxBytes != 0 || options.SpoolTimeout != 0):
		return invalid("SpoolDir", "is required with SpoolMaxBytes or SpoolTimeout")
	case options.SpoolDir == "":
		return nil
	}
	c.spool, err = spool.Open(spool.Options{
		Dir: options.SpoolDir, MaxBytes: maxBytes, Timeout: timeout, Logger: c.logger,
		Endpoint: strings.Join(c.options.Addresses, ","),
		Send: func(ctx context.Context, request *pb.EnqueueManyRequest) (*pb.EnqueueManyResponse, error) {
			response := &pb.EnqueueManyResponse{}
			return response, c.caller.Call(ctx, "TaskService/EnqueueMany", request, response, false)
		},
	})
	return fromStatus(err)
}

func (c *Client) checkSpool() error {
	if c.spool == nil {
		return fromStatus(status.Error(codes.FailedPrecondition, "the client has no spool; set ClientOptions.SpoolDir"))
	}
	return c.errorOf(c.closing.Err())
}

// EnqueueOrSpool is EnqueueTask with a fallback. If no broker responds within SpoolTimeout, or earlier tasks are still in
// the spool, it syncs the task to SpoolDir and sets Enqueued.Spooled. Any client of that directory delivers the tasks
// later, in order. The call fails with ErrLimit if the spool or its disk is full. A task with files is never spooled.
func (c *Client) EnqueueOrSpool(ctx context.Context, task NewTask) (Enqueued, error) {
	if c.backend != nil {
		return c.EnqueueTask(ctx, task)
	}
	if err := c.checkSpool(); err != nil {
		return Enqueued{}, err
	}
	return c.enqueueOne(ctx, task, (*Client).sendOrSpool)
}

func (c *Client) sendOrSpool(ctx context.Context, specs []*pb.TaskSpec) ([]Enqueued, error) {
	if slices.ContainsFunc(specs, hasFiles) {
		return c.sendOnStream(ctx, specs)
	}
	// The broker would reject a spooled task only after the call has returned.
	for i, spec := range specs {
		if err := checkSpec(spec); err != nil {
			return nil, ofTask(err, i)
		}
	}
	if _, err := encodeTasks(specs); err != nil {
		return nil, err
	}
	ctx, cancel := c.scope(ctx)
	defer cancel()
	response, err := c.spool.Enqueue(ctx, specs)
	if err != nil {
		return nil, c.errorOf(err)
	}
	if response != nil {
		return c.readResults(specs, response.Results)
	}
	spooled := make([]Enqueued, len(specs))
	for i := range spooled {
		spooled[i].Spooled = true
	}
	return spooled, nil
}

// FlushSpool delivers spooled tasks until none is pending. It waits for the broker as long as the context allows. Tasks
// that the broker rejects do not fail the call, but count in SpoolStatus.Failed.
func (c *Client) FlushSpool(ctx context.Context) (SpoolStatus, error) {
	if c.spool != nil {
		ctx, cancel := c.scope(ctx)
		defer cancel()
		if err := c.spool.Flush(ctx); err != nil {
			return SpoolStatus{}, c.errorOf(err)
		}
	}
	return c.SpoolStatus()
}

func (c *Client) flushOwnFiles(ctx context.Context) error {
	ctx, cancel := c.scope(ctx)
	defer cancel()
	return c.errorOf(c.spool.FlushOwnFiles(ctx))
}

// SpoolStatus counts the files in SpoolDir without contacting the broker.
func (c *Client) SpoolStatus() (SpoolStatus, error) {
	if c.backend != nil {
		return SpoolStatus{}, nil
	}
	if err := c.checkSpool(); err != nil {
		return SpoolStatus{}, err
	}
	counts, err := c.spool.Status()
	return SpoolStatus(counts), fromStatus(err)
}
