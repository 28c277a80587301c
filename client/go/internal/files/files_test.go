package files

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

func randomBytes(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	return data
}

func checksum(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// A fakeBroker has one file.
type fakeBroker struct {
	mu       sync.Mutex
	data     []byte
	file     *pb.TaskFile
	requests int
	aborted  bool
	onPart   func(*pb.UploadFileRequest) error // for parts between the first and the last
}

func (b *fakeBroker) call(_ context.Context, _ string, request, response proto.Message) error {
	if part, ok := request.(*pb.UploadFileRequest); ok && b.onPart != nil && part.Offset > 0 && part.Sha256 == "" {
		if err := b.onPart(part); err != nil {
			return err
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests++
	switch request := request.(type) {
	case *pb.UploadFileRequest:
		end := int(request.Offset) + len(request.Data)
		b.data = append(b.data, make([]byte, max(end-len(b.data), 0))...)
		copy(b.data[request.Offset:], request.Data)
		b.file = &pb.TaskFile{FileId: "id", Size: uint64(end), Sha256: request.Sha256}
		proto.Merge(response, &pb.UploadFileResponse{File: b.file, PartSize: ChunkBytes})
	case *pb.AbortUploadRequest:
		b.aborted = true
	case *pb.ReadFileRequest:
		if request.Offset > 0 && request.FileId != b.file.FileId {
			return errors.New("a later part was not selected by its file's ID")
		}
		data := b.data[request.Offset:]
		proto.Merge(response, &pb.ReadFileResponse{File: b.file, Data: data[:min(len(data), int(request.GetLength()))]})
	}
	return nil
}

func (b *fakeBroker) upload(ctx context.Context, from io.Reader) error {
	uploader := Uploader{Call: b.call}
	_, err := uploader.Start(ctx, "q", &pb.TaskFile{Name: "a"}, &Stream{Reader: from}).Wait()
	if err != nil {
		uploader.Abort(ctx)
	}
	return err
}

func TestContentSurvivesAtEveryBoundary(t *testing.T) {
	for _, size := range []int{0, 1, ChunkBytes - 1, ChunkBytes, ChunkBytes + 1, partBytes, 3*partBytes + 1} {
		broker, data := &fakeBroker{}, randomBytes(size)
		if err := broker.upload(t.Context(), iotest.HalfReader(bytes.NewReader(data))); err != nil || broker.requests != size/ChunkBytes+1 {
			t.Fatalf("%d bytes: %d requests, %v", size, broker.requests, err)
		}
		reader, err := Open(t.Context(), broker.call, &pb.ReadFileRequest{Name: "a"})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(reader); !bytes.Equal(got, data) || err != nil || reader.File.Sha256 != checksum(data) {
			t.Errorf("%d bytes: got %d, %v", size, len(got), err)
		}
		if size <= ChunkBytes { // it reads one byte at a time
			_, err := reader.Seek(0, io.SeekStart)
			if err := errors.Join(err, iotest.TestReader(reader, data)); err != nil {
				t.Error(err)
			}
		}
		reader.Close()
		if _, err := reader.Read(nil); !errors.Is(err, fs.ErrClosed) {
			t.Errorf("after Close: got %v", err)
		}
	}
}

func TestAnUploadReadsOnlyAsFarAsItsPartsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release, data := make(chan struct{}), randomBytes(20*ChunkBytes)
		broker, source := &fakeBroker{onPart: func(*pb.UploadFileRequest) error { <-release; return nil }}, bytes.NewReader(data)
		result := make(chan error)
		go func() { result <- broker.upload(t.Context(), source) }()
		synctest.Wait()
		if read := len(data) - source.Len(); read != (1+partsInFlight)*ChunkBytes {
			t.Errorf("read %d bytes", read)
		}
		close(release)
		if err := <-result; err != nil || !bytes.Equal(broker.data, data) {
			t.Errorf("got %v", err)
		}
	})
}

