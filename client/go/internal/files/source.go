package files

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
)

// A Source supplies the content of an upload.
type Source interface {
	// Check finds the problems that show without reading.
	Check() error
	// Open returns the content and its expected size, which is 0 if unknown.
	Open() (content io.ReadCloser, sizeHint int64, err error)
}

// A SourceError is a failure to read the source of a file.
type SourceError struct {
	Name string
	Err  error
}

func (e *SourceError) Error() string {
	return fmt.Sprintf("cannot read the source of %q: %v", e.Name, e.Err)
}

func (e *SourceError) Unwrap() error { return e.Err }

// A Path is a local file.
type Path string

// Check implements Source.
func (p Path) Check() error {
	info, err := os.Stat(string(p))
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("%s is a directory; pass each of its files, or an archive", p)
	case !info.Mode().IsRegular(): // opening and closing a named pipe would end its writer
		return nil
	}
	file, err := os.Open(string(p))
	if err != nil {
		return err
	}
	return file.Close()
}

// Open implements Source.
func (p Path) Open() (io.ReadCloser, int64, error) {
	file, err := os.Open(string(p))
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return file, info.Size(), nil
}

// Bytes is content in memory.
type Bytes []byte

// Check implements Source.
func (Bytes) Check() error { return nil }

// Open implements Source.
func (b Bytes) Open() (io.ReadCloser, int64, error) {
	return io.NopCloser(bytes.NewReader(b)), int64(len(b)), nil
}

// A Stream is a reader of the application. It opens only once, because a second upload would store the empty remainder.
type Stream struct {
	Reader io.Reader
	opened atomic.Bool
}

var errOpened = errors.New("its reader has already been used; call FromReader for each upload, or use FromPath or FromBytes")

// Check implements Source.
func (s *Stream) Check() error {
	if s.Reader == nil {
		return errors.New("its reader is nil")
	}
	if s.opened.Load() {
		return errOpened
	}
	return nil
}

// Open implements Source. Closing the result leaves the application's reader open.
func (s *Stream) Open() (io.ReadCloser, int64, error) {
	if s.opened.Swap(true) {
		return nil, 0, errOpened
	}
	return io.NopCloser(s.Reader), 0, nil
}
