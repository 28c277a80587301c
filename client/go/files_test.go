package penstock_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

// Files, with the examples of docs/files.md. internal/files tests the transfers.

var RenderReport = penstock.Define[string, penstock.File]("reports", "render")

func render(to io.Writer, title string, rows io.Reader) error {
	_, err := io.Copy(to, io.MultiReader(strings.NewReader(title), rows))
	return err
}

func renderReport(ctx context.Context, task *penstock.Task, title string) (penstock.File, error) {
	rows, err := task.Open(ctx, "rows.csv")
	if err != nil {
		return penstock.File{}, err
	}
	defer rows.Close()
	var report bytes.Buffer
	if err := render(&report, title, rows); err != nil {
		return penstock.File{}, err
	}
	return task.Attach(ctx, "report.html", penstock.FromReader(&report))
}

func attachRendered(ctx context.Context, task *penstock.Task, title string, rows io.Reader) (penstock.File, error) {
	reader, writer := io.Pipe()
	defer reader.Close() // ends the goroutine after a failure
	go func() { writer.CloseWithError(render(writer, title, rows)) }()
	return task.Attach(ctx, "report.html", penstock.FromReader(reader))
}

func serveReport(w http.ResponseWriter, r *http.Request, client *penstock.Client, id string) {
	report, err := client.OpenFile(r.Context(), id, "report.html")
	if err != nil {
		http.Error(w, "the report is not available", http.StatusNotFound)
		return
	}
	defer report.Close()
	w.Header().Set("Content-Type", report.ContentType)
	w.Header().Set("Content-Disposition", `attachment; filename="report.html"`)
	http.ServeContent(w, r, report.Name, time.Time{}, report)
}

func exportAndRender(ctx context.Context, task *penstock.Task, path string) (penstock.File, error) {
	rows, err := penstock.Step(ctx, "export", func(ctx context.Context) (penstock.File, error) {
		return task.Attach(ctx, "export.csv", penstock.FromPath(path))
	})
	if err != nil {
		return penstock.File{}, err
	}
	return penstock.Call(ctx, "render", RenderReport, "March", penstock.WithFile("rows.csv", rows))
}

// onQueueAndBroker runs a test with an inline test queue, and with a real broker. work starts a worker with these handlers.
func onQueueAndBroker(t *testing.T, test func(t *testing.T, client *penstock.Client, work func(register func(*penstock.Worker)))) {
	withWorker := func(start func(*penstock.Worker)) func(func(*penstock.Worker)) {
		return func(register func(*penstock.Worker)) {
			worker := penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"reports"}})
			register(worker)
			start(worker)
		}
	}
	t.Run("queue", func(t *testing.T) {
		queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
		test(t, queue.Client(), withWorker(queue.Work))
	})
	t.Run("broker", func(t *testing.T) {
		broker := penstocktest.Start(t)
		test(t, broker.Client(), withWorker(broker.Work))
	})
}

func writeRows(t *testing.T, rows string) string {
	path := filepath.Join(t.TempDir(), "rows.csv")
	must(0, os.WriteFile(path, []byte(rows), 0o600))(t)
	return path
}

func fileNames(task *penstock.TaskInfo) (names []string) {
	for _, file := range task.Files {
		names = append(names, file.Name)
	}
	return names
}

var (
	someBytes = penstock.FromBytes([]byte("x"))
	fastRetry = penstock.Retry(penstock.RetryPolicy{InitialBackoff: time.Millisecond, MaxBackoff: time.Millisecond})
)

