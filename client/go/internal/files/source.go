package files

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
)

// A Source supplies the content of an upload.
type Source interface {
	// Check finds the problems that show without reading.
	Check() error
	// Open returns the content and its expected size, which is 0 if unknown. Content with a size never blocks a Read.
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
	if info, err := os.Stat(string(p)); err == nil && !info.Mode().IsRegular() {
		reader, writer := io.Pipe()
		go func() { writer.CloseWithError(p.copyTo(writer)) }() // opening a named pipe waits for its writer
		return reader, 0, nil
	}
	file, err := os.Open(string(p))
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return openedPath{file, info}, info.Size(), nil
}

func (p Path) copyTo(writer io.Writer) error {
	file, err := os.Open(string(p))
	if err != nil {
		return err
	}
	_, err = io.Copy(writer, file)
	return errors.Join(err, file.Close())
}

// An openedPath fails at its end if the file has changed, because a mixture or a prefix would look like complete content.
type openedPath struct {
	file   *os.File
	opened os.FileInfo
}

func (o openedPath) Read(into []byte) (int, error) {
	count, err := o.file.Read(into)
	if err != io.EOF || o.opened.Size() == 0 { // such as a file in /proc
		return count, err
	}
	info, err := o.file.Stat()
	if err != nil {
		return count, err
	}
	if info.Size() != o.opened.Size() || !info.ModTime().Equal(o.opened.ModTime()) {
		return count, fmt.Errorf("%s changed while it was read; finish writing it first, or pass a copy", o.file.Name())
	}
	return count, io.EOF
}

func (o openedPath) Close() error { return o.file.Close() }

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
	if position, size := extent(s.Reader); size > 0 && position >= size {
		return errors.New("its reader is at its end, so the file would be empty; seek to the start first, or use FromPath or FromBytes")
	}
	return nil
}

// extent returns the position and the size of a standard reader, or zeros if they are unknown.
func extent(reader io.Reader) (position, size int64) {
	switch reader := reader.(type) {
	case *bytes.Buffer:
		return 0, int64(reader.Len())
	case *bytes.Reader:
		return reader.Size() - int64(reader.Len()), reader.Size()
	case *strings.Reader:
		return reader.Size() - int64(reader.Len()), reader.Size()
	case *os.File:
		if info, err := reader.Stat(); err == nil && info.Mode().IsRegular() {
			if position, err := reader.Seek(0, io.SeekCurrent); err == nil {
				return position, info.Size()
			}
		}
	}
	return 0, 0
}

// Open implements Source. Closing the result leaves the application's reader open.
func (s *Stream) Open() (io.ReadCloser, int64, error) {
	if err := s.Check(); err != nil { // an earlier file of the call may have the same reader
		return nil, 0, err
	}
	if s.opened.Swap(true) {
		return nil, 0, errOpened
	}
	position, size := extent(s.Reader)
	return openedStream{s.Reader, position}, size - position, nil
}

type openedStream struct {
	io.Reader
	start int64
}

// Close rewinds a standard reader after a partial read, so that a retry does not store only the remainder.
func (o openedStream) Close() (err error) {
	if seeker, ok := o.Reader.(io.Seeker); ok {
		if position, size := extent(o.Reader); position < size {
			_, err = seeker.Seek(o.start, io.SeekStart)
		}
	}
	return err
}
