package files

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

const (
	partBytes  = 1 << 20
	partsAhead = 2
)

// A CorruptError reports content that does not match the size or checksum of its file.
type CorruptError struct{ Name, Mismatch string }

func (e *CorruptError) Error() string {
	return fmt.Sprintf("the file %q is corrupt: its content does not match its %s", e.Name, e.Mismatch)
}

// A Reader downloads a file in aligned parts. It verifies the checksum before it returns any byte of the last part, unless
// a seek has skipped an earlier one. Only Close is safe for concurrent use.
type Reader struct {
	File *pb.TaskFile

	ctx      context.Context
	cancel   context.CancelFunc
	closed   atomic.Bool
	call     Call
	selector *pb.ReadFileRequest

	position int64
	index    int64 // of the part in data
	data     []byte
	fetches  map[int64]*fetch // by index
	hash     hash.Hash
	hashed   int64 // the number of parts in hash
	corrupt  error
}

// A fetch is the request for one part.
type fetch struct {
	cancel   context.CancelFunc
	done     chan struct{}
	response pb.ReadFileResponse
	err      error
}

// Open reads the first part of the file that a request selects. The context applies until Close.
func Open(ctx context.Context, call Call, selector *pb.ReadFileRequest) (*Reader, error) {
	r := &Reader{call: call, selector: selector, fetches: map[int64]*fetch{}, hash: sha256.New()}
	r.ctx, r.cancel = context.WithCancel(ctx)
	first, err := r.await(0)
	if err == nil {
		// The name may select another file later.
		r.File, r.selector = first.File, proto.Clone(selector).(*pb.ReadFileRequest)
		r.selector.Name, r.selector.FileId = "", first.File.GetFileId()
		err = r.accept(0, first.Data)
	}
	if err != nil {
		r.cancel()
		return nil, err
	}
	return r, nil
}

func (r *Reader) size() int64 { return int64(r.File.GetSize()) }

func (r *Reader) start(index int64) *fetch {
	if started := r.fetches[index]; started != nil {
		return started
	}
	request := proto.Clone(r.selector).(*pb.ReadFileRequest)
	request.Offset, request.Length = uint64(index*partBytes), proto.Uint32(partBytes)
	ctx, cancel := context.WithCancel(r.ctx)
	f := &fetch{cancel: cancel, done: make(chan struct{})}
	r.fetches[index] = f
	go func() {
		defer close(f.done)
		defer cancel()
		f.err = r.call(ctx, "FileService/ReadFile", request, &f.response)
	}()
	return f
}

func (r *Reader) await(index int64) (*pb.ReadFileResponse, error) {
	f := r.start(index)
	<-f.done
	delete(r.fetches, index)
	return &f.response, f.err
}

// load makes a part the current one. It reads ahead only in a sequence, so that a seek costs one request.
func (r *Reader) load(index int64) error {
	for other, f := range r.fetches {
		if other < index || other > index+partsAhead {
			f.cancel()
			delete(r.fetches, other)
		}
	}
	if index == r.index+1 {
		for ahead := index; ahead <= index+partsAhead && ahead*partBytes < r.size(); ahead++ {
			r.start(ahead)
		}
	}
	response, err := r.await(index)
	if err != nil {
		return err
	}
	return r.accept(index, response.Data)
}

func (r *Reader) accept(index int64, data []byte) error {
	remaining := r.size() - index*partBytes
	if int64(len(data)) != min(remaining, partBytes) {
		r.corrupt = &CorruptError{r.File.GetName(), "size"}
	} else if index == r.hashed {
		r.hash.Write(data)
		r.hashed++
		if remaining <= partBytes && hex.EncodeToString(r.hash.Sum(nil)) != r.File.GetSha256() {
			r.corrupt = &CorruptError{r.File.GetName(), "SHA-256"}
		}
	}
	r.index, r.data = index, data
	return r.corrupt
}

// Read implements io.Reader.
func (r *Reader) Read(into []byte) (int, error) {
	switch {
	case r.closed.Load():
		return 0, fs.ErrClosed
	case r.corrupt != nil:
		return 0, r.corrupt
	case r.position >= r.size():
		return 0, io.EOF
	}
	if index := r.position / partBytes; index != r.index {
		if err := r.load(index); err != nil {
			return 0, err
		}
	}
	count := copy(into, r.data[r.position%partBytes:])
	r.position += int64(count)
	return count, nil
}

// Seek implements io.Seeker, without a request.
func (r *Reader) Seek(offset int64, whence int) (int64, error) {
	switch {
	case r.closed.Load():
		return 0, fs.ErrClosed
	case whence == io.SeekCurrent:
		offset += r.position
	case whence == io.SeekEnd:
		offset += r.size()
	case whence != io.SeekStart:
		return 0, fmt.Errorf("penstock: cannot seek with whence %d", whence)
	}
	if offset < 0 {
		return 0, errors.New("penstock: cannot seek before the start of a file")
	}
	r.position = offset
	return offset, nil
}

// Close cancels the requests in flight.
func (r *Reader) Close() {
	r.closed.Store(true)
	r.cancel()
}