func TestFilesCarryALargeReport(t *testing.T) {
	rows := strings.Repeat("1234,56789\n", 500_000)
	onQueueAndBroker(t, func(t *testing.T, client *penstock.Client, work func(func(*penstock.Worker))) {
		ctx, path := t.Context(), writeRows(t, rows)
		work(func(worker *penstock.Worker) { RenderReport.Handle(worker, renderReport) })
		id, err := RenderReport.Enqueue(ctx, client, "March", penstock.WithFile("rows.csv", penstock.FromPath(path)))
		must(0, err)(t)
		report := must(RenderReport.Result(ctx, client, id))(t)
		if task := must(client.Get(ctx, id))(t); len(task.Files) != 1 || task.Files[0] != report || report.ContentType != "text/html" {
			t.Errorf("got %+v and %+v", task.Files, report)
		}
		must(0, client.DownloadTo(ctx, id, "report.html", path))(t)
		if got := string(must(os.ReadFile(path))(t)); got != "March"+rows {
			t.Errorf("downloaded %d bytes", len(got))
		}
		request, response := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
		request.Header.Set("Range", "bytes=2000000-3500000")
		if serveReport(response, request, client, id); response.Code != http.StatusPartialContent || response.Body.String() != ("March" + rows)[2000000:3500001] {
			t.Errorf("got status %d and %d bytes", response.Code, response.Body.Len())
		}
		if _, err := client.OpenFile(ctx, id, "report.html", penstock.FileOptions{Input: true}); !errors.Is(err, penstock.ErrNotFound) {
			t.Errorf("an output as an input: got %v", err)
		}
		if _, err := client.OpenFile(ctx, id, "rows.csv", penstock.FileOptions{Input: true}); !errors.Is(err, penstock.ErrNotFound) {
			t.Errorf("the input of a completed task: got %v", err)
		}
	})
}

func TestFilesPassThroughStepsAndChildren(t *testing.T) {
	onQueueAndBroker(t, func(t *testing.T, client *penstock.Client, work func(func(*penstock.Worker))) {
		read, copied := penstock.Define[penstock.File, none]("reports", "read"), filepath.Join(t.TempDir(), "copy")
		work(func(worker *penstock.Worker) {
			RenderReport.Handle(worker, renderReport)
			read.Handle(worker, func(ctx context.Context, task *penstock.Task, file penstock.File) (none, error) {
				return none{}, task.DownloadFileTo(ctx, file, copied)
			})
			penstock.Handle(worker, "export", func(ctx context.Context, task *penstock.Task, path string) (any, error) {
				if _, err := penstock.Step(ctx, "fails", func(ctx context.Context) (none, error) {
					_, err := task.Attach(ctx, "of-a-failed-step", someBytes)
					return none{}, errors.Join(err, io.EOF)
				}); errors.Is(err, penstock.ErrSuspended) {
					return nil, err
				}
				report, err := exportAndRender(ctx, task, path)
				if err == nil {
					_, err = penstock.Call(ctx, "read", read, report)
				}
				return report, err
			})
		})
		task := must(client.Wait(t.Context(), must(client.Enqueue(t.Context(), "reports", "export", writeRows(t, ",rows"), penstock.MaxAttempts(1)))(t)))(t)
		content, err := os.ReadFile(copied)
		if got := fmt.Sprintln(string(content), err, fileNames(task)); got != "March,rows <nil> [export.csv report.html]\n" {
			t.Errorf("got %s, %v", got, task.LastError())
		}
	})
}

func TestFilesOfAFailedAttemptNeedALaterCheckpoint(t *testing.T) {
	onQueueAndBroker(t, func(t *testing.T, client *penstock.Client, work func(func(*penstock.Worker))) {
		work(func(worker *penstock.Worker) {
			penstock.Handle(worker, "pages", func(ctx context.Context, task *penstock.Task, _ none) (none, error) {
				attach := func(name string) error { _, err := task.Attach(ctx, name, someBytes); return err }
				switch task.Attempt {
				case 1:
					return none{}, errors.Join(attach("a"), task.SaveCheckpoint(1), io.EOF)
				case 2:
					return none{}, errors.Join(attach("b"), task.SaveCheckpoint(2), attach("c"), task.SaveCheckpoint(3), attach("dropped"), io.EOF)
				}
				return none{}, attach("d")
			})
		})
		task := must(client.Wait(t.Context(), must(client.Enqueue(t.Context(), "reports", "pages", nil, fastRetry))(t)))(t)
		if got := fmt.Sprint(fileNames(task)); got != "[a b c d]" {
			t.Errorf("got %s", got)
		}
	})
}

