package penstock_test

// tests/languages/cases/call.yaml covers the JSON mapping, permissions, retries and leader routing.

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestGenericCallAcceptsGoValues(t *testing.T) {
	client := penstocktest.Start(t).Client()
	type page struct {
		Size int `json:"pageSize"`
	}
	for _, request := range []any{nil, map[string]any(nil), page{1}, json.RawMessage(` {"page_size": 1}`)} {
		if response, err := client.Call(t.Context(), "AdminService.ListQueues", request); err != nil || string(response) != "{}" {
			t.Errorf("%v: got %s, %v", request, response, err)
		}
	}
}

func TestGenericCallNamesTheInvalidField(t *testing.T) {
	client := penstocktest.Start(t).Client()
	for _, test := range []struct {
		request any
		field   string
	}{
		{"{}", "request"},
		{make(chan int), "request"},
		{json.RawMessage(`{`), "request"},
		{json.RawMessage(`{"tasks": {}}`), "tasks"},
		{json.RawMessage(`{"tasks": [{}, {"retry_policy": {"maxBackoff": 5}}]}`), "tasks[1].retry_policy.maxBackoff"},
	} {
		_, err := client.Call(t.Context(), "TaskService.EnqueueMany", test.request)
		var failure *penstock.Error
		if !errors.Is(err, penstock.ErrInvalid) || !errors.As(err, &failure) || failure.Field != test.field {
			t.Errorf("want an error for %s, got %v", test.field, err)
		}
	}
}

func TestGenericCallEndsWithItsContextOrClient(t *testing.T) {
	client := penstocktest.Start(t).Client()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := client.Call(ctx, "AdminService.GetStatus", nil); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled context: got %v", err)
	}
	_ = client.Close()
	if _, err := client.Call(t.Context(), "AdminService.GetStatus", nil); !errors.Is(err, penstock.ErrClosed) {
		t.Errorf("closed client: got %v", err)
	}
}

func TestGenericCallExplainsAnUnservedMethod(t *testing.T) {
	_, err := penstocktest.Start(t).Client().Call(t.Context(), "DevService.StopBroker", nil)
	if err == nil || !strings.Contains(err.Error(), "does not serve this method") {
		t.Errorf("got %v", err)
	}
}

func TestGenericCallExplainsAnInvalidFieldMask(t *testing.T) {
	client := penstocktest.Start(t).Client()
	const want = "updateMask: expected one string of comma-separated camelCase paths"
	for _, mask := range []any{"settings.max_waiting", "name, settings", []string{"name"}, map[string]any{"paths": "name"}} {
		_, err := client.Call(t.Context(), "AdminService.UpdateQueue", map[string]any{"updateMask": mask})
		if !errors.Is(err, penstock.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v", mask, err)
		}
	}
}
