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
	"sync"
	"weak"

	"google.golang.org/grpc/credentials"
)

// tls.Config has no callback for RootCAs. This map from a pool to its caSource also covers clones of a config, and leaves
// verification to crypto/tls.
var caSources sync.Map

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
	config.Certificates = []tls.Certificate{pair}
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := reload()
		if err != nil {
			return nil, fmt.Errorf("rereading %s and %s: %w", certificate, key, err)
		}
		if request.SupportsCertificate(&pair) != nil {
			return &tls.Certificate{}, nil // as crypto/tls does: the server decides whether it needs one
		}
		return &pair, nil
	}
	return nil
}

// Credentials returns gRPC credentials that reread the file of SetCA, unless the caller has changed RootCAs.
func Credentials(config *tls.Config) credentials.TransportCredentials {
	fixed := credentials.NewTLS(config)
	if found, ok := caSources.Load(weak.Make(config.RootCAs)); ok && found.(caSource).original.Equal(config.RootCAs) {
		return &reloading{fixed, config, found.(caSource)}
	}
	return fixed
}

type reloading struct {
	credentials.TransportCredentials
	config *tls.Config
	source caSource
}

func (r *reloading) Clone() credentials.TransportCredentials { return r }

func (r *reloading) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	pool, err := r.source.reload()
	if err != nil {
		return nil, nil, fmt.Errorf("rereading the CA file: %w", err)
	}
	config := r.config.Clone()
	config.RootCAs = pool
	return credentials.NewTLS(config).ClientHandshake(ctx, authority, raw)
}