func TestFilesDistinguishAFollowUpTaskFromTheRepeatOfAStoredOne(t *testing.T) {
	queue, worker := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true}), penstock.NewWorker(penstock.WorkerOptions{})
	RenderReport.Handle(worker, renderReport)
	penstock.Handle(worker, "split", func(ctx context.Context, task *penstock.Task, _ none) (none, error) {
		rows, err := task.Attach(ctx, fmt.Sprint(task.Attempt), penstock.FromBytes(fmt.Append(nil, task.Attempt)))
		if err := errors.Join(err, task.EnqueueTask(RenderReport.With("", penstock.WithFile("rows.csv", rows)))); err != nil {
			return none{}, err
		}
		if resumed, err := task.LoadCheckpoint(new(int)); resumed {
			return none{}, err
		}
		return none{}, errors.Join(task.SaveCheckpoint(1), io.EOF)
	})
	queue.Work(worker)
	must(queue.Client().Enqueue(t.Context(), "reports", "split", nil))(t)
	if got := queue.Enqueued(); len(got) != 3 {
		t.Errorf("got %+v", got)
	}
}

func TestFilesErrorsThatARetryCannotFixRejectTheTask(t *testing.T) {
	huge := writeRows(t, "")
	must(0, os.Truncate(huge, 256<<20+1))(t) // sparse
	unawaited := func(ctx context.Context, task *penstock.Task, name string) (any, error) {
		reader, writer := io.Pipe()
		go func() { _, err := task.Attach(ctx, name, penstock.FromReader(reader)); reader.CloseWithError(err) }()
		return writer.Write([]byte("x"))
	}
	mistakes := map[string]func(context.Context, *penstock.Task) (any, error){
		"no input file": func(ctx context.Context, task *penstock.Task) (any, error) { return task.Open(ctx, "other") },
		"a file name":   func(ctx context.Context, task *penstock.Task) (any, error) { return task.Attach(ctx, "a/b", someBytes) },
		"limits.file": func(ctx context.Context, task *penstock.Task) (any, error) {
			return task.Attach(ctx, "huge", penstock.FromPath(huge))
		},
		"pass the returned File": func(_ context.Context, task *penstock.Task) (any, error) {
			return nil, task.EnqueueTask(RenderReport.With("", penstock.WithFile("a", someBytes)))
		},
		`Attach of "late"`: func(ctx context.Context, task *penstock.Task) (any, error) { return unawaited(ctx, task, "late") },
		`Attach of "step"`: func(ctx context.Context, task *penstock.Task) (any, error) {
			body := func(ctx context.Context) (any, error) { return unawaited(ctx, task, "step") }
			return penstock.Step(ctx, "step", body, penstock.RunOptions{Timeout: time.Hour})
		},
		"gone.txt": func(ctx context.Context, task *penstock.Task) (any, error) {
			return task.OpenFile(ctx, penstock.File{Name: "gone.txt", FileID: strings.Repeat("0", 32)})
		},
		"as a file with Task.Attach": func(context.Context, *penstock.Task) (any, error) { return make([]byte, 2<<20), nil },
	}
	onQueueAndBroker(t, func(t *testing.T, client *penstock.Client, work func(func(*penstock.Worker))) {
		work(func(worker *penstock.Worker) {
			penstock.Handle(worker, "mistake", func(ctx context.Context, task *penstock.Task, name string) (any, error) {
				return mistakes[name](ctx, task)
			})
		})
		for name := range mistakes {
			task := must(client.Wait(t.Context(), must(client.Enqueue(t.Context(), "reports", "mistake", name, fastRetry))(t)))(t)
			if task.DeadReason != "rejected" || !strings.Contains(task.LastError().Message, name) {
				t.Errorf("%s: got %s, %v", name, task.DeadReason, task.LastError())
			}
		}
	})
}

