package rqlitepp

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	connectTime = 2 * time.Second
	silenceTime = 500 * time.Millisecond // of a request, after which another connection asks about it
	probeTime   = time.Second
	idleTime    = 2 * time.Second // of a connection, after which it is greeted before it gets a request
	pauseMax    = 250 * time.Millisecond

	// After a failure, the only address may lead to the silent node again, and to another at the next attempt.
	quickAttempts, quickConnectTime = 6, 400 * time.Millisecond

	// A pool has no limit by default, and a node closes the oldest of too many simultaneous TLS handshakes.
	connectingMax = 64

	// Any response to it shows that a connection works.
	greeting = "/db/query?level=none&q=VALUES(0)"
)

var connecting sync.Map // a semaphore for each node

// patience is the time that one operation may spend on failures. It begins with the first of them.
type patience struct {
	ctx      context.Context
	timeout  time.Duration
	deadline time.Time
	pause    time.Duration

	node       string // of the latest attempt
	failures   int    // of connections, since the first that made the operation leave its node
	rejections int    // by a status that did not say whether the request had run
}

// endedInDoubt reports the second such rejection, which is an *Error although the request may have run.
func (p *patience) endedInDoubt() bool { return p.rejections > 1 }

// wait pauses before the next attempt, or returns why there is none.
func (p *patience) wait(failure string) error {
	if p.deadline.IsZero() {
		p.deadline = time.Now().Add(p.timeout)
	}
	if p.ctx.Err() == nil && !time.Now().Before(p.deadline) {
		message := fmt.Sprintf("the cluster was unavailable for %v: %s", p.timeout, failure)
		return &Error{Name: nameUnavailable, Message: message, gaveUp: true}
	}
	select {
	case <-time.After(p.pause):
	case <-p.ctx.Done():
	}
	if p.pause = 2*p.pause + 10*time.Millisecond; p.pause > pauseMax {
		p.pause = pauseMax
	}
	if err := p.ctx.Err(); err != nil {
		return &Error{Name: nameInterrupted, Message: "interrupted: " + failure, gaveUp: true, wrapped: err}
	}
	return nil
}

// cluster sends a request to some node of the list, until one has taken it. All connections of a pool share it.
type cluster struct {
	*settings
	*choice
	authorization string // a header line; empty without a user
}

func newCluster(s *settings) *cluster {
	c := &cluster{settings: s, choice: choiceFor(s)}
	if password, _ := s.user.Password(); s.user != nil {
		c.authorization = "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(s.user.Username()+":"+password)) + "\r\n"
	}
	return c
}

type response struct {
	status int
	cause  string
	effect string
	body   *content

	lost       string // X-Rqlite-Lost
	asksToWait bool
}

// isOverload reports that the node works, but has no room for the request now.
func (r *response) isOverload() bool {
	return r.status == http.StatusServiceUnavailable && r.effect == "none" && r.asksToWait
}

// send returns the body of a successful response. After any error but a lostError, the request has not run, unless
// p has ended in doubt.
func (c *cluster) send(p *patience, over *link, target string, body []byte, key string) (*content, error) {
	var failures map[string]string
	var untrusted map[string]bool
	for isOverloaded := false; ; {
		if !isOverloaded {
			p.node = c.choose(p.ctx, over)
		}
		node := p.node
		limit := connectTime
		if p.failures > 0 && p.failures <= quickAttempts && len(c.candidates()) == 1 {
			limit = quickConnectTime
		}
		response, err := c.post(p.ctx, limit, over, node, target, body, key)
		if err == nil && response.status == http.StatusOK {
			return response.body, nil
		}
		isOnlyBusy := limit == connectTime && errors.Is(err, context.DeadlineExceeded) && c.proberOf(node).isOnlyBusy()
		if isOverloaded = response.isOverload(); err == nil {
			err = response.failure(p)
		} else if !isOnlyBusy {
			p.failures++
		}
		if _, refused := err.(*Error); refused {
			return nil, err
		}
		if p.ctx.Err() == nil && !isOverloaded && !isOnlyBusy {
			c.leave(node, over)
		}
		if err == errUnclaimed {
			p.pause = 0 // the other nodes need none
			return nil, err
		}
		if isLost(err) {
			return nil, lostError(node + ": " + err.Error())
		}
		if failures == nil {
			failures, untrusted = map[string]string{}, map[string]bool{}
		}
		failures[node] = err.Error()
		if advice := certificateAdvice(err); advice != "" {
			failures[node], untrusted[node] = err.Error()+" ("+advice+")", true
		}
		if len(untrusted) >= len(c.candidates()) {
			return nil, newError(nameUnavailable, summary(failures))
		}
		if err := p.wait(summary(failures)); err != nil {
			return nil, err
		}
	}
}

