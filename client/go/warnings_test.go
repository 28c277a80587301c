package penstock_test

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"penstock.internal/penstock"
	"penstock.internal/penstock/internal/warning"
)

func (l *logBook) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// expectWarnings compares the codes of all warnings so far, separated by spaces.
func (l *logBook) expectWarnings(t *testing.T, want string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	var codes []string
	for _, match := range regexp.MustCompile(`\[warning (.*?)\]`).FindAllStringSubmatch(l.text.String(), -1) {
		codes = append(codes, match[1])
	}
	if got := strings.Join(codes, " "); got != want {
		t.Errorf("got the warnings %q, want %q:\n%s", got, want, l.text.String())
	}
}

func TestWarningsCanBeIgnored(t *testing.T) {
	t.Setenv("PENSTOCK_IGNORE_WARNINGS", "native-timer, unflushed-spool:by-variable")
	penstock.IgnoreWarning("code-of-another-version")
	penstock.IgnoreWarning("unflushed-spool", "by-call")
	for subject, codes := range map[string]string{"warn": "unflushed-spool", "by-variable": "", "by-call": ""} {
		book := &logBook{}
		warning.Log(book.logger(), "unflushed-spool", subject, "tasks remain")
		book.expectWarnings(t, codes)
	}
}
