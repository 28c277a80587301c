package penstock_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

// The examples of README.md and docs, word for word. The first one is a program, which `check` runs.

type Welcome struct {
	To string `json:"to"`
}

type Report struct{ Pages int }

type Book struct{ Pages int }

func TestTheReadmeHasTheseExamples(t *testing.T) {
	var readme, source []byte
	pages := append(must(filepath.Glob("docs/*.md"))(t), "README.md")
	for _, guide := range []string{"cache", "spool", "outbox", "migrate"} {
		pages = append(pages, "../../docs/guides/"+guide+".md")
	}
	for _, page := range pages {
		readme = append(readme, must(os.ReadFile(page))(t)...)
	}
	for _, file := range []string{"readme_test.go", "docs_test.go", "docs_workflows_test.go", "cache_test.go", "spool_test.go", "breaker_test.go", "outbox_test.go", "output_test.go", "files_test.go", "enqueue_all_test.go"} {
		source = append(source, must(os.ReadFile(file))(t)...)
	}
	flat := func(text string) string { return regexp.MustCompile(`(?m)^\s+`).ReplaceAllString(text, "") }
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(readme), -1)
	for _, block := range blocks {
		if !strings.HasPrefix(block[1], "package main") && !strings.Contains(flat(string(source)), flat(block[1])) {
			t.Errorf("this documented example is in no test:\n%s", block[1])
		}
	}
	if len(blocks) < 18 {
		t.Errorf("the docs have %d examples", len(blocks))
	}
}

func TestReadmeEnqueueResultAndErrors(t *testing.T) {
	broker := penstocktest.Start(t)
	client, ctx := broker.Client(), t.Context()
	worker := newWorker(broker)
	penstock.Handle(worker, "mail.remind", func(context.Context, *penstock.Task, Welcome) (Report, error) {
		return Report{}, penstock.Reject(errors.New("no pages"))
	})
	broker.Work(worker)
	id, err := client.Enqueue(ctx, "mail", "mail.remind", Welcome{To: "ada@example.org"},
		penstock.Delay(time.Hour), penstock.Priority(9), penstock.Unique("ada"))
	if err != nil {
		t.Fatal(err)
	}
	broker.Advance(time.Hour)
	func() {
		report, err := penstock.Result[Report](ctx, client, id)
		var ended *penstock.EndedError
		if errors.As(err, &ended) {
			log.Printf("no report: %v; attempts: %d", err, ended.Task.Attempt)
		}
		if ended == nil || report.Pages != 0 {
			t.Errorf("got %v", err)
		}
	}()
	if err := listDead(ctx, client); err != nil {
		t.Error(err)
	}
	func() {
		_, err := client.Enqueue(ctx, "mail", "mail.welcome", nil, penstock.Priority(10))
		var wrong *penstock.Error
		if errors.As(err, &wrong) {
			fmt.Println(wrong.Field, errors.Is(err, penstock.ErrInvalid)) // priority true
		}
		if wrong == nil || wrong.Field != "priority" {
			t.Errorf("got %v", err)
		}
	}()
}

func listDead(ctx context.Context, client *penstock.Client) error {
	for task, err := range client.Tasks(ctx, penstock.TaskFilter{Queue: "mail", States: []penstock.State{penstock.Dead}}) {
		if err != nil {
			return err
		}
		fmt.Println(task.ID, task.DeadReason)
	}
	return nil
}

func importPage(ctx context.Context, _ Book, _ int) error { return ctx.Err() }

func work(ctx context.Context) error {
	worker := penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"pages"}, Concurrency: 20})
	penstock.Handle(worker, "page.import", func(ctx context.Context, task *penstock.Task, book Book) (penstock.None, error) {
		var page int
		if _, err := task.LoadCheckpoint(&page); err != nil { // from the previous attempt
			return penstock.None{}, err
		}
		for ; page < book.Pages; page++ {
			if err := importPage(ctx, book, page); err != nil {
				return penstock.None{}, err // runs again after its backoff
			}
			task.Progress(100*float64(page)/float64(book.Pages), "importing")
			if err := task.SaveCheckpoint(page + 1); err != nil {
				return penstock.None{}, err
			}
		}
		return penstock.None{}, task.Enqueue("mail", "mail.done", book) // atomic with the completion
	})
	return worker.Run(ctx) // until SIGTERM
}

