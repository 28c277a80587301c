// The driver lets the kit of tests/languages play its cases with this library. It does what the kit says, with the public
// API alone; tests/languages/README.md has the protocol.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock"
)

type driver struct {
	out     sync.Mutex
	runs    *runs
	over    chan struct{} // the kit has gone
	mu      sync.Mutex
	clients map[string]*penstock.Client
	workers map[string]*penstock.Worker
	stopped map[string]bool // by the kit
	watches map[int]*watch
}

// A watch or subscription.
type watch struct {
	cancel context.CancelFunc
	ended  chan struct{}
}

func main() {
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, nil)))
	d := &driver{
		over: make(chan struct{}), clients: map[string]*penstock.Client{}, workers: map[string]*penstock.Worker{},
		stopped: map[string]bool{}, watches: map[int]*watch{},
	}
	d.runs = &runs{driver: d, orders: map[int]chan object{}}
	var all sync.WaitGroup
	for lines := bufio.NewReader(os.Stdin); ; {
		line, err := lines.ReadString('\n')
		if errors.Is(err, io.EOF) {
			break
		}
		check(err)
		decoder := json.NewDecoder(strings.NewReader(line))
		decoder.UseNumber()
		request := object{}
		check(decoder.Decode(&request))
		if _, ok := request["run"]; ok {
			if !d.runs.put(request) {
				d.answer(request, func() (any, error) { return nil, errors.New("no such run") })
			}
			continue
		}
		// What makes and ends things is done in its order.
		if do := request["do"]; do == "open" || do == "work" {
			d.answer(request, func() (any, error) { return d.do(request) })
			continue
		}
		all.Go(func() { d.answer(request, func() (any, error) { return d.do(request) }) })
	}
	close(d.over)
	for _, client := range d.clients {
		_ = client.Close()
	}
	for _, worker := range d.workers {
		worker.Stop()
	}
	all.Wait()
}

func (d *driver) write(line object) {
	text, err := json.Marshal(line)
	check(err)
	d.out.Lock()
	defer d.out.Unlock()
	_, err = os.Stdout.Write(append(text, '\n'))
	check(err)
}

// answer tells the kit what came of a request.
func (d *driver) answer(request object, do func() (any, error)) {
	answer := object{"id": request["id"]}
	func() {
		defer func() {
			if thrown := recover(); thrown != nil {
				answer["error"] = object{"code": "INTERNAL", "message": fmt.Sprint("the driver: ", thrown)}
			}
		}()
		value, err := do()
		if err != nil {
			answer["error"] = showError(err)
		} else {
			answer["ok"] = value
		}
	}()
	d.write(answer)
}

func showError(err error) object {
	code := status.Code(err)
	if errors.Is(err, context.DeadlineExceeded) {
		code = codes.DeadlineExceeded
	}
	if errors.Is(err, penstock.ErrDead) || errors.Is(err, penstock.ErrCancelled) {
		code = codes.FailedPrecondition
	}
	names := []string{
		"OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED",
		"RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE",
		"DATA_LOSS", "UNAUTHENTICATED",
	}
	shown := object{"code": names[code], "message": err.Error()}
	if known, ok := errors.AsType[*penstock.Error](err); ok {
		shown["message"] = known.Message
		if known.Field != "" {
			shown["field"] = known.Field
		}
		if known.Limit != "" {
			shown["limit"] = known.Limit
		}
		if known.RetryAfter != 0 {
			shown["retry_after"] = known.RetryAfter.Seconds()
		}
	}
	return shown
}

func (d *driver) client(request object) *penstock.Client {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.clients[request["client"].(string)]
}

func (d *driver) worker(request object) *penstock.Worker {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.workers[request["worker"].(string)]
}

