//go:build linux && (amd64 || arm64) && !race && !msan && !asan

package rqlitepp

import (
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// transport reads and writes a socket with system calls that bypass Go's scheduler, which is safe because they never
// block. An ordinary call wakes the runtime's monitor thread if the process was idle, as it is during each round trip.
// Waiting and deadlines remain those of the package net. The sanitizers need the ordinary calls.
type transport struct {
	raw    syscall.RawConn
	peeked [1]byte

	// The call in progress. A closure would be allocated for each.
	attempt     func(descriptor uintptr) bool
	attemptOnce func(descriptor uintptr)
	number      uintptr
	flags       uintptr
	data        []byte
	count       int
	errno       syscall.Errno
}

func newTransport(connection *net.TCPConn) *transport {
	t := &transport{}
	t.raw, _ = connection.SyscallConn() // it fails only for a nil connection
	t.attempt, t.attemptOnce = t.call, func(descriptor uintptr) { t.call(descriptor) }
	return t
}

// call returns false if the socket is not ready.
func (t *transport) call(descriptor uintptr) bool {
	for t.errno = syscall.EINTR; t.errno == syscall.EINTR; {
		var count uintptr
		count, _, t.errno = syscall.RawSyscall6(t.number, descriptor, uintptr(unsafe.Pointer(&t.data[0])),
			uintptr(len(t.data)), t.flags, 0, 0)
		t.count = int(count)
	}
	return t.errno != syscall.EAGAIN
}

func (t *transport) result(name string, err error) (int, error) {
	if t.data = nil; err != nil {
		return 0, err
	}
	if t.errno != 0 {
		return 0, os.NewSyscallError(name, t.errno)
	}
	return t.count, nil
}

func (t *transport) Read(buffer []byte) (int, error) {
	if len(buffer) == 0 {
		return 0, nil
	}
	t.number, t.flags, t.data = syscall.SYS_RECVFROM, 0, buffer
	count, err := t.result("read", t.raw.Read(t.attempt))
	if count == 0 && err == nil {
		return 0, io.EOF
	}
	return count, err
}

func (t *transport) Write(data []byte) (written int, err error) {
	for count := 0; written < len(data) && err == nil; written += count {
		t.number, t.flags, t.data = syscall.SYS_SENDTO, syscall.MSG_NOSIGNAL, data[written:]
		count, err = t.result("write", t.raw.Write(t.attempt))
	}
	return written, err
}

// isIdle reports whether the connection is open and has nothing to read. It does not wait.
func (t *transport) isIdle() bool {
	t.number, t.flags, t.data = syscall.SYS_RECVFROM, syscall.MSG_PEEK, t.peeked[:]
	return t.raw.Control(t.attemptOnce) == nil && t.errno == syscall.EAGAIN
}
