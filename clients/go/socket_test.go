package rqlitepp

import (
	"bytes"
	"errors"
	"io"
	"net"
	"runtime"
	"testing"
)

func socketPair(t *testing.T) (*watchedSocket, *net.TCPConn) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(t, err)
	defer listener.Close()
	near, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	check(t, err)
	far, err := listener.AcceptTCP()
	check(t, err)
	t.Cleanup(func() { near.Close(); far.Close() })
	proceed := func() error { return nil }
	return &watchedSocket{TCPConn: near, transport: newTransport(near), check: proceed, canceled: proceed}, far
}

func TestABlockedWriteContinuesAfterItsCheck(t *testing.T) {
	near, far := socketPair(t)
	check(t, near.SetWriteBuffer(64<<10))
	data, received := bytes.Repeat([]byte("0123456"), 300_000), make(chan []byte, 1)
	near.check = func() error { // the peer reads only after the write has blocked
		near.check = near.canceled
		go func() {
			all, _ := io.ReadAll(far)
			received <- all
		}()
		return nil
	}
	check(t, far.SetReadBuffer(64<<10))
	count, err := near.Write(data)
	check(t, err)
	check(t, near.CloseWrite())
	if count != len(data) || !bytes.Equal(<-received, data) {
		t.Fatal(count)
	}
}

func TestAReadEndsWithItsCheckOrTheConnection(t *testing.T) {
	near, far := socketPair(t)
	silent, buffer := errors.New("silent"), make([]byte, 10)
	near.check = func() error { return silent }
	if _, err := near.Read(buffer); err != silent || !near.transport.isIdle() {
		t.Fatal(err)
	}
	near.check = near.canceled
	_, err := far.Write([]byte("ab"))
	check(t, err)
	check(t, far.Close())
	all, err := io.ReadAll(near)
	if string(all) != "ab" || err != nil || near.transport.isIdle() && runtime.GOOS != "windows" {
		t.Fatal(all, err)
	}
}

func TestAResetIsNotTheEndOfAResponse(t *testing.T) {
	near, far := socketPair(t)
	check(t, far.SetLinger(0))
	check(t, far.Close())
	if _, err := near.Read(make([]byte, 1)); err == nil || err == io.EOF {
		t.Fatal(err)
	}
	if _, err := near.Write([]byte("a")); err == nil {
		t.Fatal("the write has succeeded")
	}
}
