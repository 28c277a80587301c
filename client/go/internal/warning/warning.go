// Package warning logs the hazards that docs/reference/warnings.md lists.
package warning

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"
)

// A Code identifies a kind of warning in all libraries.
type Code string

// UnflushedSpool is the only code that this library raises.
const UnflushedSpool Code = "unflushed-spool"

const (
	interval   = time.Hour
	entriesMax = 1000
)

type key struct {
	code    Code
	subject string
}

var ignored sync.Map // by key

// Ignore turns a code off for one subject, or for all if that is empty.
func Ignore(code Code, subject string) { ignored.Store(key{code, subject}, true) }

func isIgnored(k key) bool {
	for entry := range strings.SplitSeq(os.Getenv("PENSTOCK_IGNORE_WARNINGS"), ",") {
		if code, subject, _ := strings.Cut(strings.TrimSpace(entry), ":"); Code(code) == k.code && cmp.Or(subject, k.subject) == k.subject {
			return true
		}
	}
	_, all := ignored.Load(key{code: k.code})
	_, one := ignored.Load(k)
	return all || one
}

// A Log writes each warning at most once per hour for each code and subject. It is safe for concurrent use.
type Log struct {
	Logger *slog.Logger // default: slog.Default()

	mu     sync.Mutex
	logged map[key]time.Time
}

// Raise returns the line that it has logged, or an empty string.
func (l *Log) Raise(code Code, subject, message string, fields ...any) string {
	if k := (key{code, subject}); !l.admit(k) || isIgnored(k) {
		return ""
	}
	line := fmt.Sprintf("penstock: %s [warning %s]", message, code)
	cmp.Or(l.Logger, slog.Default()).Warn(line, append([]any{"subject", subject}, fields...)...)
	return line
}

func (l *Log) admit(k key) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	last, found := l.logged[k]
	if !found && len(l.logged) >= entriesMax { // further subjects share one entry
		k.subject = ""
		last, found = l.logged[k]
	}
	if found && time.Since(last) < interval {
		return false
	}
	if l.logged == nil {
		l.logged = map[key]time.Time{}
	}
	l.logged[k] = time.Now()
	return true
}
