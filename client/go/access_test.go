package penstock_test

// tests/languages/cases/access.yaml has the calls that are refused.

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

var (
	annsToken  = "pst_" + strings.Repeat("a", 43)
	ritasToken = "pst_" + strings.Repeat("r", 43)
)

func fileWith(t *testing.T, content string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// guardedBroker lets ann do everything with the queue mail, and rita read it.
func guardedBroker(t *testing.T) *penstocktest.Broker {
	access := fmt.Sprintf(`
rules:
  - {who: [ann], queues: [mail], rights: [all]}
  - {who: [rita], queues: [mail], rights: [read]}
tokens:
  - {who: ann, sha256: %x, ends: 2099-01-01T00:00:00Z}
  - {who: rita, sha256: %x, ends: 2099-01-01T00:00:00Z}
`, sha256.Sum256([]byte(annsToken)), sha256.Sum256([]byte(ritasToken)))
	return penstocktest.Start(t, penstocktest.Options{Arguments: []string{"--access.file", fileWith(t, access)}})
}

func clientWith(t *testing.T, broker *penstocktest.Broker, token string) *penstock.Client {
	client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: broker.Endpoint, Token: penstock.Token(token)}))(t)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func TestOptionsComeBeforeTheFileVariableAndThatBeforeTheTokenVariable(t *testing.T) {
	broker := guardedBroker(t)
	for _, test := range []struct {
		option, fileVariable, variable string
		want, not                      error
	}{
		{"", "", "", penstock.ErrUnauthenticated, penstock.ErrDenied},
		{"", "", " " + annsToken + "\n", nil, penstock.ErrDenied},
		{"", fileWith(t, ritasToken), annsToken, penstock.ErrDenied, penstock.ErrUnauthenticated},
		{annsToken, fileWith(t, ritasToken), ritasToken, nil, penstock.ErrDenied},
	} {
		t.Setenv("PENSTOCK_TOKEN_FILE", test.fileVariable)
		t.Setenv("PENSTOCK_TOKEN", test.variable)
		_, err := clientWith(t, broker, test.option).Enqueue(t.Context(), "mail", "echo", nil)
		if !errors.Is(err, test.want) || errors.Is(err, test.not) {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}

func TestATokenIsNeverShown(t *testing.T) {
	broker := penstocktest.Start(t)
	options := penstock.WorkerOptions{Endpoint: broker.Endpoint, Token: penstock.Token(annsToken)}
	worker, client := penstock.NewWorker(options), clientWith(t, broker, annsToken)
	var shown strings.Builder
	for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
		fmt.Fprintf(&shown, verb+verb, options, worker)
	}
	fmt.Fprintf(&shown, "%+v %#v", client, client)
	slog.New(slog.NewJSONHandler(&shown, nil)).Info("options", "worker", options, "token", options.Token)
	for _, wrong := range []penstock.ClientOptions{{Token: penstock.Token("Bearer " + annsToken)}, {TokenFile: annsToken}} {
		wrong.Endpoint = broker.Endpoint
		_, err := penstock.NewClient(wrong)
		if !errors.Is(err, penstock.ErrInvalid) {
			t.Errorf("a token in the wrong place: got %v", err)
		}
		fmt.Fprint(&shown, err)
	}
	if strings.Contains(shown.String(), annsToken) {
		t.Error(shown.String())
	}
}

func TestAResultThatIsWithheldIsAnError(t *testing.T) {
	t.Setenv("PENSTOCK_TOKEN_FILE", fileWith(t, annsToken))
	broker := guardedBroker(t)
	client := broker.Client()
	worker := newWorker(broker)
	penstock.Handle(worker, "echo", echo)
	broker.Work(worker)
	id := must(client.Enqueue(t.Context(), "mail", "echo", "hello"))(t)
	if got := must(penstock.ResultOf[string](must(client.Wait(t.Context(), id))(t)))(t); got != "hello" {
		t.Errorf("got %q", got)
	}
	task := must(clientWith(t, broker, ritasToken).Get(t.Context(), id))(t)
	if _, err := penstock.ResultOf[[]byte](task); !task.Withheld || !errors.Is(err, penstock.ErrDenied) {
		t.Errorf("withheld: %v, got %v", task.Withheld, err)
	}
}

func TestABrokerForTestsDoesNotMindTheTokenOfItsUser(t *testing.T) {
	t.Setenv("PENSTOCK_TOKEN", annsToken)
	broker := penstocktest.Start(t)
	must(broker.Client().Enqueue(t.Context(), "mail", "echo", nil))(t)
	broker.Advance(time.Second)
}

func TestALinkToAResultHoldsAsLongAsWasAskedFor(t *testing.T) {
	client := penstocktest.Start(t, penstocktest.Options{Arguments: []string{"--web.address", "127.0.0.1:0"}}).Client()
	id := must(client.Enqueue(t.Context(), "mail", "echo", nil))(t)
	usual, short := must(client.ResultLink(t.Context(), id, 0))(t), must(client.ResultLink(t.Context(), id, time.Minute))(t)
	if !strings.HasPrefix(usual.URL, "http://127.0.0.1:") || usual.ExpireTime.Sub(short.ExpireTime) < 23*time.Hour {
		t.Errorf("got %+v and %+v", usual, short)
	}
}
