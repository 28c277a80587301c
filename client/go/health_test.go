package penstock_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"regexp"
	"strings"
	"testing"

	"penstock.internal/penstock"
)

func TestHealthAddressIsReleasedAfterAFailedStart(t *testing.T) {
	t.Parallel()
	output, broken := &logBook{}, errors.New("broken")
	start := func(address string, hook func()) error {
		worker := penstock.NewWorker(penstock.WorkerOptions{
			HealthAddress: address, Logger: slog.New(slog.NewJSONHandler(output, nil)),
			Hooks: penstock.Hooks{OnStart: func(context.Context) error { hook(); return broken }},
		})
		SendWelcome.Handle(worker, sendWelcome)
		return worker.Start(t.Context())
	}
	var address string
	err := start("127.0.0.1:0", func() {
		address = regexp.MustCompile(`"address":"(.*?)"`).FindStringSubmatch(output.text.String())[1]
		for _, invalid := range []string{address, "7424"} {
			if err := start(invalid, func() {}); !strings.Contains(err.Error(), "HealthAddress") {
				t.Errorf("%s: got %v", invalid, err)
			}
		}
	})
	if !errors.Is(err, broken) {
		t.Fatal(err)
	}
	must(net.Listen("tcp", address))(t).Close()
}
