package token

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func write(t *testing.T, file, content string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestAFileMayBeWrittenAsWindowsDoes(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	for _, content := range []string{"ab", " ab\r\n\r\n", "\xef\xbb\xbfab\n"} {
		write(t, file, content)
		if source, err := OfFile(file); source.fromFile(false) != "ab" {
			t.Errorf("%q: got %q, %v", content, source.fromFile(false), err)
		}
	}
}

func TestAFileThatHoldsNoTokenIsNamedAndItsContentIsNot(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	for _, content := range []string{"", " \n", "secret secret", "secret\nsecret", "secret\xff", "secret\x00", strings.Repeat("secret", 2390), "\xff\xfes\x00"} {
		write(t, file, content)
		_, err := OfFile(file)
		if err == nil || !strings.Contains(err.Error(), file) || strings.Contains(strings.ReplaceAll(err.Error(), file, ""), "secret") {
			t.Errorf("%q: got %v", content, err)
		}
	}
}

func TestAFileIsReadAgainAfterASecondAndTheLastTokenOutlivesIt(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	write(t, file, "first")
	source, err := OfFile(file)
	if err != nil {
		t.Fatal(err)
	}
	now := source.readAt
	source.now = func() time.Time { return now }
	expect := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	write(t, file, "second")
	expect(source.fromFile(false), "first")
	now = now.Add(1500 * time.Millisecond)
	expect(source.fromFile(false), "second")
	write(t, file, "third")
	expect(source.fromFile(true), "third")
	write(t, file, "")
	expect(source.fromFile(true), "third")
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	expect(source.fromFile(true), "third")
}