func (d *driver) do(request object) (any, error) {
	switch do := request["do"].(string); do {
	case "open":
		config, err := loadTLS(get(request, "tls_ca", ""))
		if err != nil {
			return nil, err
		}
		client, err := penstock.NewClient(penstock.ClientOptions{
			Endpoint: get(request, "endpoint", ""), Timeout: get(request, "timeout", time.Duration(0)), FailFast: get(request, "fail_fast", false),
			Token: get(request, "token", penstock.Token("")), TokenFile: get(request, "token_file", ""), TLS: config,
			SpoolDir: get(request, "spool_dir", ""), SpoolMaxBytes: get(request, "spool_max_bytes", int64(0)),
			SpoolTimeout: get(request, "spool_timeout", time.Duration(0)), TokenSource: tokenSource(request),
		})
		if err != nil {
			return nil, err
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.clients[request["client"].(string)] = client
		return object{}, nil
	case "define":
		return object{}, define(request["task"].(object))
	case "close":
		return object{}, d.client(request).Close()
	case "work":
		return object{}, d.work(request)
	case "health":
		return object{"connected": d.worker(request).Health().Connected}, nil
	case "metrics":
		return object{"text": d.worker(request).Metrics()}, nil
	case "drain":
		d.worker(request).Drain()
		return object{}, nil
	case "stop":
		d.mu.Lock()
		d.stopped[request["worker"].(string)] = true
		d.mu.Unlock()
		d.worker(request).Stop()
		return object{}, nil
	case "watch", "subscribe", "stream":
		d.watch(request)
		return object{}, nil
	case "unwatch":
		d.mu.Lock()
		watched := d.watches[get(request, "of", 0)]
		d.mu.Unlock()
		watched.cancel()
		<-watched.ended
		return object{}, nil
	default:
		call := calls[do]
		if call == nil {
			return nil, status.Error(codes.Unimplemented, "the driver does not know "+do)
		}
		ctx := context.Background()
		if timeout := get(request, "timeout", time.Duration(0)); timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		return call(ctx, d.client(request), request)
	}
}

func (d *driver) work(request object) error {
	name := request["worker"].(string)
	config, err := loadTLS(get(request, "tls_ca", ""))
	if err != nil {
		return err
	}
	worker := d.newWorker(request, config)
	if get(request, "stop_first", false) {
		worker.Stop()
		err = worker.Run(context.Background())
	} else {
		err = worker.Start(context.Background())
	}
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.workers[name], d.stopped[name] = worker, get(request, "stop_first", false)
	go func() {
		err := worker.Wait()
		d.mu.Lock()
		byKit := d.stopped[name]
		d.mu.Unlock()
		if byKit {
			return
		}
		event := object{"event": "stopped", "worker": name}
		if err != nil {
			event["error"] = showError(err)
		}
		d.write(event)
	}()
	return nil
}

func (d *driver) watch(request object) {
	ctx, cancel := context.WithCancel(context.Background())
	begun := &watch{cancel, make(chan struct{})}
	of := get(request, "id", 0)
	d.mu.Lock()
	d.watches[of] = begun
	d.mu.Unlock()
	client := d.client(request)
	tell := func(event object, err error) {
		event["of"] = of
		if err != nil {
			event = object{"event": event["event"], "of": of, "error": showError(err)}
		}
		if ctx.Err() == nil {
			d.write(event)
		}
	}
	go func() {
		defer close(begun.ended)
		if request["do"] == "stream" {
			readStream(ctx, client, request, tell)
			return
		}
		if request["do"] == "watch" {
			changes := client.Watch(ctx, text(request, "task_id"))
			if request["unique_key"] != nil {
				changes = client.WatchUnique(ctx, text(request, "queue"), text(request, "unique_key"))
			}
			for task, err := range changes {
				event := object{"event": "watched"}
				if err == nil {
					event["task"] = showTask(task)
				}
				tell(event, err)
			}
			return
		}
		options := penstock.SubscribeOptions{Type: get(request, "type", ""), States: get(request, "states", []penstock.State(nil))}
		for update, err := range client.Subscribe(ctx, request["queue"].(string), options) {
			event := object{"event": "told"}
			if err == nil {
				event["tasks"], event["gap"], event["missed"] = show(update.Tasks), update.Gap, update.Missed
			}
			tell(event, err)
		}
	}()
}

func loadTLS(caFile string) (*tls.Config, error) {
	if caFile == "" {
		return nil, nil
	}
	return penstock.LoadTLS(caFile, "", "")
}

func tokenSource(request object) penstock.TokenSource {
	file := get(request, "token_function", "")
	if file == "" {
		return nil
	}
	return penstock.TokenFunc(func(context.Context) (string, error) {
		content, err := os.ReadFile(file)
		if err != nil || len(content) == 0 {
			return "", errors.New("no token")
		}
		return string(content), nil
	})
}