func TestATruncatedSourceIsAborted(t *testing.T) {
	broker := &fakeBroker{}
	err := broker.upload(t.Context(), io.MultiReader(bytes.NewReader(randomBytes(3*ChunkBytes+1)), iotest.ErrReader(io.ErrUnexpectedEOF)))
	if !errors.Is(err, io.ErrUnexpectedEOF) || broker.file.Sha256 != "" || !broker.aborted {
		t.Errorf("got %v for %v; aborted: %v", err, broker.file, broker.aborted)
	}
}

func TestAStandardReaderHasASizeHintAndIsRewoundAfterAFailure(t *testing.T) {
	reader, hint, tooLarge := bytes.NewReader(randomBytes(3*ChunkBytes)), uint64(0), errors.New("too large")
	uploader := Uploader{Call: func(_ context.Context, _ string, request, _ proto.Message) error {
		hint = request.(*pb.UploadFileRequest).SizeHint
		return tooLarge
	}}
	_, readErr := reader.ReadByte()
	_, err := uploader.Start(t.Context(), "q", &pb.TaskFile{Name: "a"}, &Stream{Reader: reader}).Wait()
	if readErr != nil || err != tooLarge || hint != 3*ChunkBytes-1 || reader.Len() != 3*ChunkBytes-1 {
		t.Errorf("got %v, %v, a hint of %d and %d unread bytes", readErr, err, hint, reader.Len())
	}
}

func TestSmallFilesAreSentConcurrentlyAndAllAreAborted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent, aborted atomic.Int32
		release, full := make(chan struct{}), errors.New("full")
		uploader := Uploader{Call: func(_ context.Context, _ string, request, response proto.Message) error {
			part, ok := request.(*pb.UploadFileRequest)
			if !ok {
				aborted.Add(1)
				return nil
			}
			sent.Add(1)
			if <-release; part.Name == "3" {
				return full
			}
			proto.Merge(response, &pb.UploadFileResponse{File: &pb.TaskFile{FileId: part.Name}})
			return nil
		}}
		go func() {
			defer close(release)
			if synctest.Wait(); sent.Load() != filesInFlight {
				t.Errorf("%d files are in flight", sent.Load())
			}
		}()
		for i := 0; !uploader.HasFailed(); i++ {
			uploader.Start(t.Context(), "q", &pb.TaskFile{Name: fmt.Sprint(i)}, Bytes("x"))
		}
		if uploader.Abort(t.Context()); aborted.Load() != sent.Load()-1 {
			t.Errorf("%d files were sent, and %d aborted", sent.Load(), aborted.Load())
		}
	})
}

func TestAPathMayBeAPipe(t *testing.T) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	broker, data, uploaded := &fakeBroker{}, randomBytes(3*ChunkBytes+1), make(chan error)
	go func() {
		uploader := Uploader{Call: broker.call}
		_, err := uploader.Start(t.Context(), "q", &pb.TaskFile{Name: "a"}, Path(fmt.Sprint("/dev/fd/", reader.Fd()))).Wait()
		uploaded <- err
	}()
	_, err = writer.Write(data) // more than the pipe holds, so the path is open when it returns
	if err := errors.Join(err, writer.Close(), <-uploaded, reader.Close()); err != nil || !bytes.Equal(broker.data, data) {
		t.Errorf("got %d bytes, %v", len(broker.data), err)
	}
}

func TestAPathThatChangesIsNotStored(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a")
	if err := os.WriteFile(path, randomBytes(20*ChunkBytes), 0o600); err != nil {
		t.Fatal(err)
	}
	broker := &fakeBroker{onPart: func(*pb.UploadFileRequest) error { return os.Truncate(path, 0) }}
	uploader := Uploader{Call: broker.call}
	if _, err := uploader.Start(t.Context(), "q", &pb.TaskFile{Name: "a"}, Path(path)).Wait(); err == nil || !strings.Contains(err.Error(), "changed while") || broker.file.Sha256 != "" {
		t.Errorf("got %v for %v", err, broker.file)
	}
}

