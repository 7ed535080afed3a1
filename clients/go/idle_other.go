//go:build !unix

package rqlitepp

import "net"

// isIdle cannot tell here. A request on a connection that the node has closed counts as lost, and is repeated.
func isIdle(*net.TCPConn) bool { return true }
