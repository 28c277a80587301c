package errstate

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
)

// Restore returns the error.
func (s State) Restore() error { return s.decode().restore(0) }

// A decoder is immutable once State.decode has returned it.
type decoder struct {
	nodes []*node
	errs  map[int]error
}

func (s State) decode() *decoder {
	d := &decoder{nodes: s.Nodes, errs: map[int]error{}}
	for index := range s.Nodes {
		d.restore(index)
	}
	return d
}

func (d *decoder) restore(index int) error {
	if err, visited := d.errs[index]; visited || index < 0 || index >= len(d.nodes) || d.nodes[index] == nil {
		return err
	}
	d.errs[index] = nil // ends cycles
	n := d.nodes[index]
	err := d.original(n)
	if err == nil {
		err = d.substitute(n)
	}
	d.errs[index] = err
	return err
}

// original returns nil unless the error or its type is registered.
func (d *decoder) original(n *node) error {
	if sentinel, ok := sentinels.Load(n.key()); ok && d.equals(n, sentinel.(error)) {
		return sentinel.(error)
	}
	if t, ok := types.Load(n.Type); ok && n.Type != plainType && n.Type != wrapperType {
		if err := d.build(n, t.(reflect.Type)); err != nil && describe(err).Text == n.Text {
			return err
		}
	}
	return nil
}

func (d *decoder) build(n *node, t reflect.Type) error {
	return try(func() error { return d.decode(n.Fields, t).Interface().(error) })
}

// equals compares the type, the text and the stored fields, except for nested errors.
func (d *decoder) equals(n *node, target error) bool {
	if describe(target).key() != n.key() {
		return false
	}
	t, flat := reflect.TypeOf(target), &decoder{}
	// Earlier versions stored more fields, which another capture drops.
	reduce := func(err error) error { return try(func() error { return flat.build(Capture(err, 1<<20).Nodes[0], t) }) }
	return reflect.DeepEqual(reduce(flat.build(n, t)), reduce(target))
}

func (d *decoder) substitute(n *node) error {
	var wrapped []error
	for _, index := range n.Wraps {
		wrapped = append(wrapped, d.restore(index))
	}
	s := &substitute{decoder: d, node: n, cause: errors.Join(wrapped...)}
	if len(wrapped) == 1 {
		s.cause = wrapped[0]
	}
	if n.Timeout != nil {
		return netSubstitute{s}
	}
	return s
}

// A substitute replaces an error of an unknown type. It learns the type from the target of errors.Is or errors.As.
type substitute struct {
	decoder *decoder
	node    *node
	cause   error
}

func (s *substitute) Error() string { return s.node.Text }
func (s *substitute) Unwrap() error { return s.cause }

func (s *substitute) storedType() string { return s.node.Type }

var importPath = regexp.MustCompile(`[^*\[\], ]*/`)

// TypeOf is like the verb %T, but names the original type of a restored error.
func TypeOf(err error) string {
	if restored, ok := err.(interface{ storedType() string }); ok {
		return importPath.ReplaceAllString(restored.storedType(), "")
	}
	return fmt.Sprintf("%T", err)
}

func (s *substitute) Is(target error) bool {
	if s.decoder.equals(s.node, target) || slices.Contains(s.node.Is, describe(target).key()) {
		return true
	}
	method, ok := s.convert(reflect.TypeOf(target)).(interface{ Is(error) bool })
	return ok && try(func() bool { return method.Is(target) })
}

func (s *substitute) As(target any) bool {
	into := reflect.ValueOf(target).Elem()
	err := s.convert(into.Type())
	if err != nil {
		into.Set(reflect.ValueOf(err))
	}
	return err != nil
}

func (s *substitute) convert(t reflect.Type) error {
	if typeName(t) != s.node.Type {
		return nil
	}
	return s.decoder.build(s.node, t)
}

// A netSubstitute implements net.Error.
type netSubstitute struct{ *substitute }

func (s netSubstitute) Timeout() bool   { return *s.node.Timeout }
func (s netSubstitute) Temporary() bool { return s.node.Temporary }

// isCopy recognizes what errors.As has extracted from a substitute.
func isCopy(err, of error) bool {
	restored, ok := of.(interface{ storedType() string })
	return ok && restored.storedType() != plainType && describe(err).key() == restored.storedType()+" "+of.Error()
}