func TestFilesArePartOfACacheKey(t *testing.T) {
	onQueueAndBroker(t, func(t *testing.T, client *penstock.Client, work func(func(*penstock.Worker))) {
		work(func(worker *penstock.Worker) { RenderReport.Handle(worker, renderReport) })
		with := func(rows string) penstock.NewTask {
			return RenderReport.With("", penstock.Cache(penstock.CachePolicy{TTL: time.Hour}), penstock.WithFile("rows.csv", penstock.FromBytes([]byte(rows))))
		}
		fetch := func(rows string) string {
			return must(penstock.Fetch[penstock.File](t.Context(), client, with(rows)))(t).ID
		}
		if first := fetch("a"); first == fetch("b") || first != fetch("a") || !must(client.Cache().InvalidateTask(t.Context(), with("a")))(t) || first == fetch("a") {
			t.Error("the key does not follow the content")
		}
	})
}

func TestFilesAreRefusedBeforeAnythingIsRead(t *testing.T) {
	queue, ctx, unread := penstocktest.NewQueue(t, penstocktest.QueueOptions{}), t.Context(), strings.NewReader("x")
	client, file := queue.Client(), penstock.WithFile("first", penstock.FromReader(unread))
	refuses := func(want string, err error) {
		t.Helper()
		if !errors.Is(err, penstock.ErrInvalid) || !strings.Contains(err.Error(), want) || unread.Len() == 0 {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	enqueue := func(other penstock.TaskOption) error {
		_, err := RenderReport.Enqueue(ctx, client, "", file, other)
		return err
	}
	missing := enqueue(penstock.WithFile("a", penstock.FromPath(filepath.Join(t.TempDir(), "missing"))))
	if refuses("missing", missing); !errors.Is(missing, fs.ErrNotExist) {
		t.Errorf("got %v", missing)
	}
	refuses("is a directory", enqueue(penstock.WithFile("a", penstock.FromPath(t.TempDir()))))
	refuses("a file name", enqueue(penstock.WithFile("..", someBytes)))
	refuses("is empty", enqueue(penstock.WithFile("a", penstock.File{})))
	refuses("is empty", enqueue(penstock.WithFile("a", nil)))
	refuses(`two files have the name "first"`, enqueue(penstock.WithFile("first", someBytes)))
	refuses(`two files have the name "first"`, enqueue(file))
	written := must(os.Create(filepath.Join(t.TempDir(), "written")))(t)
	defer func() { must(0, written.Close())(t) }()
	must(written.WriteString("x"))(t)
	refuses("seek to the start", enqueue(penstock.WithFile("a", penstock.FromReader(written))))
	shared := strings.NewReader("x")
	_, twice := RenderReport.Enqueue(ctx, client, "", penstock.WithFile("a", penstock.FromReader(shared)), penstock.WithFile("b", penstock.FromReader(shared)))
	refuses("seek to the start", twice)
	refuses("priority", enqueue(penstock.Priority(10)))
	_, err := client.Update(ctx, "id", file)
	refuses("cannot be updated", err)
	_, err = client.Schedules().Create(ctx, penstock.NewSchedule{Task: RenderReport.With("", file)})
	refuses("schedule", err)
	flow := &penstock.Workflow{Name: "flow"}
	flow.Add("render", RenderReport.With("", file))
	_, err = penstock.DefineWorkflow[int, int]("reports", flow).Enqueue(ctx, client, 1)
	refuses("FilesFrom", err)
	for _, define := range []func(){func() { penstock.Define[int, int]("q", "t", file) }, func() { penstock.DefineWorkflow[int, int]("q", &penstock.Workflow{}, file) }} {
		func() {
			defer func() { err, _ := recover().(error); refuses("with each call", err) }()
			define()
		}()
	}
	must(0, enqueue(penstock.Priority(1)))(t)
	queue.AssertEnqueued(RenderReport.With("", penstock.WithFile("first", someBytes)))
	if err := enqueue(penstock.Priority(1)); err == nil || !strings.Contains(err.Error(), "already been used") || len(queue.Enqueued()) != 1 {
		t.Errorf("a reader that is used twice: got %v", err)
	}
}

// A readerFunc is a source that misbehaves.
type readerFunc func()

func (r readerFunc) Read([]byte) (int, error) { r(); return 0, io.EOF }

func TestFilesStopWaitingForABlockedReaderWhenTheContextEnds(t *testing.T) {
	blocksAfter := func(size int, cancel func()) penstock.Upload {
		return penstock.FromReader(io.MultiReader(bytes.NewReader(make([]byte, size)), readerFunc(func() { cancel(); <-t.Context().Done() })))
	}
	for _, size := range []int{0, 3 << 20} {
		queue, attempt := penstocktest.NewQueue(t, penstocktest.QueueOptions{}), penstocktest.NewAttempt(t, RenderReport.With(""))
		ctx, cancel := context.WithCancel(t.Context())
		_, err := RenderReport.Enqueue(ctx, queue.Client(), "", penstock.WithFile("a", blocksAfter(size, cancel)))
		if !errors.Is(err, context.Canceled) || errors.Is(err, penstock.ErrInvalid) || len(queue.Enqueued()) != 0 {
			t.Errorf("an enqueue: got %v", err)
		}
		_, err = attempt.Task.Attach(attempt.Context, "a", blocksAfter(size, func() { attempt.Cancel(penstock.ErrRunTimeout) }))
		if err != penstock.ErrRunTimeout {
			t.Errorf("Attach: got %v", err)
		}
	}
}

func TestFilesPassOnThePanicOfAReader(t *testing.T) {
	attempt := penstocktest.NewAttempt(t, RenderReport.With(""))
	defer func() {
		if got := recover(); got != "broken" {
			t.Errorf("got %v", got)
		}
	}()
	must(attempt.Task.Attach(attempt.Context, "a", penstock.FromReader(readerFunc(func() { panic("broken") }))))(t)
}

func TestFilesHaveLinksBeforeTheirTaskHasRun(t *testing.T) {
	broker := penstocktest.Start(t, penstocktest.Options{Arguments: []string{"--web.address", "127.0.0.1:0"}})
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{})
	links := func(client *penstock.Client, work func(*penstock.Worker)) (output, input *penstock.FileLink) {
		ctx, worker := t.Context(), penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"reports"}})
		penstock.Handle(worker, "render", func(ctx context.Context, task *penstock.Task, _ string) (penstock.File, error) {
			return task.Attach(ctx, "März 1.csv", penstock.FromBytes([]byte("output")))
		})
		id := must(client.Enqueue(ctx, "reports", "render", "", penstock.WithFile("März 1.csv", someBytes), penstock.KeepInput(true)))(t)
		output = must(client.FileLink(ctx, id, "März 1.csv", 0))(t)
		input = must(client.FileLink(ctx, id, "März 1.csv", time.Hour, penstock.FileOptions{Input: true}))(t)
		if longer := output.ExpireTime.Sub(input.ExpireTime); longer.Round(time.Hour) != 23*time.Hour {
			t.Errorf("got %+v and %+v", output, input)
		}
		if _, err := client.FileLink(ctx, id, "März 1.csv", 31*24*time.Hour); !errors.Is(err, penstock.ErrInvalid) {
			t.Errorf("a lifetime above the limit: got %v", err)
		}
		work(worker)
		must(RenderReport.Result(ctx, client, id))(t)
		if _, err := client.FileLink(ctx, id, "other", 0); !errors.Is(err, penstock.ErrNotFound) {
			t.Errorf("a missing file of a finished task: got %v", err)
		}
		return output, input
	}
	links(queue.Client(), func(worker *penstock.Worker) { queue.Work(worker); queue.RunUntilIdle() })
	output, input := links(broker.Client(), broker.Work)
	for want, link := range map[string]*penstock.FileLink{"output": output, "x": input} {
		response := must(http.Get(link.URL))(t)
		if got := must(io.ReadAll(response.Body))(t); response.Body.Close() != nil || string(got) != want {
			t.Errorf("got status %d and %q, want %q", response.StatusCode, got, want)
		}
	}
}

