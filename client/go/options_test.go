package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestAZeroOptionIsNotSetOrFails(t *testing.T) {
	client, ctx := penstocktest.Start(t).Client(), t.Context()
	unset := []penstock.TaskOption{penstock.ExpireAt(time.Time{}), penstock.RunAt(time.Time{})}
	id := must(client.Enqueue(ctx, "q", "t", nil, append([]penstock.TaskOption{penstock.Delay(time.Hour)}, unset...)...))(t)
	if task := must(client.Get(ctx, id))(t); task.State != penstock.Scheduled || !task.Spec.ExpireTime.IsZero() {
		t.Errorf("got %+v", task)
	}
	must(client.Update(ctx, id, unset...))(t)
	if task := must(client.Get(ctx, id))(t); task.State.Finished() || !task.Spec.ExpireTime.IsZero() {
		t.Errorf("after an update: got %+v", task)
	}
	for i, option := range []penstock.TaskOption{
		penstock.StartWithin(0), penstock.RunTimeout(0), penstock.LifeTimeout(0), penstock.Cost(0), penstock.Unique(""), penstock.Tags(""),
		penstock.Header("", ""), penstock.Cache(penstock.CachePolicy{}), penstock.WithSignal("", nil), {},
	} {
		if _, err := client.Enqueue(ctx, "q", "t", nil, option); !errors.Is(err, penstock.ErrInvalid) {
			t.Errorf("option %d: got %v", i, err)
		}
	}
}

func TestAnEmptyValueDoesNotSelectTheWholeQueue(t *testing.T) {
	client, ctx := penstocktest.Start(t).Client(), t.Context()
	must(client.Enqueue(ctx, "q", "t", nil))(t)
	spec := penstock.BulkSpec{Action: penstock.BulkCancel, Filter: penstock.TaskFilter{Queue: "q", Group: "", States: []penstock.State{}}}
	_, bulk := client.Bulk().Start(ctx, spec)
	_, invalidation := client.Cache().Invalidate(ctx, "q", "")
	queues, part := client.Queues(), penstock.QueuePart{Group: ""}
	for i, err := range []error{bulk, invalidation, queues.PausePart(ctx, "q", part, 0), queues.ResumePart(ctx, "q", part), queues.PauseFor(ctx, "q", 0)} {
		if !errors.Is(err, penstock.ErrInvalid) {
			t.Errorf("call %d: got %v", i, err)
		}
	}
	spec.All = true
	if job := must(client.Bulk().Wait(ctx, must(client.Bulk().Start(ctx, spec))(t).ID))(t); job.Changed != 1 {
		t.Errorf("got %+v", job)
	}
}

func TestADefinitionWithAnInputCannotHaveACacheKey(t *testing.T) {
	cache := penstock.Cache(penstock.CachePolicy{Key: "k", TTL: time.Hour})
	penstock.Define[none, int]("q", "t", cache)
	for _, define := range []func(){
		func() { penstock.Define[string, int]("q", "t", cache) },
		func() { penstock.DefineWorkflow[string, int]("q", &penstock.Workflow{Name: "t"}, cache) },
	} {
		func() {
			defer func() {
				if thrown := recover(); !strings.Contains(fmt.Sprint(thrown), "CacheKey") {
					t.Errorf("got %v", thrown)
				}
			}()
			define()
		}()
	}
}

func TestAnEnqueueFailsIfItsBaggageDoesNotFit(t *testing.T) {
	for header, want := range map[string]string{"baggage": "completed true", "tracestate": "completed false"} {
		queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
		runDurable(t, queue, newOrderWorker(), want, func(ctx context.Context) (any, error) {
			err := penstock.TaskFrom(ctx).EnqueueTask(Pack.With("", penstock.Delay(time.Hour), penstock.Header("h", strings.Repeat("x", 8190))))
			return errors.Is(err, penstock.ErrInvalid), nil
		}, penstock.Header(header, "tenant=acme"))
	}
}
