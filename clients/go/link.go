package rqlitepp

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// link is the HTTP connection of one session. Its goroutine writes and reads the socket itself: net/http's client hands
// each request to two others, which takes longer than a statement does on the server.
type link struct {
	node   string // empty: it is closed
	socket *watchedSocket
	stream net.Conn // the socket, or TLS over it
	reader *bufio.Reader
	buffer []byte // for a request, and then for copying the body of its response
	pinned bool   // a transaction uses it, so only its own failure moves it to another node

	used        time.Time // when it was opened or greeted, or its latest statement succeeded
	prober      *prober   // of its node; nil before the first statement
	usesHeaders bool      // of a successful response, too
}

// leadsTo also checks that the node has not closed the connection.
func (l *link) leadsTo(node string) bool { return l.node == node && l.socket.transport.isIdle() }

func (l *link) connect(ctx context.Context, node string, s *settings) error {
	l.close()
	listed, address, isResolved := strings.Cut(node, addressSeparator)
	host, port, _ := net.SplitHostPort(listed)
	if !isResolved {
		address = host
	}
	dialed, err := (&net.Dialer{KeepAlive: time.Second}).DialContext(ctx, "tcp", net.JoinHostPort(address, port))
	if err != nil {
		return err
	}
	socket := dialed.(*net.TCPConn)
	setKeepaliveInterval(socket)
	l.node, l.socket = node, &watchedSocket{TCPConn: socket, transport: newTransport(socket), check: ctx.Err, canceled: ctx.Err}
	l.stream = l.socket
	if s.usesTLS {
		config, _ := s.tlsFiles.config() // parseURL has loaded them
		config = config.Clone()
		config.ServerName = host
		secure := tls.Client(l.socket, config)
		if err := secure.Handshake(); err != nil {
			l.close()
			return err
		}
		l.stream = secure
	}
	l.reader, l.buffer = bufio.NewReader(l.stream), make([]byte, 16<<10)
	return nil
}

// exchange sends the request once. After an error, the node may have received it.
func (l *link) exchange(ctx context.Context, request []byte, check func() error) (response, error) {
	l.socket.check, l.socket.canceled = check, ctx.Err
	_, writeError := l.stream.Write(request) // the node may have refused it before its end, and said why
	r, closes, err := l.receive()
	if err != nil || writeError != nil || closes || l.reader.Buffered() > 0 {
		l.close()
	}
	return r, err
}

// receive also reports whether the node closes the connection after this response.
func (l *link) receive() (r response, closes bool, err error) {
	if _, err := l.reader.Peek(1); err == io.EOF {
		return response{}, true, io.ErrUnexpectedEOF
	} else if err != nil {
		return response{}, true, err
	}
	arrived, _ := l.reader.Peek(l.reader.Buffered())
	if headBytes, bodyBytes, isUsual := parseUsualHead(arrived); isUsual && !l.usesHeaders {
		_, _ = l.reader.Discard(headBytes)
		body, err := l.readBody(io.LimitReader(l.reader, int64(bodyBytes)), bodyBytes)
		return response{status: http.StatusOK, body: body}, false, err
	}
	head, err := readFinalHead(l.reader)
	if err != nil {
		return response{}, true, err
	}
	body, err := l.readBody(head.Body, 0)
	return response{status: head.StatusCode, body: body, lost: head.Header.Get("X-Rqlite-Lost"),
		cause: head.Header.Get("X-Rqlite-Cause"), effect: head.Header.Get("X-Rqlite-Effect"),
		asksToWait: head.Header.Get("X-Rqlite-Overloaded") == "true" || head.Header.Get("Retry-After") != ""}, head.Close, err
}

// readBody fails if the source ends before the expected size.
func (l *link) readBody(source io.Reader, expected int) (*content, error) {
	body := &content{envelope: make([]byte, 0, 512), expected: expected}
	_, err := io.CopyBuffer(body, source, l.buffer)
	if err == nil && body.size < expected {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		body.values.close()
	}
	return body, err
}

func (l *link) close() {
	if l.node != "" {
		l.socket.Close()
	}
	*l = link{}
}
