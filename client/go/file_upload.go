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

// uploadFiles completes the files of specs, which were made of tasks. It checks all tasks and sources before it sends anything.
func uploadFiles(ctx context.Context, uploader *files.Uploader, tasks []NewTask, specs []*pb.TaskSpec) error {
	type place struct{ task, file int }
	var jobs []files.Job
	var places []place
	for i, task := range tasks {
		for _, option := range task.Options {
			if option.upload == nil {
				continue
			}
			if err := option.upload.content.Check(); err != nil {
				return ofTask(fileError(&files.SourceError{Name: option.upload.file.Name, Err: err}), i)
			}
			jobs = append(jobs, files.Job{Queue: specs[i].Queue, File: option.upload.file, Source: option.upload.content})
			places = append(places, place{i, slices.Index(specs[i].Files, option.upload.file)})
		}
	}
	if len(jobs) == 0 {
		return nil
	}
	for i, spec := range specs {
		if err := checkSpec(spec); err != nil {
			return ofTask(err, i)
		}
	}
	failed, err := uploader.UploadAll(ctx, jobs)
	switch _, ofSource := err.(*files.SourceError); {
	case ofSource && ctx.Err() != nil:
		return fromStatus(status.Error(status.FromContextError(ctx.Err()).Code(), err.Error()))
	case ofSource:
		return ofTask(fileError(err), places[failed].task)
	case err != nil:
		return err
	}
	for i, at := range places {
		specs[at.task].Files[at.file] = jobs[i].File
	}
	return nil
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
