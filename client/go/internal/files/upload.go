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
	abortTimeout  = 2 * time.Second
)

// An Uploader makes the uploads of one library call. It must not be copied, and is not safe for concurrent use.
type Uploader struct {
	Call    Call
	KeepFor time.Duration // 0 for the broker's default
	// The lease, for the outputs of a handler.
	TaskID       string
	FencingToken uint64

	mu      sync.Mutex // for the goroutines of UploadAll
	started []*pb.AbortUploadRequest
}

// HasStarted reports whether the broker holds any upload of this Uploader.
func (u *Uploader) HasStarted() bool { return len(u.started) > 0 }

// Abort deletes the uploads that no task has. It is best effort, because the broker also deletes them when they expire.
func (u *Uploader) Abort(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	for _, request := range u.started {
		if u.Call(ctx, "FileService/AbortUpload", request, &pb.AbortUploadResponse{}) != nil && ctx.Err() != nil {
			break
		}
	}
	u.started = nil
}

// A Job is one file of UploadAll.
type Job struct {
	Queue  string
	File   *pb.TaskFile // its name and content type, and the complete file after the upload
	Source Source
}

// Upload returns the complete file. `file` has its name and content type.
func (u *Uploader) Upload(ctx context.Context, queue string, file *pb.TaskFile, source Source) (*pb.TaskFile, error) {
	last, err := u.sendAllButLast(ctx, Job{queue, file, source})
	if err != nil {
		return nil, err
	}
	response, err := u.send(ctx, last)
	return response.File, err
}

// UploadAll reads the sources in order, but does not wait for the last response of a file before it reads the next one. It
// returns the index of the first job that has failed.
func (u *Uploader) UploadAll(ctx context.Context, jobs []Job) (int, error) {
	var sending sync.WaitGroup
	var failed atomic.Bool
	failures, slots := make([]error, len(jobs)), make(chan struct{}, partsInFlight)
	for i := range jobs {
		if slots <- struct{}{}; failed.Load() {
			break
		}
		last, err := u.sendAllButLast(ctx, jobs[i])
		if err != nil {
			failures[i] = err
			break
		}
		sending.Go(func() {
			response, err := u.send(ctx, last)
			if jobs[i].File, failures[i] = response.File, err; err != nil {
				failed.Store(true)
			}
			<-slots
		})
	}
	sending.Wait()
	for i, err := range failures {
		if err != nil {
			return i, err
		}
	}
	return 0, nil
}

// sendAllButLast reads a source once, and returns the request that completes its file.
func (u *Uploader) sendAllButLast(ctx context.Context, job Job) (*pb.UploadFileRequest, error) {
	queue, file := job.Queue, job.File
	content, sizeHint, err := job.Source.Open()
	if err != nil {
		return nil, &SourceError{file.Name, err}
	}
	defer func() { _ = content.Close() }() // it was only read
	hash, fileID, offset := sha256.New(), "", uint64(0)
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
			Queue: queue, FileId: fileID, Offset: offset, Data: data, Name: file.Name, ContentType: file.ContentType,
			TaskId: u.TaskID, FencingToken: u.FencingToken,
		}
		if u.KeepFor > 0 {
			request.KeepFor = durationpb.New(u.KeepFor)
		}
		offset += uint64(len(data))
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
	fileID = response.File.GetFileId()
	return u.sendUntilLast(ctx, max(int(response.PartSize), ChunkBytes), next)
}

func (u *Uploader) send(ctx context.Context, request *pb.UploadFileRequest) (*pb.UploadFileResponse, error) {
	response := &pb.UploadFileResponse{}
	err := u.Call(ctx, "FileService/UploadFile", request, response)
	if err == nil && request.FileId == "" {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.started = append(u.started, &pb.AbortUploadRequest{Queue: request.Queue, FileId: response.File.GetFileId()})
	}
	return response, err
}

// sendUntilLast sends parts concurrently. It returns the last one unsent, once the broker has all others.
func (u *Uploader) sendUntilLast(ctx context.Context, partSize int, next func(context.Context, []byte) (*pb.UploadFileRequest, error)) (*pb.UploadFileRequest, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var sending sync.WaitGroup
	var failure firstFailure
	buffers := make(chan []byte, partsInFlight)
	for range partsInFlight {
		buffers <- nil
	}
	for {
		buffer := <-buffers
		if failure.get() != nil {
			break
		}
		if buffer == nil {
			buffer = make([]byte, partSize)
		}
		request, err := next(ctx, buffer)
		if err != nil {
			failure.add(err)
			break
		}
		if request.Sha256 != "" {
			sending.Wait()
			return request, failure.get()
		}
		sending.Go(func() {
			if _, err := u.send(ctx, request); err != nil {
				if failure.add(err); !isDeleted(err) {
					cancel()
				}
			}
			buffers <- buffer
		})
	}
	if !isDeleted(failure.get()) {
		cancel()
	}
	sending.Wait()
	return nil, failure.get()
}
