package main

import (
	"bufio"
	"bytes"
	"context"
	"log"
	"log/slog"
	"net/http"
	"os"

	"penstock.internal/penstock"
)

// startPenstock runs one task per stream in a real worker. read reports whether the task has completed.
func startPenstock(l *load, read func(*penstock.Client, string, *stream) bool) {
	ctx, logger := context.Background(), slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: *address}))
	worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: *address, Concurrency: len(l.streams), Logger: logger})
	writer := penstock.Define[int, any]("streams", "write")
	writer.Handle(worker, func(ctx context.Context, task *penstock.Task, index int) (any, error) {
		l.streams[index].write(func(item string) { check(task.Emit(ctx, item)) })
		return nil, nil
	})
	check(worker.Start(ctx))
	for _, s := range l.streams {
		id := must(writer.Enqueue(ctx, client, s.index))
		l.ended.Go(func() {
			if !read(client, id, s) || !s.isComplete() {
				log.Fatalf("stream %d ended early, after %d items", s.index, s.received)
			}
		})
	}
}

func readGRPC(client *penstock.Client, id string, s *stream) bool {
	for event, err := range client.Stream(context.Background(), id, 0) {
		check(err)
		if event.Kind != penstock.OutputItem {
			return event.Kind == penstock.OutputEnd && event.Task.State == penstock.Completed
		}
		s.receive(bytes.Trim(event.Value, `"`))
	}
	return false
}

// readSSE uses a connection of its own, like a browser.
func readSSE(client *penstock.Client, id string, s *stream) bool {
	response := must(http.Get(must(client.StreamLink(context.Background(), id, 0)).URL))
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		log.Fatalf("stream %d: %s", s.index, response.Status)
	}
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if _, value, isItem := bytes.Cut(lines.Bytes(), []byte(`"value":"`)); isItem {
			s.receive(value[:bytes.IndexByte(value, '"')])
		} else if bytes.HasPrefix(lines.Bytes(), []byte("data:")) {
			return bytes.Contains(lines.Bytes(), []byte(`"completed"`))
		}
	}
	check(lines.Err())
	return false
}
