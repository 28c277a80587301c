// The Go interpreter of the random programs; see ../README.md. It registers no error types.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"penstock.internal/penstock"
)

type node struct {
	Op, Name, Step, Signal, Contains, Scope string
	Attempts, Ms, Timeout, Times            int
	Rethrow                                 bool
	Labels, Items                           []string
	Steps, Then, Else, Body, Catch, Finally []node
	Branches                                [][]node
}

func (n node) duration() time.Duration { return time.Duration(n.Ms) * time.Millisecond }

type request struct {
	ID    int64  `json:"id,omitempty"`
	Ask   string `json:"ask"`
	Task  string `json:"task"`
	Step  string `json:"step"`
	Trace string `json:"trace"`
}

type response struct {
	ID                    int64
	Program               []node
	Value, Error, Message string
	Code                  int
}

type declined struct {
	code    int
	message string
}

type unavailable declined

func (e *declined) Error() string   { return e.message }
func (e unavailable) Error() string { return e.message }

// labelOf returns empty strings for an error without a label.
func labelOf(err error) (label, detail string) {
	var first *declined
	var second unavailable
	switch {
	case errors.As(err, &first):
		return fmt.Sprint("Declined:", first.code), ":" + err.Error()
	case errors.As(err, &second):
		return fmt.Sprint("Unavailable:", second.code), ":" + err.Error()
	case errors.Is(err, penstock.ErrChildFailed):
		return "Child", ""
	case errors.Is(err, penstock.ErrStepInterrupted):
		return "Interrupted", ""
	case errors.Is(err, penstock.ErrStepTimeout):
		return "Timeout", ""
	}
	return "", ""
}

var (
	child   = penstock.Define[request, string]("replay", "child")
	lastID  atomic.Int64
	pending sync.Map // chan response by ID
)

func ask(ctx context.Context, question request) (response, error) {
	question.ID = lastID.Add(1)
	answer := make(chan response, 1)
	pending.Store(question.ID, answer)
	if err := json.NewEncoder(os.Stdout).Encode(question); err != nil {
		return response{}, err
	}
	select {
	case <-ctx.Done():
		return response{}, ctx.Err()
	case got := <-answer:
		return got, map[string]error{"Declined": &declined{got.Code, got.Message}, "Unavailable": unavailable{got.Code, got.Message}}[got.Error]
	}
}

func effect(ctx context.Context, name, trace string) request {
	return request{Ask: "effect", Task: penstock.TaskFrom(ctx).ID, Step: name, Trace: trace}
}

func runStep(ctx context.Context, n node, scope, trace string) (entry string, err error) {
	name, stored, value := n.Name+scope, cmp.Or(n.Step, n.Name)+scope, ""
	switch n.Op {
	case "run":
		value, err = penstock.Step(ctx, stored, func(ctx context.Context) (string, error) {
			got, err := ask(ctx, effect(ctx, name, trace))
			return got.Value, err
		}, penstock.RunOptions{
			MaxAttempts: n.Attempts,
			Retry:       penstock.RetryPolicy{InitialBackoff: n.duration()},
			Timeout:     time.Duration(n.Timeout) * time.Millisecond,
		})
	case "sleep":
		err = penstock.Sleep(ctx, stored, n.duration())
	case "signal":
		value, err = penstock.WaitForSignal[string](ctx, stored, penstock.SignalOptions{Signal: n.Signal, Timeout: n.duration()})
		if errors.Is(err, penstock.ErrSignalTimeout) {
			value, err = "timeout", nil
		}
	case "call":
		value, err = penstock.Call(ctx, stored, child, effect(ctx, name, trace))
	case "map":
		value, err = runMap(ctx, stored, n.Items, func(item string) request { return effect(ctx, name+"."+item, trace) })
	case "defer":
		err = penstock.Defer(ctx, stored, child.With(effect(ctx, name, trace)))
	case "select":
		cases := penstock.Cases{}
		for _, one := range n.Steps {
			cases[one.Name+scope] = map[string]penstock.Case{
				"sleep": penstock.After(one.duration()), "signal": penstock.OnSignal(one.Signal), "call": child.With(effect(ctx, one.Name+scope, trace)),
			}[one.Op]
		}
		var winner penstock.Selected
		if winner, err = penstock.Select(ctx, stored, cases); err == nil {
			name, err = winner.Case, winner.Decode(&value)
		}
	default:
		log.Fatal("unknown op ", n.Op)
	}
	if err != nil {
		return "", err
	}
	return name + "=" + value + ";", nil
}

