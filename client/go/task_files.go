package penstock

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/files"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/session"
)

func filesByName(inputs []*pb.TaskFile) map[string]File {
	byName := make(map[string]File, len(inputs))
	for _, file := range inputs {
		byName[file.Name] = fileOf(file)
	}
	return byName
}

// Open opens an input file by its name. Returning the ErrNotFound for a missing input rejects the task.
func (t *Task) Open(ctx context.Context, name string) (*FileReader, error) {
	if _, found := t.Files[name]; !found {
		message := fmt.Sprintf("the task has no input file %q; its inputs are %q", name, slices.Sorted(maps.Keys(t.Files)))
		return nil, rejecting(&Error{Message: message, code: codes.NotFound, kind: ErrNotFound})
	}
	return t.OpenFile(ctx, t.Files[name])
}

// OpenFile opens any file that some task still has, such as one in the payload or in the result of a child.
func (t *Task) OpenFile(ctx context.Context, file File) (*FileReader, error) {
	if file.FileID == "" {
		return nil, rejecting(invalid("file", "has no FileID; pass a File from Task.Files, Task.Attach or the result of a child"))
	}
	selector := &pb.ReadFileRequest{TaskId: t.ID, FencingToken: t.FencingToken, FileId: file.FileID}
	if files.CheckName(file.Name) == nil { // for error messages
		selector.Name = file.Name
	}
	reader, err := openFile(ctx, t.fileCall, selector)
	if err == nil { // the same content may have several names
		reader.Name, reader.ContentType = file.Name, file.ContentType
	}
	return reader, err
}

// DownloadTo saves an input file under a path; see Open. After a failure, the path is unchanged.
func (t *Task) DownloadTo(ctx context.Context, name, path string) error {
	reader, err := t.Open(ctx, name)
	if err != nil {
		return err
	}
	return reader.saveAndClose(path)
}

// DownloadFileTo is DownloadTo for a File; see OpenFile.
func (t *Task) DownloadFileTo(ctx context.Context, file File, path string) error {
	reader, err := t.OpenFile(ctx, file)
	if err != nil {
		return err
	}
	return reader.saveAndClose(path)
}

// Attach stores an output file, which is published when the task completes. It replaces an earlier one with the same name.
// If the attempt does not complete, the file is dropped, unless its Step or a later checkpoint was stored. Inside a Step,
// pass the body's context. Returning the error for an invalid name or an oversized file rejects the task. So does a handler
// or body that returns without an error while one of its calls of Attach is still running.
func (t *Task) Attach(ctx context.Context, name string, source FileSource) (File, error) {
	file, content, err := describeFile(name, source)
	if err != nil {
		return File{}, rejecting(invalid("files", "%v", err))
	}
	attaching, call := &t.context().reports.attaching, &attachCall{ctx, name}
	attaching.CompareAndSwap(nil, &sync.Map{})
	attaching.Load().Store(call, nil)
	defer attaching.Load().Delete(call)
	uploader := files.Uploader{Call: t.fileCall, TaskID: t.ID, FencingToken: t.FencingToken}
	if content != nil {
		if err := content.Check(); err != nil {
			return File{}, fileError(&files.SourceError{Name: name, Err: err})
		}
		file, err = uploader.Start(ctx, t.run.Delivery.Spec.Queue, file, content).Wait()
	}
	if err == nil {
		err = t.attach(ctx, file)
	}
	if err != nil {
		uploader.Call = t.worker.call // also works after the attempt has ended
		uploader.Abort(ctx)
		return File{}, cmp.Or(context.Cause(ctx), fileError(err))
	}
	return fileOf(file), nil
}

type attachCall struct {
	ctx  context.Context
	name string
}

// checkAttached fails if a step's body, or with nil the handler, would lose a file by ending now. It ignores cancelled calls.
func (t *Task) checkAttached(body *durable.Body) error {
	for key := range t.context().reports.attaching.Load().Range {
		if call := key.(*attachCall); call.ctx.Err() == nil && (body == nil || t.journal().BodyOf(call.ctx) == body) {
			return rejecting(invalid("files", "the handler or step returned while Attach of %q was running; wait for Attach, and with an io.Pipe, move the writer to the goroutine", call.name))
		}
	}
	return nil
}

func (t *Task) attach(ctx context.Context, file *pb.TaskFile) (err error) {
	if err := t.flushCheckpoint(ctx); err != nil {
		return err
	}
	request := &pb.AttachFileRequest{TaskId: t.ID, FencingToken: t.FencingToken, File: file}
	if journal := t.context().journal.Load(); journal != nil {
		if request.Step, err = journal.AttachingStep(ctx); err != nil {
			return err
		}
	}
	return t.fileCall(ctx, "FileService/AttachFile", request, &pb.AttachFileResponse{})
}

// flushCheckpoint waits until the broker has the last checkpoint, which would otherwise keep a file that follows it.
func (t *Task) flushCheckpoint(ctx context.Context) error {
	var checkpoint []byte
	t.worker.tell(func(*session.Core) { checkpoint, _ = t.run.Checkpoint() })
	if checkpoint == nil && t.context().reports.output.Load() == nil {
		return nil
	}
	stream, err := t.openOutput()
	if err != nil {
		return err
	}
	return stream.Flush(ctx)
}

// fileCall implements files.Call with the task's lease.
func (t *Task) fileCall(ctx context.Context, method string, request, response proto.Message) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err := t.context().reports.endedWith(); err != nil {
		return err
	}
	err := t.worker.call(ctx, method, request, response)
	_, isRead := request.(*pb.ReadFileRequest)
	switch code := status.Code(err); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case code == codes.InvalidArgument || code == codes.NotFound && isRead:
		return rejecting(fromStatus(err).(*Error))
	}
	return stepHost{t}.Abort(err)
}

// rejecting makes an error reject the task if its handler returns it.
func rejecting(err *Error) *Error {
	err.cause = Reject(err.kind)
	return err
}