func TestReadmeHandlers(t *testing.T) {
	broker := penstocktest.Start(t)
	t.Setenv("PENSTOCK_ENDPOINT", broker.Endpoint)
	client := broker.Client()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- work(ctx) }()
	id := must(client.Enqueue(t.Context(), "pages", "page.import", Book{Pages: 3}))(t)
	must(penstock.Result[none](t.Context(), client, id))(t)
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}

	worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: broker.Endpoint, Queues: []string{"mail"}})
	penstock.HandleBatch(worker, "mail.index", func(ctx context.Context, tasks []*penstock.BatchTask[Welcome, int]) error {
		for i, task := range tasks {
			if task.Input.To == "" {
				task.Err = penstock.Reject(errors.New("nobody")) // fails only this task
				continue
			}
			task.Result = i
		}
		return nil // an error would fail every task that has no Err
	}, penstock.BatchOptions{MaxSize: 100})
	tasks := []penstock.NewTask{{Queue: "mail", Type: "mail.index", Payload: Welcome{"ada"}}, {Queue: "mail", Type: "mail.index", Payload: Welcome{}}}
	made := must(client.EnqueueMany(t.Context(), tasks))(t)
	broker.Work(worker)
	must(penstock.Result[int](t.Context(), client, made[0].ID))(t)
	if _, err := penstock.Result[int](t.Context(), client, made[1].ID); !errors.Is(err, penstock.ErrDead) {
		t.Errorf("a task without an address: %v", err)
	}
}

func serve(ctx context.Context, address string, client *penstock.Client, worker *penstock.Worker) error {
	if err := worker.Start(ctx); err != nil {
		return err
	}
	defer worker.Stop()
	mux := http.NewServeMux()
	mux.HandleFunc("POST /welcome", func(w http.ResponseWriter, r *http.Request) {
		id, err := client.Enqueue(r.Context(), "mail", "mail.welcome", Welcome{To: r.FormValue("to")})
		if err != nil {
			http.Error(w, "try again later", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, id)
	})
	server := &http.Server{Addr: address, Handler: mux}
	ended := make(chan error, 1)
	go func() { ended <- server.ListenAndServe() }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return server.Shutdown(context.Background()) // waits for requests in flight
	}
}

func TestReadmeServer(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := newWorker(broker)
	penstock.Handle(worker, "mail.welcome", func(_ context.Context, _ *penstock.Task, in Welcome) (string, error) { return in.To, nil })
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	address := reserveAddress(t)
	go func() { ended <- serve(ctx, address, client, worker) }()
	var response *http.Response
	for err := errors.New("not yet"); err != nil; {
		response, err = http.PostForm("http://"+address+"/welcome", url.Values{"to": {"ada"}})
		select {
		case err := <-ended:
			t.Fatalf("the server ended: %v", err)
		default:
		}
	}
	id := must(io.ReadAll(response.Body))(t)
	_ = response.Body.Close()
	if got := must(penstock.Result[string](t.Context(), client, strings.TrimSpace(string(id))))(t); got != "ada" {
		t.Errorf("got %q", got)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func TestReadmeGenericCall(t *testing.T) {
	client, ctx := penstocktest.Start(t).Client(), t.Context()
	must(client.Enqueue(ctx, "mail", "mail.welcome", nil))(t)
	response, err := client.Call(ctx, "AdminService.ListQueues", map[string]any{"pageSize": 10})
	if err != nil {
		log.Fatal(err)
	}
	var page struct{ Queues []struct{ Name string } }
	err = json.Unmarshal(response, &page)
	if err != nil || len(page.Queues) != 1 || page.Queues[0].Name != "mail" {
		t.Errorf("got %s, %v", response, err)
	}
}

func remind(_ context.Context, _ *penstock.Task, in Welcome) (string, error) {
	return "reminded " + in.To, nil
}

func TestReminder(t *testing.T) {
	broker := penstocktest.Start(t)
	client := broker.Client()
	worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: broker.Endpoint, Queues: []string{"mail"}})
	penstock.Handle(worker, "mail.remind", remind)
	broker.Work(worker)
	id, err := client.Enqueue(t.Context(), "mail", "mail.remind", Welcome{To: "ada"}, penstock.Delay(365*24*time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	broker.Advance(365 * 24 * time.Hour)
	if got, err := penstock.Result[string](t.Context(), client, id); got != "reminded ada" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}
