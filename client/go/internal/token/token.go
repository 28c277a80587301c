// Package token reads the token that a client or worker shows the broker, and follows its file or function. No error has a
// token in it.
package token

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
)

const (
	rule = "1 to 14,336 visible ASCII characters"
	// A longer file is something else, and is not read to its end.
	fileBytes = 32 << 10
	// How long a reading of the file counts.
	freshTime = time.Second
)

// A token from the CLI, or a JWT.
var usual = regexp.MustCompile(`^\s*(pst_[\w-]{43}|eyJ[\w-]+\.[\w-]+\.[\w-]+)\s*$`)

// A Source has a token. Any goroutine may use it. Nil is a source whose token is empty.
type Source struct {
	file     string    // empty without a function: the token never changes
	function *function // nil: there is none
	now      func() time.Time

	mu     sync.Mutex
	token  *string // behind a pointer, which package fmt does not follow
	readAt time.Time
}

// OfText is the source of a token that stays.
func OfText(text string) (*Source, error) {
	token, ok := parse(text)
	if !ok {
		return nil, errors.New("must be " + rule)
	}
	return &Source{token: &token}, nil
}

// OfFile is the source of the token that a file holds, now and later.
func OfFile(file string) (*Source, error) {
	token, err := read(file)
	if err != nil {
		return nil, err
	}
	// The process may change its folder.
	if file, err = filepath.Abs(file); err != nil {
		return nil, err
	}
	return &Source{file: file, now: time.Now, token: &token, readAt: time.Now()}, nil
}

// Current is the token for a new call: it is read again if the last reading is old. Only a function can cause an error,
// which is a gRPC status.
func (s *Source) Current(ctx context.Context) (string, error) { return s.get(ctx, false) }

// Fresh is the token for a stream that lasts: a file is read now.
func (s *Source) Fresh(ctx context.Context) (string, error) { return s.get(ctx, true) }

func (s *Source) get(ctx context.Context, fresh bool) (string, error) {
	switch {
	case s == nil:
		return "", nil
	case s.function != nil:
		token, _, err := s.function.get(ctx)
		return token, err
	case s.file != "":
		return s.fromFile(fresh), nil
	}
	return *s.token, nil
}

func (s *Source) fromFile(fresh bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := s.now(); fresh || now.Sub(s.readAt) > freshTime {
		s.readAt = now
		// Somebody may be replacing the file just now, and the last token is better than none.
		if token, err := read(s.file); err == nil {
			s.token = &token
		}
	}
	return *s.token
}

// GetRequestMetadata is what gRPC adds to each call.
func (s *Source) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	token, err := s.Current(ctx)
	if err != nil {
		return nil, err
	}
	return map[string]string{"authorization": "Bearer " + token}, nil
}

// RequireTransportSecurity lets gRPC send the token without TLS, too.
func (*Source) RequireTransportSecurity() bool { return false }

func parse(text string) (token string, ok bool) {
	token = strings.Trim(strings.TrimPrefix(text, "\ufeff"), " \t\n\v\f\r")
	invisible := func(letter rune) bool { return letter < '!' || letter > '~' }
	return token, token != "" && len(token) <= 14336 && !strings.ContainsFunc(token, invisible)
}

func read(file string) (string, error) {
	opened, err := os.Open(file)
	if err != nil && usual.MatchString(file) {
		return "", errors.New("expected a file path, got a token")
	}
	if err != nil {
		return "", err
	}
	defer func() { _ = opened.Close() }()
	data, err := io.ReadAll(io.LimitReader(opened, fileBytes+1))
	if err != nil {
		return "", err
	}
	token, ok := parse(string(data))
	if !ok || len(data) > fileBytes {
		return "", fmt.Errorf("%s must contain a token of %s, and nothing else", file, rule)
	}
	return token, nil
}
