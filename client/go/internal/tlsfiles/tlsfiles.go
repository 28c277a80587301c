// Package tlsfiles loads TLS settings from PEM files and rereads them for each connection.
package tlsfiles

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"runtime"
	"slices"
	"sync"
	"weak"

	"google.golang.org/grpc/credentials"
)

// tls.Config has no callback for RootCAs. This map from a pool to its caSource also covers clones of a config, and leaves
// verification to crypto/tls.
var caSources sync.Map

// pairSources maps a client certificate to the function that rereads it. GetClientCertificate would be simpler, but it
// takes precedence over Certificates, which callers may replace.
var pairSources sync.Map

type caSource struct {
	original *x509.CertPool
	reload   func() (*x509.CertPool, error)
}

// reloader repeats load. A deleted file keeps its last content, because programs may remove secrets after loading them.
func reloader[T any](last T, load func() (T, error)) func() (T, error) {
	var mu sync.Mutex
	return func() (T, error) {
		mu.Lock()
		defer mu.Unlock()
		value, err := load()
		if err == nil {
			last = value
		} else if !errors.Is(err, fs.ErrNotExist) {
			return value, err
		}
		return last, nil
	}
}

// SetCA makes a config trust the certificates in a file.
func SetCA(config *tls.Config, path string) error {
	load := func() (*x509.CertPool, error) {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s has no PEM certificate", path)
		}
		return pool, nil
	}
	pool, err := load()
	if err != nil {
		return err
	}
	config.RootCAs = pool.Clone()
	key := any(weak.Make(config.RootCAs))
	caSources.Store(key, caSource{pool, reloader(pool, load)})
	runtime.AddCleanup(config.RootCAs, caSources.Delete, key)
	return nil
}

// SetCertificate makes a config present a client certificate.
func SetCertificate(config *tls.Config, certificate, key string) error {
	load := func() (tls.Certificate, error) { return tls.LoadX509KeyPair(certificate, key) }
	pair, err := load()
	if err != nil {
		return err
	}
	reload := reloader(pair, load)
	pair.Certificate = slices.Clone(pair.Certificate) // the map must not keep its own key alive
	id := any(weak.Make(&pair.Certificate[0]))
	pairSources.Store(id, reload)
	runtime.AddCleanup(&pair.Certificate[0], pairSources.Delete, id)
	config.Certificates = []tls.Certificate{pair}
	return nil
}

// Credentials returns gRPC credentials that reread the files of SetCA and SetCertificate, except for the parts of the
// config that the caller has replaced.
func Credentials(config *tls.Config) credentials.TransportCredentials {
	return &reloading{credentials.NewTLS(config), config.Clone()}
}

type reloading struct {
	credentials.TransportCredentials
	config *tls.Config
}

func (r *reloading) Clone() credentials.TransportCredentials { return r }

func (r *reloading) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (_ net.Conn, _ credentials.AuthInfo, err error) {
	config := r.config.Clone()
	if found, ok := caSources.Load(weak.Make(config.RootCAs)); ok && found.(caSource).original.Equal(config.RootCAs) {
		if config.RootCAs, err = found.(caSource).reload(); err != nil {
			return nil, nil, fmt.Errorf("rereading the CA file: %w", err)
		}
	}
	config.Certificates = slices.Clone(config.Certificates)
	for i, pair := range config.Certificates {
		if config.Certificates[i], err = reloadPair(pair); err != nil {
			return nil, nil, fmt.Errorf("rereading the client certificate and its key: %w", err)
		}
	}
	return credentials.NewTLS(config).ClientHandshake(ctx, authority, raw)
}

func reloadPair(pair tls.Certificate) (tls.Certificate, error) {
	if len(pair.Certificate) > 0 {
		if reload, ok := pairSources.Load(weak.Make(&pair.Certificate[0])); ok {
			return reload.(func() (tls.Certificate, error))()
		}
	}
	return pair, nil
}
