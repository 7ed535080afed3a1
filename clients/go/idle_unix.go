//go:build unix

package rqlitepp

import (
	"net"
	"syscall"
)

// isIdle reports whether the connection is open and has nothing to read. It does not wait.
func isIdle(connection *net.TCPConn) (idle bool) {
	raw, err := connection.SyscallConn()
	return err == nil && raw.Control(func(descriptor uintptr) {
		_, _, err := syscall.Recvfrom(int(descriptor), make([]byte, 1), syscall.MSG_PEEK)
		idle = err == syscall.EAGAIN
	}) == nil && idle
}
