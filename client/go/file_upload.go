package penstock

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/enqueue"
	"penstock.internal/penstock/internal/files"
	"penstock.internal/penstock/internal/pb"
)

// fileCall implements files.Call.
func (c *Client) fileCall(ctx context.Context, method string, request, response proto.Message) error {
	if err := ctx.Err(); err != nil {
		return c.errorOf(status.FromContextError(err).Err())
	}
	return c.invoke(ctx, method, request, response, false)
}

// newUploader takes 0 for the broker's default.
func (c *Client) newUploader(keepFor time.Duration) *files.Uploader {
	return &files.Uploader{Call: c.fileCall, KeepFor: keepFor}
}

// A startedFile is an upload, and the place of its file.
type startedFile struct {
	*files.Upload
	task int // for errors
	slot **pb.TaskFile
}

// startUploads reads the sources of tasks, whose specs then need finishUploads. It checks all tasks and sources before it
// sends anything.
func startUploads(ctx context.Context, uploader *files.Uploader, tasks []NewTask, specs []*pb.TaskSpec) ([]startedFile, error) {
	var started []startedFile
	var sources []files.Source
	for i, task := range tasks {
		for _, option := range task.Options {
			if option.upload == nil {
				continue
			}
			if err := option.upload.content.Check(); err != nil {
				return nil, ofTask(fileError(&files.SourceError{Name: option.upload.file.Name, Err: err}), i)
			}
			started = append(started, startedFile{task: i, slot: &specs[i].Files[slices.Index(specs[i].Files, option.upload.file)]})
			sources = append(sources, option.upload.content)
		}
	}
	if len(started) == 0 {
		return nil, nil
	}
	for i, spec := range specs {
		if err := checkSpec(spec); err != nil {
			return nil, ofTask(err, i)
		}
	}
	for i, file := range started {
		started[i].Upload = uploader.Start(ctx, specs[file.task].Queue, *file.slot, sources[i])
	}
	return started, nil
}

// finishUploads waits for uploads, and puts their files into the specs.
func finishUploads(ctx context.Context, started []startedFile) error {
	for _, one := range started {
		file, err := one.Wait()
		switch _, ofSource := err.(*files.SourceError); {
		case ofSource && ctx.Err() != nil:
			return fromStatus(status.Error(status.FromContextError(ctx.Err()).Code(), err.Error()))
		case ofSource:
			return ofTask(fileError(err), one.task)
		case err != nil:
			return err
		}
		*one.slot = file
	}
	return nil
}

// uploadFiles completes the files of specs, which were made of tasks.
func uploadFiles(ctx context.Context, uploader *files.Uploader, tasks []NewTask, specs []*pb.TaskSpec) error {
	started, err := startUploads(ctx, uploader, tasks, specs)
	if err != nil {
		return err
	}
	return finishUploads(ctx, started)
}

// enqueueWithFiles uploads the files of tasks and enqueues them.
func (c *Client) enqueueWithFiles(ctx context.Context, tasks []NewTask, specs []*pb.TaskSpec, send transport) ([]Enqueued, error) {
	uploader := c.newUploader(0)
	if err := uploadFiles(ctx, uploader, tasks, specs); err != nil {
		uploader.Abort(ctx)
		return nil, err
	}
	enqueued, err := c.enqueue(ctx, specs, send)
	if err != nil && !enqueue.MayBeStored(err) {
		uploader.Abort(ctx)
	}
	return enqueued, err
}
