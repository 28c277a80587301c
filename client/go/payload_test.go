package penstock_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func identity[T any](_ context.Context, _ *penstock.Task, in T) (T, error) { return in, nil }

type sample struct {
	Text     string
	Bytes    []byte
	Signed   int64
	Unsigned uint64
	Float    float64
	Time     time.Time
	Span     time.Duration
	Any      any
	List     []sample
	Map      map[string]sample
	Next     *sample
}

// A generator produces random payloads and notes the fields that JSON cannot carry.
type generator struct {
	*rand.Rand
	invalid []string
}

func (g *generator) text(field string) string {
	text := ""
	for range g.IntN(4) {
		text += []string{"a", "ß", "😀", "\x00", "\u2028", "\ufffd", `\ufffd`, `"<`, "12345678901234567"}[g.IntN(9)]
	}
	if g.IntN(40) == 0 {
		g.invalid = append(g.invalid, field)
		text += []string{"\xff", "\xc3", "\xed\xa0\x80"}[g.IntN(3)]
	}
	return text
}

// untyped returns a value for an `any`, and what must arrive.
func (g *generator) untyped(depth int) (sent, want any) {
	switch kind := g.IntN(6); {
	case kind == 0 && depth > 0:
		sent, want = g.untyped(depth - 1)
		return []any{sent, 1, nil}, []any{want, 1.0, nil}
	case kind == 1 && depth > 0:
		key := g.text("Any")
		sent, want = g.untyped(depth - 1)
		return map[string]any{key: sent}, map[string]any{key: want}
	case kind == 2:
		sent = g.text("Any")
	case kind == 3:
		sent = g.NormFloat64()
	default:
		number := []int64{int64(g.Uint64()) >> g.IntN(20), 1 << 53, 1<<53 + 1, math.MinInt64}[g.IntN(4)]
		if number > 1<<53 || number < -1<<53 {
			return number, json.Number(fmt.Sprint(number))
		}
		return number, float64(number)
	}
	return sent, sent
}

func (g *generator) sample(depth int) (sent, want sample) {
	sent = sample{
		Text: g.text("Text"), Bytes: []byte{byte(g.Uint32())}, Signed: int64(g.Uint64()), Unsigned: g.Uint64(),
		Float: g.NormFloat64() * math.Pow10(g.IntN(600)-300), Time: time.Unix(0, int64(g.Uint64())).UTC(), Span: time.Duration(g.Int64()),
	}
	if g.IntN(60) == 0 {
		sent.Float, g.invalid = []float64{math.NaN(), math.Inf(-1)}[g.IntN(2)], append(g.invalid, "Float")
	}
	want = sent
	sent.Any, want.Any = g.untyped(3)
	if depth > 0 {
		inner, wantInner := g.sample(depth - 1)
		switch g.IntN(3) {
		case 0:
			sent.List, want.List = []sample{inner}, []sample{wantInner}
		case 1:
			key := g.text("Map")
			sent.Map, want.Map = map[string]sample{key: inner}, map[string]sample{key: wantInner}
		default:
			sent.Next, want.Next = &inner, &wantInner
		}
	}
	return sent, want
}

func TestRandomPayloadsRoundTripOrFailWithTheirField(t *testing.T) {
	broker := penstocktest.Start(t)
	client, worker := broker.Client(), newWorker(broker)
	penstock.Handle(worker, "x", identity[sample])
	broker.Work(worker)
	for seed := range uint64(300) {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 39))}
		sent, want := g.sample(3)
		id, err := client.Enqueue(t.Context(), "mail", "x", sent)
		if len(g.invalid) > 0 {
			if !errors.Is(err, penstock.ErrInvalid) || len(g.invalid) == 1 && !strings.Contains(err.Error(), g.invalid[0]) {
				t.Fatalf("seed %d: got %v, want an error about %v", seed, err, g.invalid)
			}
		} else if got := must(penstock.Result[sample](t.Context(), client, must(id, err)(t)))(t); !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d:\ngot  %#v\nwant %#v", seed, got, want)
		}
	}
}

