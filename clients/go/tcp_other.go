//go:build !linux

package rqlitepp

import "net"

func setKeepaliveInterval(*net.TCPConn) {}

func isUnacknowledged(*net.TCPConn) bool { return false }
