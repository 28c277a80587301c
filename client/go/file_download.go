package penstock

import (
	"context"
	"io"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/files"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// FileOptions select a file of a task.
type FileOptions struct {
	// Input selects an input. Default: an output.
	Input bool
}

// A FileReader streams a file from the broker, until Close or the end of the context that opened it. If it reads every part
// in order, it verifies the checksum before it returns the last part, and fails with ErrCorrupt.
type FileReader struct {
	File
	reader *files.Reader
}

var _ io.ReadSeekCloser = (*FileReader)(nil)

func openFile(ctx context.Context, call files.Call, selector *pb.ReadFileRequest) (*FileReader, error) {
	reader, err := files.Open(ctx, call, selector)
	if err != nil {
		return nil, fileError(err)
	}
	return &FileReader{fileOf(reader.File), reader}, nil
}

// Read implements io.Reader.
func (r *FileReader) Read(into []byte) (int, error) {
	count, err := r.reader.Read(into)
	return count, fileError(err)
}

// Seek implements io.Seeker.
func (r *FileReader) Seek(offset int64, whence int) (int64, error) {
	return r.reader.Seek(offset, whence)
}

// Close ends the download. It always returns nil.
func (r *FileReader) Close() error {
	r.reader.Close()
	return nil
}

func (r *FileReader) saveAndClose(path string) error {
	defer r.reader.Close()
	return files.Save(path, r)
}

// OpenFile opens an output of a task, or an input with FileOptions. It does not wait: the outputs of an unfinished task
// cause ErrState. The client's timeout applies to each part of 1 MiB.
func (c *Client) OpenFile(ctx context.Context, id, name string, options ...FileOptions) (*FileReader, error) {
	if err := files.CheckName(name); err != nil {
		return nil, invalid("name", "%v", err)
	}
	return openFile(ctx, c.fileCall, &pb.ReadFileRequest{TaskId: id, Name: name, Input: last(options).Input})
}

// Download copies a file of a task to a writer; see OpenFile.
func (c *Client) Download(ctx context.Context, id, name string, to io.Writer, options ...FileOptions) error {
	file, err := c.OpenFile(ctx, id, name, options...)
	if err != nil {
		return err
	}
	defer file.reader.Close()
	_, err = io.Copy(to, file)
	return err
}

// DownloadTo saves a file of a task under a path; see OpenFile. After a failure, the path is unchanged.
func (c *Client) DownloadTo(ctx context.Context, id, name, path string, options ...FileOptions) error {
	file, err := c.OpenFile(ctx, id, name, options...)
	if err != nil {
		return err
	}
	return file.saveAndClose(path)
}

// A FileLink is an expiring signed URL that downloads one file without a token.
type FileLink struct {
	URL        string `api:"url"`
	ExpireTime time.Time
}

// FileLink creates a link to a file of a task, which need not be finished. A lifetime of 0 means 24 h.
func (c *Client) FileLink(ctx context.Context, id, name string, lifetime time.Duration, options ...FileOptions) (*FileLink, error) {
	if err := files.CheckName(name); err != nil {
		return nil, invalid("name", "%v", err)
	}
	request := &pb.CreateFileLinkRequest{TaskId: id, Name: name, Input: last(options).Input}
	if lifetime != 0 {
		request.Lifetime = durationpb.New(lifetime)
	}
	response, err := ask[pb.CreateFileLinkResponse](ctx, c, "FileService/CreateFileLink", request)
	if err != nil {
		return nil, err
	}
	link := &FileLink{}
	shape.Read(response, link)
	return link, nil
}
