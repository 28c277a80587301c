// Package warning logs the hazards that docs/reference/warnings.md lists.
package warning

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
)

type key struct{ code, subject string }

var ignored sync.Map // by key

// Ignore turns a code off for one subject, or for all if that is empty.
func Ignore(code, subject string) { ignored.Store(key{code, subject}, true) }

func isIgnored(k key) bool {
	for entry := range strings.SplitSeq(os.Getenv("PENSTOCK_IGNORE_WARNINGS"), ",") {
		if code, subject, _ := strings.Cut(strings.TrimSpace(entry), ":"); code == k.code && cmp.Or(subject, k.subject) == k.subject {
			return true
		}
	}
	_, all := ignored.Load(key{code: k.code})
	_, one := ignored.Load(k)
	return all || one
}

// Log logs a warning, unless it is ignored.
func Log(logger *slog.Logger, code, subject, message string, fields ...any) {
	if !isIgnored(key{code, subject}) {
		logger.Warn(fmt.Sprintf("penstock: %s [warning %s]", message, code), append([]any{"subject", subject}, fields...)...)
	}
}
