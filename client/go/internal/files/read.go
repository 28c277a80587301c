package files

import (
	"context"
	"errors"
	"io"
)

// fill is io.ReadFull, except that io.ErrUnexpectedEOF from a truncated source stays an error.
func fill(ctx context.Context, from io.Reader, buffer []byte) (data []byte, ended bool, err error) {
	size := 0
	for size < len(buffer) && err == nil {
		if err := ctx.Err(); err != nil {
			return nil, false, err
		}
		var count int
		count, err = from.Read(buffer[size:])
		size += count
	}
	if err == io.EOF {
		return buffer[:size], true, nil
	}
	return buffer[:size], false, err
}

// fillOrAbandon is fill for a reader that may block. If the context ends, one Read may outlast the call, and keeps the buffer.
func fillOrAbandon(ctx context.Context, from io.Reader, buffer []byte) ([]byte, bool, error) {
	type outcome struct {
		data     []byte
		ended    bool
		err      error
		panicked any
	}
	done := make(chan outcome, 1)
	go func() {
		result := outcome{err: errors.New("its reader called runtime.Goexit")}
		defer func() {
			result.panicked = recover()
			done <- result
		}()
		result.data, result.ended, result.err = fill(ctx, from, buffer)
	}()
	select {
	case <-ctx.Done():
		return nil, false, ctx.Err()
	case result := <-done:
		if result.panicked != nil {
			panic(result.panicked) // on the caller's goroutine, where it fails one attempt instead of the process
		}
		return result.data, result.ended, result.err
	}
}
