package errstate

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A State is a serializable error. Its JSON form is a stored format.
type State struct {
	Nodes []*node `json:"errors"` // the error itself, then those that it refers to
}

type node struct {
	Type      string   `json:"type"`
	Text      string   `json:"text"`
	Fields    *value   `json:"fields,omitempty"`
	Wraps     []int    `json:"wraps,omitempty"`
	Is        []string `json:"is,omitempty"` // the registered errors that its Is method accepts
	Timeout   *bool    `json:"timeout,omitempty"`
	Temporary bool     `json:"temporary,omitempty"`
}

func (n *node) key() string { return n.Type + " " + n.Text }

func describe(err error) *node {
	return &node{Type: typeName(reflect.TypeOf(err)), Text: strings.ToValidUTF8(try(err.Error), "?")}
}

// FromText returns the registered error with this text, or one that errors.Is matches with errors.New(text).
func FromText(text string) error {
	for key, sentinel := range sentinels.Range {
		if _, known, _ := strings.Cut(key.(string), " "); known == text {
			return sentinel.(error)
		}
	}
	return State{Nodes: []*node{{Type: plainType, Text: text}}}.decode().restore(0)
}

// Capture returns the state of an error, truncated to about limit bytes of JSON.
func Capture(err error, limit int) State {
	for budget := limit; ; budget /= 2 {
		e := encoder{budget: budget}
		e.add(err)
		if data, err := json.Marshal(e.State); err == nil && len(data) <= limit || budget == 0 {
			return e.State
		}
	}
}

type encoder struct {
	State
	errs   []error // parallel to Nodes
	budget int
}

func (e *encoder) spend(bytes int) bool {
	if bytes > e.budget {
		return false
	}
	e.budget -= bytes
	return true
}

// add returns the index of an error's node, or -1 if there is no room.
func (e *encoder) add(err error) int {
	const nodeOverhead = 128
	if index := slices.IndexFunc(e.errs, func(other error) bool { return Same(err, other) }); index >= 0 {
		return index
	}
	index := len(e.Nodes)
	if !e.spend(nodeOverhead) && index > 0 {
		return -1
	}
	n := describe(err)
	if room := e.budget / 2; len(n.Text) > room {
		n.Text = strings.ToValidUTF8(n.Text[:room], "")
	}
	e.budget -= len(n.Text)
	e.Nodes, e.errs = append(e.Nodes, n), append(e.errs, err)
	n.recordMethods(err)
	for _, inner := range Unwrap(err) {
		if inner != nil {
			n.Wraps = append(n.Wraps, e.add(inner))
		}
	}
	if n.Type != plainType && n.Type != wrapperType {
		n.Fields = e.encode(reflect.ValueOf(err), "", 0)
	}
	return index
}

func (n *node) recordMethods(err error) {
	if method, ok := err.(interface{ Timeout() bool }); ok {
		timeout := try(method.Timeout)
		n.Timeout = &timeout
	}
	if method, ok := err.(interface{ Temporary() bool }); ok {
		n.Temporary = try(method.Temporary)
	}
	if method, ok := err.(interface{ Is(error) bool }); ok {
		for key, sentinel := range sentinels.Range {
			if try(func() bool { return method.Is(sentinel.(error)) }) {
				n.Is = append(n.Is, fmt.Sprint(key))
			}
		}
	}
}