func TestFilesNeverServeAnInputInPlaceOfAnOutput(t *testing.T) {
	onQueueAndBroker(t, func(t *testing.T, client *penstock.Client, work func(func(*penstock.Worker))) {
		work(func(worker *penstock.Worker) { RenderReport.Handle(worker, renderReport) })
		ctx, input := t.Context(), penstock.WithFile("report.html", someBytes)
		waiting, dead := must(RenderReport.Enqueue(ctx, client, "", input, penstock.Delay(time.Hour)))(t), must(RenderReport.Enqueue(ctx, client, "", input))(t)
		must(client.Wait(ctx, dead))(t)
		for id, want := range map[string]error{waiting: penstock.ErrState, dead: penstock.ErrNotFound} {
			if err := client.Download(ctx, id, "report.html", io.Discard); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
			must(0, client.Download(ctx, id, "report.html", io.Discard, penstock.FileOptions{Input: true}))(t)
		}
	})
}

func TestFilesCannotBeUsedInAHook(t *testing.T) {
	broker, failures := penstocktest.Start(t), make(chan error, 1)
	must(RenderReport.Enqueue(t.Context(), broker.Client(), "", penstock.WithFile("a", someBytes), penstock.StartWithin(time.Minute)))(t)
	broker.Advance(2 * time.Minute)
	worker := penstock.NewWorker(penstock.WorkerOptions{Hooks: penstock.Hooks{OnDead: func(ctx context.Context, task *penstock.Task, _ error) {
		_, err := task.Attach(ctx, "b", someBytes)
		failures <- err
	}}})
	RenderReport.Handle(worker, renderReport)
	broker.Work(worker)
	if err := <-failures; !errors.Is(err, penstock.ErrState) || !strings.Contains(err.Error(), "use a Client") {
		t.Errorf("got %v", err)
	}
}