// certificateAdvice is empty unless the node's certificate was rejected because of the URL.
func certificateAdvice(err error) string {
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "the option ca names a certificate authority"
	case errors.As(err, new(x509.HostnameError)):
		return "the host name in the URL must be one that the certificate lists"
	}
	return ""
}

func summary(failures map[string]string) string {
	var lines []string
	for node, why := range failures {
		lines = append(lines, node+": "+why)
	}
	sort.Strings(lines)
	return strings.Join(lines, "; ")
}

// failure returns an *Error for the application, a lostError, or another error if the request can be sent again.
func (r *response) failure(p *patience) error {
	text := fmt.Sprintf("%.500s", bytes.TrimSpace(r.body.envelope))
	if text == "" {
		text = fmt.Sprint("status ", r.status)
	}
	mayPass := r.status >= 500 && r.status != http.StatusNotImplemented ||
		r.status == http.StatusRequestTimeout || r.status == http.StatusTooManyRequests
	if r.effect != "none" && !mayPass {
		p.rejections++
	}
	switch {
	case r.effect != "none" && (mayPass || !p.endedInDoubt()):
		// A proxy can send any status after the node has run the request. A rejection counts when it is repeated.
		return lostError(text)
	case r.cause == "stale":
		return &Error{Name: "SQLITE_ERROR", Message: text, stale: true}
	case r.cause == "locked":
		return newError("SQLITE_BUSY", text)
	case mayPass:
		return errors.New(text)
	case r.cause == "token-expired":
		return newError("SQLITE_AUTH", "unauthorized: the token has expired; an administrator can create a new one")
	case r.status == http.StatusUnauthorized:
		return newError("SQLITE_AUTH",
			"unauthorized: check the user, the password and the user's permissions for this database")
	case r.status == http.StatusNotFound || r.status == http.StatusPreconditionFailed:
		return &Error{Name: nameUnavailable, Message: text, isFinal: r.status == http.StatusPreconditionFailed}
	case r.status == http.StatusRequestEntityTooLarge:
		return newError("SQLITE_TOOBIG", text)
	}
	return newError("SQLITE_ERROR", text)
}

func (c *cluster) leave(node string, over *link) {
	over.pinned = false
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.chosen == node {
		c.chosen, c.failed = "", node
	}
}

func (c *cluster) choose(ctx context.Context, over *link) string {
	if over.pinned {
		return over.node
	}
	c.mutex.Lock()
	best := c.chosen
	c.mutex.Unlock()
	if best != "" {
		return best
	}
	select {
	case c.choosing <- struct{}{}:
		defer func() { <-c.choosing }()
		return c.chooseForAll(ctx)
	case <-ctx.Done():
		return c.nodes[0]
	}
}

// chooseForAll prefers the leader, and then a node that responds. It begins after the one that has failed.
func (c *cluster) chooseForAll(ctx context.Context) string {
	c.mutex.Lock()
	best, failed := c.chosen, c.failed
	c.mutex.Unlock()
	if best != "" { // by another connection, while this one waited
		return best
	}
	nodes := c.resolve()
	others := nodes
	for i, node := range nodes {
		if node == failed && len(nodes) > 1 {
			others = append(append([]string{}, nodes[i+1:]...), nodes[:i]...)
		}
	}
	best, bestStatus := others[0], 1000
	for i := 0; len(others) > 1 && i < len(others) && bestStatus != http.StatusOK; i++ {
		status, err := c.probe(ctx, others[i], c.prefix+"/db/query?redirect&timeout=100ms&q=SELECT+1")
		if err == nil && status < bestStatus {
			best, bestStatus = others[i], status
		}
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.prefer(best, bestStatus == http.StatusOK)
	return best
}

func (c *cluster) probe(ctx context.Context, node, target string) (status int, err error) {
	var own link
	defer own.close()
	response, err := c.get(ctx, &own, node, target)
	if response.status == http.StatusOK && response.effect != "" { // the body has an error
		return http.StatusServiceUnavailable, err
	}
	return response.status, err
}

// get opens the link if it is closed, and takes at most probeTime.
func (c *cluster) get(ctx context.Context, over *link, node, target string) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	if over.node == "" {
		if err := over.connect(ctx, node, c.settings); err != nil {
			return response{}, err
		}
	}
	over.usesHeaders = true
	response, err := over.exchange(ctx, append(c.appendHead(nil, "GET ", node, target), "\r\n"...), ctx.Err)
	over.usesHeaders = false
	return response, err
}

