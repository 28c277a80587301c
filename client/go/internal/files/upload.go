package files

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/pb"
)

const (
	// ChunkBytes is the size of the first part, and divides the offsets of all others.
	ChunkBytes = 64 << 10

	partsInFlight = 8
	filesInFlight = 16 // that fit into one request
	abortTimeout  = 2 * time.Second
)

// An Upload is the transfer of one file.
type Upload struct {
	Bytes int // that have been read

	queue string
	id    string // empty unless Abort has to delete it
	done  chan struct{}
	file  *pb.TaskFile
	err   error
}

// Wait returns the complete file.
func (u *Upload) Wait() (*pb.TaskFile, error) {
	<-u.done
	return u.file, u.err
}

// Keep follows Wait, once a task has the file. Abort then skips it.
func (u *Upload) Keep() { u.id = "" }

// An Uploader makes the uploads of one library call. It is not safe for concurrent use.
type Uploader struct {
	Call    Call
	KeepFor time.Duration // 0 for the broker's default
	// The lease, for the outputs of a handler.
	TaskID       string
	FencingToken uint64

	started []*Upload
	slots   chan struct{}
	failure atomic.Pointer[error] // the first one
}

// HasFailed reports whether any upload has failed so far.
func (u *Uploader) HasFailed() bool { return u.failure.Load() != nil }

// Abort deletes the uploads that no task has. It is best effort, because the broker also deletes them when they expire.
func (u *Uploader) Abort(ctx context.Context) {
	for _, upload := range u.started {
		<-upload.done
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	var aborting sync.WaitGroup
	for _, upload := range u.started {
		if upload.id == "" || ctx.Err() != nil {
			continue
		}
		u.slots <- struct{}{}
		aborting.Go(func() {
			_ = u.Call(ctx, "FileService/AbortUpload", &pb.AbortUploadRequest{Queue: upload.queue, FileId: upload.id}, &pb.AbortUploadResponse{})
			<-u.slots
		})
	}
	aborting.Wait()
	u.started = nil
}

// Start reads a source once, and returns when it no longer needs it. It does not wait for the response if the file fits into
// one request. `file` has the name and the content type. After a failure, all later uploads fail with the same error.
func (u *Uploader) Start(ctx context.Context, queue string, file *pb.TaskFile, source Source) *Upload {
	if u.slots == nil {
		u.slots = make(chan struct{}, filesInFlight)
	}
	u.slots <- struct{}{}
	upload := &Upload{queue: queue, done: make(chan struct{})}
	end := func(response *pb.UploadFileResponse, err error) {
		if upload.file, upload.err = response.GetFile(), err; err != nil {
			u.failure.CompareAndSwap(nil, &err)
		} else {
			upload.id = upload.file.GetFileId()
		}
		<-u.slots
		close(upload.done)
	}
	if failure := u.failure.Load(); failure != nil {
		end(nil, *failure)
	} else if last, err := u.sendAllButLast(ctx, upload, file, source); err != nil {
		end(nil, err)
	} else if last.FileId != "" {
		end(u.send(ctx, last))
	} else {
		go func() { end(u.send(ctx, last)) }()
	}
	u.started = append(u.started, upload) // not earlier, because Abort would wait forever after a reader's panic
	return upload
}

// sendAllButLast returns the request that completes the file.
func (u *Uploader) sendAllButLast(ctx context.Context, upload *Upload, file *pb.TaskFile, source Source) (*pb.UploadFileRequest, error) {
	content, sizeHint, err := source.Open()
	if err != nil {
		return nil, &SourceError{file.Name, err}
	}
	defer func() { _ = content.Close() }() // it was only read
	hash := sha256.New()
	read := fill
	if sizeHint == 0 {
		read = fillOrAbandon
	}
	next := func(ctx context.Context, buffer []byte) (*pb.UploadFileRequest, error) {
		data, ended, err := read(ctx, content, buffer)
		if err != nil {
			return nil, &SourceError{file.Name, err}
		}
		request := &pb.UploadFileRequest{
			Queue: upload.queue, FileId: upload.id, Offset: uint64(upload.Bytes), Data: data, Name: file.Name, ContentType: file.ContentType,
			TaskId: u.TaskID, FencingToken: u.FencingToken,
		}
		if u.KeepFor > 0 {
			request.KeepFor = durationpb.New(u.KeepFor)
		}
		upload.Bytes += len(data)
		if hash.Write(data); ended {
			request.Sha256 = hex.EncodeToString(hash.Sum(nil))
		}
		return request, nil
	}
	request, err := next(ctx, make([]byte, ChunkBytes))
	if err != nil {
		return nil, err
	}
	request.SizeHint = uint64(max(sizeHint, 0))
	if request.Sha256 != "" {
		return request, nil
	}
	response, err := u.send(ctx, request)
	if err != nil {
		return nil, err
	}
	upload.id = response.File.GetFileId()
	return u.sendUntilLast(ctx, max(int(response.PartSize), ChunkBytes), next)
}

func (u *Uploader) send(ctx context.Context, request *pb.UploadFileRequest) (*pb.UploadFileResponse, error) {
	response := &pb.UploadFileResponse{}
	return response, u.Call(ctx, "FileService/UploadFile", request, response)
}

// sendUntilLast sends parts concurrently. It returns the last one unsent, once the broker has all others.
func (u *Uploader) sendUntilLast(ctx context.Context, partSize int, next func(context.Context, []byte) (*pb.UploadFileRequest, error)) (*pb.UploadFileRequest, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var sending sync.WaitGroup
	var first sync.Once
	var failure error
	fail := func(err error) { first.Do(func() { failure = err; cancel() }) }
	buffers := make(chan []byte, partsInFlight)
	for range partsInFlight {
		buffers <- nil
	}
	for {
		buffer := <-buffers
		if buffer == nil {
			buffer = make([]byte, partSize)
		}
		request, err := next(ctx, buffer)
		if err != nil {
			fail(err)
		}
		if err != nil || request.Sha256 != "" {
			sending.Wait()
			return request, failure
		}
		sending.Go(func() {
			if _, err := u.send(ctx, request); err != nil {
				fail(err)
			}
			buffers <- buffer
		})
	}
}
