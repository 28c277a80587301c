package penstock_test

import (
	"context"
	"fmt"
	"regexp"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/apipb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestPayloadsAreDecodedByContentTypeAndCheckedForUnknownFields(t *testing.T) {
	type input struct {
		Welcome
		Books   map[string][]*Book
		Extra   any
		Timeout time.Duration
	}
	const json, text = "application/json", "text/plain; charset=utf-8"
	for _, test := range []struct{ taskType, contentType, payload, want string }{
		{"default", json, ` {"T\u006f": "\\\"}\\", "extra": [{"x": {}}, -1e3], "books": null, "timeout": 5000000000} `, `^completed.*\[\]$`},
		{"default", json, `{"books":{"secret":[{"pages":1,"isbn":2},{"isbn":3}]},"amount":5}`, `^completed.*\[\]$`},
		{"default", json, `{"timeout":30}`, `^completed.*\[\]$`},
		{"ignore", json, `{"amount":5}`, "^completed"},
		{"reject", json, `{"amount":5}`, "^dead.*amount"},
		{"message", json, `{"name":"a","amount":5}`, "^completed"},
		{"reject", json, `{"books":{"secret":[{"pages":1,"isbn":2},{"isbn":3}]},"amount":5}`, `^dead.*fields \["Books.isbn" "amount"\]`},
		{"enum", json, `{"amount":5,"syntax":"SYNTAX_PROTO3","methods":[{"syntax":77}]}`, "^completed"},
		{"enum", json, `{"amount":5,"methods":[{},{"syntax":"NEW"}]}`, `^dead.*Method.syntax.*"NEW".*attempts_used_up`},
		{"enum", json, `{"options":[{"value":{"@type":"a/google.protobuf.Api","syntax":"NEW"}}]}`, `^dead.*"NEW"`},
		{"enum-ignore", json, `{"syntax":"NEW"}`, "^completed"},
		{"enum-reject", json, `{"syntax":"NEW"}`, "^dead.*syntax.*rejected"},
		{"enum-reject", json, `{"amount":5}`, "^dead.*amount.*rejected"},
		{"message", json, "100000017", "^dead"},
		{"wrapper", "Application/JSON; charset=utf-8", "100000017", "^completed 100000017"},
		{"wrapper", "text/plain", "100000017", "^dead"},
		{"wrapper", "", "100000017", "^dead.*content type"},
		{"wrapper", "application/octet-stream", "100000017", "^dead"},
		{"wrapper", "", "\x08\x07\x10\x01", "^completed 7"},
		{"wrapper", json, "\x08\x07", "^completed 7"},
		{"wrapper", "text/plain", "\x08\x07", "^completed 7"},
		{"wrapper", json, "\x10\x07", "^dead"},
		{"wrapper", "application/msgpack", "\x08\x07", "^dead"},
		{"number", "application/grpc+proto", "81", "^dead"},
		{"string", text, "12", `^completed "12"`},
		{"string", text, "", `^completed ""`},
		{"string", text, "null", `^completed "null"`},
		{"string", text, `"q"`, `^completed "\\"q\\""`},
		{"string", text, `{"a`, `^completed "{\\"a"`},
		{"number", "application/cbor", "1", "^dead"},
		{"number", "application/x-protobuf", "81", "^dead"},
	} {
		book, queue := &logBook{}, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
		worker := penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"q"}, Logger: book.logger()})
		penstock.Handle(worker, "default", identity[input])
		penstock.Handle(worker, "enum", identity[*apipb.Api])
		penstock.Handle(worker, "enum-ignore", identity[*apipb.Api], penstock.HandlerOptions{UnknownFields: penstock.IgnoreUnknownFields})
		penstock.Handle(worker, "enum-reject", identity[*apipb.Api], penstock.HandlerOptions{UnknownFields: penstock.RejectUnknownFields})
		penstock.Handle(worker, "ignore", identity[input], penstock.HandlerOptions{UnknownFields: penstock.IgnoreUnknownFields})
		penstock.HandleBatch(worker, "reject", func(context.Context, []*penstock.BatchTask[*input, none]) error { return nil }, penstock.BatchOptions{UnknownFields: penstock.RejectUnknownFields})
		penstock.Handle(worker, "message", identity[*apipb.Mixin])
		penstock.Handle(worker, "string", identity[string])
		penstock.Handle(worker, "number", identity[int])
		penstock.Handle(worker, "wrapper", func(_ context.Context, _ *penstock.Task, in *wrapperspb.Int64Value) (int64, error) {
			return in.Value, nil
		})
		queue.Work(worker)
		client, task := queue.Client(), penstock.NewTask{Queue: "q", Type: test.taskType, Payload: penstock.Payload{Bytes: []byte(test.payload), ContentType: test.contentType}}
		ended := must(client.Get(t.Context(), must(client.EnqueueMany(t.Context(), []penstock.NewTask{task, task}))(t)[0].ID))(t)
		got := fmt.Sprintf("%s %s %v %s %v", ended.State, ended.Result, ended.LastError(), ended.DeadReason, must(client.Log(t.Context(), ended.ID, 0))(t).Lines)
		if !regexp.MustCompile("(?s)" + test.want).MatchString(got) {
			t.Errorf("%s %s: got %s", test.taskType, test.payload, got)
		}
	}
}