// prepare leaves a link that works: the present one or a new one.
func (c *cluster) prepare(ctx context.Context, limit time.Duration, over *link, node string) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if over.leadsTo(node) {
		if _, err := c.get(ctx, over, node, c.prefix+greeting); err != nil || over.leadsTo(node) {
			return err
		}
	}
	slots, _ := connecting.LoadOrStore(node, make(chan struct{}, connectingMax))
	select {
	case slots.(chan struct{}) <- struct{}{}:
		defer func() { <-slots.(chan struct{}) }()
		return over.connect(ctx, node, c.settings)
	case <-ctx.Done():
		over.close()
		return ctx.Err()
	}
}

func (c *cluster) appendHead(request []byte, method, node, target string) []byte {
	host, _, _ := strings.Cut(node, addressSeparator)
	request = append(append(append(request, method...), target...), " HTTP/1.1\r\nHost: "...)
	return append(append(append(request, host...), "\r\n"...), c.authorization...)
}

func (c *cluster) appendRequest(request []byte, node, target string, body []byte, key string) []byte {
	request = c.appendHead(request, "POST ", node, target)
	add := func(parts ...string) {
		for _, part := range parts {
			request = append(request, part...)
		}
	}
	if key != "" { // so it is outside of a transaction
		add("Idempotency-Key: ", key, "\r\n")
	} else { // the node rolls back when the socket closes, unless a proxy has removed or changed one of the first two
		add("Keep-Alive: rqlite-session\r\nConnection: keep-alive, rqlite\r\nX-Rqlite-Hop: 1\r\n")
	}
	add("Content-Type: application/json\r\nContent-Length: ", strconv.Itoa(len(body)), "\r\n\r\n")
	return append(request, body...)
}

// post waits for as long as the connection and its node are alive. The limit is for opening a connection.
func (c *cluster) post(ctx context.Context, limit time.Duration, over *link, node, target string, body []byte,
	key string) (response, error) {
	if err := ctx.Err(); err != nil {
		return response{}, err
	}
	since := time.Now()
	if since.Sub(over.used) > idleTime || !over.leadsTo(node) {
		if err := c.prepare(ctx, limit, over, node); err != nil {
			return response{}, err
		}
		since, over.prober = time.Now(), c.proberOf(node)
		over.used = since
	}
	prober, socket, request := over.prober, over.socket, c.appendRequest(over.buffer[:0], node, target, body, key)
	moved, waiter := socket.moved, ""
	response, err := over.exchange(ctx, request, func() error {
		if socket.moved != moved {
			prober.forget(waiter)
			moved, waiter, since = socket.moved, "", time.Now()
		}
		if time.Since(since) < prober.silenceTime() || ctx.Err() != nil {
			return ctx.Err()
		}
		if isUnacknowledged(socket.TCPConn) {
			return errors.New("the connection does not respond")
		}
		_, rest, _ := strings.Cut(target, "request_number=")
		waiter, _, _ = strings.Cut(rest, "&")
		return prober.check(c, waiter)
	})
	if waiter != "" {
		prober.forget(waiter)
	}
	if errors.Is(err, errUnclaimed) {
		err = errUnclaimed
	} else if err != nil {
		err = lostError(err.Error())
	} else if response.status == http.StatusOK {
		over.used = time.Now()
		prober.responded.Store(int64(over.used.Sub(started)))
	}
	return response, err
}
