// Package testport keeps a loopback port for a test server that closes it and binds it again.
package testport

import (
	"cmp"
	"errors"
	"fmt"
	"syscall"
)

// Reserve binds a port without listening on it. Linux then assigns it to no other socket, but a server can bind it.
func Reserve() (address string, release func() error, _ error) {
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", nil, err
	}
	release = func() error { return syscall.Close(socket) }
	optionErr := syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	bindErr := syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}})
	bound, nameErr := syscall.Getsockname(socket)
	if err := cmp.Or(optionErr, bindErr, nameErr); err != nil {
		return "", nil, errors.Join(err, release())
	}
	return fmt.Sprint("127.0.0.1:", bound.(*syscall.SockaddrInet4).Port), release, nil
}