func TestAFailedPartEndsAnUploadWhoseReaderIsBlocked(t *testing.T) {
	blocked, writer := io.Pipe()
	defer writer.Close()
	full := errors.New("full")
	broker := &fakeBroker{onPart: func(*pb.UploadFileRequest) error { return full }}
	if err := broker.upload(t.Context(), io.MultiReader(bytes.NewReader(randomBytes(2*ChunkBytes)), blocked)); err != full || !broker.aborted {
		t.Errorf("got %v; aborted: %v", err, broker.aborted)
	}
}

func storedFile(data []byte) *fakeBroker {
	return &fakeBroker{data: slices.Clone(data), file: &pb.TaskFile{FileId: "id", Size: uint64(len(data)), Sha256: checksum(data)}}
}

func TestASeekRequestsOnlyItsPart(t *testing.T) {
	data := randomBytes(6 * partBytes)
	broker, got := storedFile(data), make([]byte, 10)
	reader, err := Open(t.Context(), broker.call, &pb.ReadFileRequest{Name: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	at, seekErr := reader.Seek(-3*partBytes+5, io.SeekEnd)
	if _, err := io.ReadFull(reader, got); errors.Join(seekErr, err) != nil || !bytes.Equal(got, data[at:at+10]) || broker.requests != 2 || len(reader.fetches) != 0 {
		t.Errorf("got %v, %v after %d requests", seekErr, err, broker.requests)
	}
}

func TestACorruptDownloadIsIncompleteAndLeavesItsPathUnchanged(t *testing.T) {
	data, path := randomBytes(2*partBytes+1), filepath.Join(t.TempDir(), "a")
	if err := os.WriteFile(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	flipped, shortened := storedFile(data), storedFile(data)
	flipped.data[5]++
	shortened.data = data[:2*partBytes]
	for _, broker := range []*fakeBroker{flipped, shortened, storedFile(data)} {
		reader, err := Open(t.Context(), broker.call, &pb.ReadFileRequest{Name: "a"})
		if err != nil {
			t.Fatal(err)
		}
		err = Save(path, io.LimitReader(reader, int64(len(data)))) // like http.ServeContent, it never reads io.EOF
		reader.Close()
		want, intact := []byte("old"), broker != flipped && broker != shortened
		if intact {
			want = data
		}
		var corrupt *CorruptError
		saved, readErr := os.ReadFile(path)
		entries, listErr := os.ReadDir(filepath.Dir(path))
		if errors.As(err, &corrupt) == intact || !bytes.Equal(saved, want) || len(entries) != 1 {
			t.Errorf("got %v, %d bytes, %v, %v, %v", err, len(saved), entries, readErr, listErr)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("got %v, %v", info, err)
	}
}

func TestSaveKeepsLinksDevicesAndPermissions(t *testing.T) {
	directory := t.TempDir()
	link, target, save := filepath.Join(directory, "link"), filepath.Join(directory, "target"), func(path string) error {
		return Save(path, bytes.NewReader([]byte("new")))
	}
	if err := os.Symlink("target", link); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{link: "broken symbolic link", directory: "include the name", "": `cannot write ""`} {
		if err := save(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v", path, err)
		}
	}
	if err := errors.Join(os.WriteFile(target, nil, 0o600), os.Chmod(target, 0o666), save(link)); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(target); err != nil || info.Size() != 3 || info.Mode().Perm() != 0o666 {
		t.Errorf("got %v, %v", info, err)
	}
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	saveErr := errors.Join(save(fmt.Sprint("/dev/fd/", writer.Fd())), writer.Close())
	if got, err := io.ReadAll(reader); errors.Join(saveErr, err, reader.Close()) != nil || string(got) != "new" {
		t.Errorf("a pipe: got %q, %v, %v", got, saveErr, err)
	}
}
