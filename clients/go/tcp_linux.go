package rqlitepp

import (
	"net"
	"syscall"
	"unsafe"
)

const unacknowledgedMax = 2 // retransmissions or keepalive probes in a row

func control(connection *net.TCPConn, use func(descriptor int)) {
	if raw, err := connection.SyscallConn(); err == nil {
		_ = raw.Control(func(descriptor uintptr) { use(int(descriptor)) })
	}
}

// setKeepaliveInterval is needed since Go 1.23, whose Dialer.KeepAlive sets only the idle time.
func setKeepaliveInterval(connection *net.TCPConn) {
	control(connection, func(descriptor int) {
		_ = syscall.SetsockoptInt(descriptor, syscall.IPPROTO_TCP, syscall.TCP_KEEPINTVL, 1)
	})
}

// isUnacknowledged reports that packets get no acknowledgment. The kernel would continue for a quarter of an hour.
func isUnacknowledged(connection *net.TCPConn) (is bool) {
	control(connection, func(descriptor int) {
		start, err := syscall.GetsockoptInt(descriptor, syscall.IPPROTO_TCP, syscall.TCP_INFO)
		info := syscall.TCPInfo{}
		*(*int32)(unsafe.Pointer(&info)) = int32(start)
		is = err == nil && (info.Retransmits > unacknowledgedMax || info.Probes > unacknowledgedMax)
	})
	return is
}