// runMap pairs each item with its result.
func runMap(ctx context.Context, name string, items []string, effectOf func(string) request) (pairs string, _ error) {
	var effects []request
	for _, item := range items {
		effects = append(effects, effectOf(item))
	}
	results, err := penstock.Map(ctx, name, child, slices.Values(effects))
	if err != nil {
		return "", err
	}
	for result, err := range results {
		if err != nil || len(items) == 0 {
			return pairs, err
		}
		pairs, items = pairs+items[0]+":"+result+",", items[1:]
	}
	return pairs, nil
}

func runBlock(ctx context.Context, block []node, scope string, trace *string) error {
	for _, n := range block {
		if err := runNode(ctx, n, scope, trace); err != nil {
			return err
		}
	}
	return nil
}

func runNode(ctx context.Context, n node, scope string, trace *string) (err error) {
	switch n.Op {
	case "if":
		if strings.Contains(*trace, n.Contains) {
			return runBlock(ctx, n.Then, scope, trace)
		}
		return runBlock(ctx, n.Else, scope, trace)
	case "patched":
		patched, err := penstock.Patched(ctx, n.Name+scope)
		if err != nil {
			return err
		}
		if patched {
			return runBlock(ctx, n.Then, scope, trace)
		}
		return runBlock(ctx, n.Else, scope, trace)
	case "forget":
		*trace = ""
		return nil
	case "loop":
		for i := 0; i < n.Times && err == nil; i++ {
			err = runBlock(ctx, n.Body, fmt.Sprint(scope, ".", i), trace)
		}
		return err
	case "try":
		return runTry(ctx, n, scope, trace)
	case "parallel":
		return runParallel(ctx, n, scope, trace)
	case "interrupt":
		if scope != n.Scope {
			return nil
		}
		_, err = ask(ctx, request{Ask: "interrupt", Task: penstock.TaskFrom(ctx).ID})
		return cmp.Or(err, errors.New("interrupted"))
	}
	entry, err := runStep(ctx, n, scope, *trace)
	*trace += entry
	return err
}

func runTry(ctx context.Context, n node, scope string, trace *string) error {
	err := runBlock(ctx, n.Body, scope, trace)
	label, detail := labelOf(err)
	if slices.Contains(n.Labels, label) {
		*trace += "caught=" + label + detail + ";"
		if next := runBlock(ctx, n.Catch, scope, trace); next != nil || !n.Rethrow {
			err = next
		}
	}
	if label, _ := labelOf(err); err != nil && label == "" {
		return err
	}
	return cmp.Or(runBlock(ctx, n.Finally, scope, trace), err)
}

func runParallel(ctx context.Context, n node, scope string, trace *string) error {
	traces, prefix := slices.Repeat([]string{*trace}, len(n.Branches)), len(*trace)
	var branches []func(context.Context) error
	for i, block := range n.Branches {
		branches = append(branches, func(ctx context.Context) error { return runBlock(ctx, block, scope, &traces[i]) })
	}
	if err := penstock.Parallel(ctx, branches...); err != nil {
		return err
	}
	for _, added := range traces {
		*trace += added[prefix:]
	}
	return nil
}

func main() {
	worker := penstock.NewWorker(penstock.WorkerOptions{Concurrency: 256})
	child.Handle(worker, func(ctx context.Context, _ *penstock.Task, question request) (string, error) {
		got, err := ask(ctx, question)
		if got.Error != "" {
			err = penstock.Reject(err)
		}
		return got.Value, err
	})
	penstock.Handle(worker, "program", func(ctx context.Context, task *penstock.Task, _ any) (trace string, _ error) {
		got, err := ask(ctx, request{Ask: "program", Task: task.ID})
		if err == nil {
			err = runBlock(ctx, got.Program, "", &trace)
		}
		return trace, err
	})
	go readResponses()
	if err := worker.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func readResponses() {
	for input := json.NewDecoder(os.Stdin); ; {
		var got response
		if err := input.Decode(&got); err == io.EOF {
			os.Exit(0)
		} else if err != nil {
			log.Fatal(err)
		}
		if answer, ok := pending.LoadAndDelete(got.ID); ok {
			answer.(chan response) <- got
		}
	}
}