func TestFilesAreNeverSpooled(t *testing.T) {
	client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: reserveAddress(t), FailFast: true, SpoolDir: t.TempDir()}))(t)
	defer func() { must(0, client.Close())(t) }()
	for _, source := range []penstock.FileSource{someBytes, penstock.File{FileID: "id"}} {
		if _, err := RenderReport.EnqueueOrSpool(t.Context(), client, "", penstock.WithFile("a", source)); !errors.Is(err, penstock.ErrUnavailable) {
			t.Errorf("%T: got %v", source, err)
		}
	}
}

func TestFilesOfAnOutboxRowAreUploadedFirst(t *testing.T) {
	client, recorded := penstocktest.Start(t).Client(), &recordingTx{}
	must(RenderReport.EnqueueIn(t.Context(), client, penstock.SQLTx(recorded, penstock.SQLite), "", penstock.WithFile("a", someBytes)))(t)
	var spec map[string]any
	must(0, json.Unmarshal([]byte(recorded.args[4].(string)), &spec))(t)
	spec["queue"], spec["type"] = "reports", "render"
	must(client.Call(t.Context(), "TaskService.Enqueue", map[string]any{"task": spec}))(t)
	var got strings.Builder
	id := must(client.TaskPage(t.Context(), penstock.TaskFilter{Queue: "reports"}, 1, ""))(t).Tasks[0].ID
	if err := client.Download(t.Context(), id, "a", &got, penstock.FileOptions{Input: true}); got.String() != "x" {
		t.Errorf("got %q, %v", got.String(), err)
	}
}

func TestFilesWorkInAFakeAttemptUntilItIsCancelled(t *testing.T) {
	attempt := penstocktest.NewAttempt(t, RenderReport.With("March", penstock.WithFile("rows.csv", someBytes)))
	report := must(renderReport(attempt.Context, attempt.Task, "March"))(t)
	want := fmt.Sprintf(`{"name":"report.html","content_type":%q,"size":6,"sha256":%q,"file_id":%q}`, report.ContentType, report.SHA256, report.FileID)
	if got := attempt.Reported().Files; len(got) != 1 || string(got["report.html"]) != "Marchx" || string(must(json.Marshal(report))(t)) != want {
		t.Errorf("got %q and %+v", got, report)
	}
	if piped := must(attachRendered(attempt.Context, attempt.Task, "March", strings.NewReader("x")))(t); piped.SHA256 != report.SHA256 {
		t.Errorf("through a pipe: got %+v", piped)
	}
	attempt.Cancel(penstock.ErrLeaseLost)
	if _, err := attempt.Task.Attach(attempt.Context, "late", someBytes); err != penstock.ErrLeaseLost {
		t.Errorf("got %v", err)
	}
}
