package penstock_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestLoadTLSRereadsRenewedFilesAndOutlivesDeletedOnes(t *testing.T) {
	old, renewed := newAuthority(t), newAuthority(t)
	cert, key := renewed.make("broker")
	broker := penstocktest.Start(t, penstocktest.Options{Arguments: []string{"--tls.cert", cert, "--tls.key", key, "--tls.client-ca", renewed.path("authority.pem")}})
	renewed.make("client")
	cert, key = old.make("client")
	config := must(penstock.LoadTLS(old.path("authority.pem"), cert, key))(t).Clone()
	t.Setenv("PENSTOCK_TLS", "invalid, but replaced by the option")
	connect := func() error {
		client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: broker.Endpoint, TLS: config, FailFast: true}))(t)
		_, err := client.Enqueue(t.Context(), "mail", "x", nil)
		return errors.Join(err, client.Close())
	}
	if err := connect(); err == nil || !strings.Contains(err.Error(), "unknown authority") {
		t.Fatalf("with the old CA: %v", err)
	}
	for _, file := range []string{"authority.pem", "client.pem", "client.key"} {
		must(0, os.WriteFile(old.path(file), must(os.ReadFile(renewed.path(file)))(t), 0o600))(t)
	}
	must(0, connect())(t)
	must(0, os.RemoveAll(old.folder))(t)
	must(0, connect())(t)
}

func TestTestBrokersIgnoreTheConnectionVariables(t *testing.T) {
	t.Setenv("PENSTOCK_TLS", "1")
	t.Setenv("PENSTOCK_TOKEN_FILE", t.TempDir()+"/missing")
	broker := penstocktest.Start(t)
	client, worker := broker.Client(), newWorker(broker)
	penstock.Handle(worker, "x", echo)
	broker.Work(worker)
	must(client.Wait(t.Context(), must(client.Enqueue(t.Context(), "mail", "x", nil))(t)))(t)
}

// Released programs compare ClientOptions and use them as map keys.
var _ map[penstock.ClientOptions]bool
