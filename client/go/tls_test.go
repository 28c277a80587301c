package penstock_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

// An authority writes certificates into a folder.
type authority struct {
	t      *testing.T
	folder string
	cert   *x509.Certificate
	key    *ecdsa.PrivateKey
}

func newAuthority(t *testing.T) *authority {
	a := &authority{t: t, folder: t.TempDir()}
	a.make("authority")
	return a
}

func (a *authority) path(file string) string { return filepath.Join(a.folder, file) }

// make writes NAME.pem and NAME.key.
func (a *authority) make(name string) (cert, key string) {
	made := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(a.t)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), BasicConstraintsValid: true, IsCA: a.cert == nil,
	}
	if a.cert == nil {
		a.cert, a.key = template, made
	}
	bytes := must(x509.CreateCertificate(rand.Reader, template, a.cert, &made.PublicKey, a.key))(a.t)
	cert, key = a.path(name+".pem"), a.path(name+".key")
	for file, block := range map[string]*pem.Block{
		cert: {Type: "CERTIFICATE", Bytes: bytes},
		key:  {Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(made))(a.t)},
	} {
		if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
			a.t.Fatal(err)
		}
	}
	return cert, key
}

func TestClientAndWorkerTalkTLS(t *testing.T) {
	authority := newAuthority(t)
	cert, key := authority.make("broker")
	broker := penstocktest.Start(t, penstocktest.Options{Arguments: []string{"--tls.cert", cert, "--tls.key", key, "--tls.client-ca", authority.path("authority.pem")}})
	config := must(penstock.LoadTLS(authority.path("authority.pem"), authority.path("authority.pem"), authority.path("authority.key")))(t)
	client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: broker.Endpoint, TLS: config}))(t)
	defer func() { _ = client.Close() }()
	// The worker has a list, as for a cluster, whose connections are made otherwise.
	list := broker.Endpoint + "," + strings.Replace(broker.Endpoint, "127.0.0.1", "localhost", 1)
	worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: list, TLS: config, Queues: []string{"mail"}})
	penstock.Handle(worker, "echo", echo)
	broker.Work(worker)
	id := must(client.Enqueue(t.Context(), "mail", "echo", "x"))(t)
	if got := must(penstock.Result[string](t.Context(), client, id))(t); got != "x" {
		t.Errorf("got %q", got)
	}

	stranger := newAuthority(t)
	for _, test := range []struct {
		authority string // empty: no TLS
		want      string
	}{
		{"", "the broker may require TLS"},
		{stranger.path("authority.pem"), "certificate signed by unknown authority"},
		{authority.path("authority.pem"), "certificate"},
	} {
		options := penstock.ClientOptions{Endpoint: broker.Endpoint}
		if test.authority != "" {
			options.TLS = must(penstock.LoadTLS(test.authority, "", ""))(t)
		}
		wrong := must(penstock.NewClient(options))(t)
		expectLate(t, test.want, func(ctx context.Context) error { _, err := wrong.Enqueue(ctx, "mail", "echo", "x"); return err })
		expectLate(t, test.want, func(ctx context.Context) error { _, err := wrong.Get(ctx, id); return err })
		_ = wrong.Close()
	}
	if _, err := penstock.LoadTLS(key, "", ""); err == nil || !strings.Contains(err.Error(), "has no PEM certificate") {
		t.Errorf("a key as authority: %v", err)
	}
}

func TestFieldsReplacedAfterLoadTLSTakeEffect(t *testing.T) {
	trusted, other := newAuthority(t), newAuthority(t)
	cert, key := trusted.make("broker")
	broker := penstocktest.Start(t, penstocktest.Options{Arguments: []string{"--tls.cert", cert, "--tls.key", key, "--tls.client-ca", trusted.path("authority.pem")}})
	config := must(penstock.LoadTLS(other.path("authority.pem"), other.path("authority.pem"), other.path("authority.key")))(t)
	config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(trusted.make("client")))(t)}
	config.RootCAs = x509.NewCertPool()
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(trusted.path("authority.pem")))(t))
	client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: broker.Endpoint, TLS: config}))(t)
	defer func() { _ = client.Close() }()
	must(client.Enqueue(t.Context(), "mail", "echo", "x"))(t)
}