func TestValuesThatJSONWouldChangeAreRejected(t *testing.T) {
	client := penstocktest.Start(t).Client()
	type User struct{ ID int }
	type Order struct{ ID int }
	type both struct {
		User
		Order
	}
	type stamped struct {
		time.Time
		Name string
	}
	type Host struct {
		netip.Addr
		Port int
	}
	type money struct {
		*big.Int
		Currency string
	}
	cycle := map[string]any{}
	cycle["self"] = cycle
	for want, payload := range map[string]any{
		"field to: is not valid UTF-8":          welcome{"\xff"},
		"field [0]: is not valid UTF-8":         []json.RawMessage{[]byte("\"\xff\"")},
		"has no exported fields":                struct{ id int }{1},
		"field Err: errors.errorString":         struct{ Err error }{errors.New("lost")},
		"field ID: several fields":              both{User{1}, Order{2}},
		"field Name: would be dropped":          stamped{time.Now(), "lost"},
		`field ["n"]: big.Int`:                  map[string]big.Int{"n": *big.NewInt(5)},
		"field Time: RFC 3339":                  sample{Time: time.Now().In(time.FixedZone("LMT", 3208))},
		"field List[1].Float: JSON cannot":      sample{List: []sample{{}, {Float: math.NaN()}}},
		"field Any: unsupported type: chan int": sample{Any: make(chan int)},
		"field Port: would be dropped":          struct{ Host }{Host{netip.IPv6Loopback(), 80}},
		"field Currency: would be dropped":      money{big.NewInt(5), "EUR"},
		"is cyclic":                             cycle,
	} {
		if _, err := client.Enqueue(t.Context(), "mail", "x", payload); !errors.Is(err, penstock.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	type idiomatic struct {
		sync.Mutex
		User
		ID     string
		Secret string `json:"-"`
		cache  string
	}
	for want, payload := range map[string]any{
		`"::1"`:      Host{Addr: netip.IPv6Loopback()},
		`{"N":5}`:    struct{ N big.Int }{*big.NewInt(5)},
		`{"ID":"a"}`: &idiomatic{User: User{1}, ID: "a", Secret: "\xff", cache: "\xff"},
	} {
		id := must(client.Enqueue(t.Context(), "mail", "x", payload))(t)
		if got := must(client.GetWithPayload(t.Context(), id))(t).Spec.Payload; string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestEmptyNullAndAnEmptyObjectMeanNoArguments(t *testing.T) {
	broker := penstocktest.Start(t)
	client, worker := broker.Client(), newWorker(broker)
	penstock.Handle(worker, "struct", identity[welcome])
	penstock.Handle(worker, "pointer", func(_ context.Context, _ *penstock.Task, in *welcome) (string, error) { return in.To, nil })
	penstock.Handle(worker, "map", identity[map[string]int])
	penstock.Handle(worker, "slice", identity[[]int])
	penstock.Handle(worker, "time", identity[time.Time])
	penstock.Handle(worker, "proto", identity[*wrapperspb.StringValue])
	penstock.HandleBatch(worker, "batch", func(context.Context, []*penstock.BatchTask[welcome, none]) error { return nil }, penstock.BatchOptions{})
	broker.Work(worker)
	for taskType := range strings.FieldsSeq("struct pointer map slice time proto batch") {
		for _, payload := range []string{"", "null", "{}", " { }\n"} {
			id := must(client.Enqueue(t.Context(), "mail", taskType, []byte(payload), penstock.MaxAttempts(1)))(t)
			if _, err := penstock.Result[none](t.Context(), client, id); err != nil {
				t.Errorf("%s with %q: %v", taskType, payload, err)
			}
		}
	}
}

func TestAFollowUpTaskKeepsItsBytesWhenTheBufferIsReused(t *testing.T) {
	broker := penstocktest.Start(t)
	client, worker := broker.Client(), newWorker(broker)
	arrived := make(chan string, 1)
	penstock.Handle(worker, "first", func(_ context.Context, task *penstock.Task, buffer []byte) (none, error) {
		defer clear(buffer)
		return none{}, task.Enqueue("mail", "second", buffer)
	})
	penstock.Handle(worker, "second", func(_ context.Context, _ *penstock.Task, in []byte) (none, error) {
		arrived <- string(in)
		return none{}, nil
	})
	broker.Work(worker)
	must(client.Enqueue(t.Context(), "mail", "first", []byte("line")))(t)
	if got := <-arrived; got != "line" {
		t.Errorf("got %q", got)
	}
}

func TestAScheduleWithCronAndIntervalIsRejected(t *testing.T) {
	_, err := penstocktest.Start(t).Client().Schedules().Preview(t.Context(), penstock.ScheduleTimes{Cron: "@daily", Interval: time.Second}, 1)
	if !errors.Is(err, penstock.ErrInvalid) || !strings.Contains(err.Error(), "cron or interval") {
		t.Errorf("got %v", err)
	}
}

func TestPayloadsFromOtherLanguagesDecodeExactlyOrNameTheirField(t *testing.T) {
	type input struct {
		sample
		Raw json.RawMessage
	}
	broker := penstocktest.Start(t)
	client, worker := broker.Client(), newWorker(broker)
	penstock.Handle(worker, "x", identity[input])
	broker.Work(worker)
	for payload, want := range map[string]string{
		`{"Text": "a", "Time": "1970-01-01T09:00:00"}`: "field Time: parsing time",
		`{"List": [{}, {"Bytes": "?"}]}`:               "field List[1].Bytes: illegal base64",
		`{"Raw": "\ud800", "Text": "\ud800\u0041"}`:    "field Text: has invalid UTF-8 or an unpaired surrogate",
		`{"Map": {"\uDC00": {}}}`:                      "field Map.",
		"{\"Any\": [\"\xff\"]}":                        "field Any[0]: has invalid UTF-8",
		`{"Text": "\\ud800 \ud83d\ude00 \ufffd"}`:      "<nil>",
		`{"Raw": "\ud800", "unknown": "\ud800"}`:       "<nil>",
	} {
		id := must(client.Enqueue(t.Context(), "mail", "x", []byte(payload)))(t)
		if _, err := penstock.Result[none](t.Context(), client, id); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", payload, err, want)
		}
	}
}

func TestAResultKeepsItsBytesWhenTheBufferIsReused(t *testing.T) {
	broker := penstocktest.Start(t)
	client, worker := broker.Client(), newWorker(broker)
	worker.Use(func(next penstock.Handler) penstock.Handler {
		return func(ctx context.Context, task *penstock.Task) (penstock.Payload, error) {
			defer clear(task.Payload.Bytes)
			return next(ctx, task)
		}
	})
	penstock.Handle(worker, "x", identity[[]byte])
	broker.Work(worker)
	id := must(client.Enqueue(t.Context(), "mail", "x", []byte("line")))(t)
	if got := must(penstock.Result[[]byte](t.Context(), client, id))(t); string(got) != "line" {
		t.Errorf("got %q", got)
	}
}
