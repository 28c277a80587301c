package files

import (
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// isDeleted reports whether a part has found no upload. The broker deletes an upload when it rejects another part, whose
// response has the reason.
func isDeleted(err error) bool { return status.Code(err) == codes.NotFound }

// A firstFailure keeps the error that explains why concurrent parts have failed.
type firstFailure struct {
	mu  sync.Mutex
	err error
}

func (f *firstFailure) add(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil || isDeleted(f.err) {
		f.err = err
	}
}

func (f *firstFailure) get() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}
