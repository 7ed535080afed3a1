//go:build !linux || !(amd64 || arm64) || race || msan || asan

package rqlitepp

import "net"

// transport reads and writes a socket. transport_raw.go has a faster one.
type transport struct{ *net.TCPConn }

func newTransport(connection *net.TCPConn) *transport { return &transport{connection} }

func (t *transport) isIdle() bool { return isIdle(t.TCPConn) }
