package rqlitepp

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	connectTime = 2 * time.Second
	silenceTime = 500 * time.Millisecond // of a node, after which another connection checks that it is alive
	probeTime   = time.Second
	pauseMax    = 250 * time.Millisecond
)

// patience is the time that one operation may spend on failures. It begins with the first of them.
type patience struct {
	ctx      context.Context
	timeout  time.Duration
	deadline time.Time
	pause    time.Duration
}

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
	requests, probes *http.Transport

	mutex  sync.Mutex
	chosen string // empty: the next request looks for the leader
	failed string // the node that was left last
}

func newCluster(s *settings) *cluster {
	requests := &http.Transport{
		DialContext:         (&net.Dialer{Timeout: connectTime}).DialContext,
		TLSClientConfig:     s.tls,
		TLSHandshakeTimeout: connectTime,
		DisableCompression:  true,
		MaxIdleConnsPerHost: 256,
		IdleConnTimeout:     time.Minute,
	}
	probes := requests.Clone()
	probes.DisableKeepAlives = true
	return &cluster{settings: s, requests: requests, probes: probes}
}

type response struct {
	status int
	cause  string
	body   []byte
}

// send returns the body of a successful response. After any error but a lostError, the request has not run.
func (c *cluster) send(p *patience, target string, body []byte, key string) ([]byte, error) {
	failures, untrusted := map[string]string{}, map[string]bool{}
	for {
		node := c.choose(p.ctx)
		response, err := c.post(p.ctx, node, target, body, key)
		if err == nil && response.status == http.StatusOK {
			return response.body, nil
		}
		if err == nil {
			err = response.failure()
		}
		if _, refused := err.(*Error); refused {
			return nil, err
		}
		if p.ctx.Err() == nil {
			c.leave(node)
		}
		if isLost(err) {
			return nil, lostError(node + ": " + err.Error())
		}
		failures[node] = err.Error()
		if errors.As(err, new(x509.UnknownAuthorityError)) || errors.As(err, new(x509.HostnameError)) {
			untrusted[node] = true
		}
		if len(untrusted) == len(c.nodes) {
			return nil, newError(nameUnavailable, summary(failures)+"; the option ca names a certificate authority")
		}
		if err := p.wait(summary(failures)); err != nil {
			return nil, err
		}
	}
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
func (r *response) failure() error {
	text := fmt.Sprintf("%.500s", bytes.TrimSpace(r.body))
	if text == "" {
		text = fmt.Sprint("status ", r.status)
	}
	switch {
	case r.status == http.StatusServiceUnavailable && r.cause == "locked":
		return newError("SQLITE_BUSY", text)
	case r.status == http.StatusServiceUnavailable:
		return errors.New(text)
	case r.status >= 500 && r.status != http.StatusNotImplemented:
		return lostError(text)
	case r.status == http.StatusUnauthorized:
		return newError("SQLITE_AUTH", "unauthorized: check the user, the password and the user's permissions")
	case r.status == http.StatusNotFound:
		return newError(nameUnavailable, text)
	case r.status == http.StatusRequestEntityTooLarge:
		return newError("SQLITE_TOOBIG", text)
	}
	return newError("SQLITE_ERROR", text)
}

func (c *cluster) leave(node string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.chosen == node {
		c.chosen, c.failed = "", node
	}
}

// choose prefers the leader, and then a node that responds. It begins after the one that has failed.
func (c *cluster) choose(ctx context.Context) string {
	c.mutex.Lock()
	best, failed := c.chosen, c.failed
	c.mutex.Unlock()
	if best != "" {
		return best
	}
	others := c.nodes
	for i, node := range c.nodes {
		if node == failed && len(c.nodes) > 1 {
			others = append(append([]string{}, c.nodes[i+1:]...), c.nodes[:i]...)
		}
	}
	best, bestStatus := others[0], 1000
	for i := 0; len(others) > 1 && i < len(others) && bestStatus != http.StatusOK; i++ {
		status, err := c.probe(ctx, others[i], c.prefix+"/db/query?redirect&q=SELECT+1")
		if err == nil && status < bestStatus {
			best, bestStatus = others[i], status
		}
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.chosen = best
	return best
}

func (c *cluster) probe(ctx context.Context, node, target string) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	response, err := c.exchange(ctx, c.probes, http.MethodGet, node, target, nil, "")
	return response.status, err
}

// post waits for as long as the node is alive.
func (c *cluster) post(ctx context.Context, node, target string, body []byte, key string) (response, error) {
	var connected, silent atomic.Bool
	watched, cancel := context.WithCancel(ctx)
	defer cancel()
	watcher := time.AfterFunc(silenceTime, func() {
		for watched.Err() == nil {
			// A refusal is no failure: a node that is shutting down still finishes its requests.
			if _, err := c.probe(watched, node, "/readyz?noleader"); errors.Is(err, context.DeadlineExceeded) {
				silent.Store(ctx.Err() == nil)
				cancel()
				return
			}
			time.Sleep(silenceTime)
		}
	})
	defer watcher.Stop()
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	response, err := c.exchange(httptrace.WithClientTrace(watched, trace), c.requests, http.MethodPost, node, target, body, key)
	if err != nil && silent.Load() {
		err = errors.New("the node does not respond")
	}
	if err != nil && connected.Load() {
		err = lostError(err.Error())
	}
	return response, err
}

// exchange relies on net/http never to repeat a POST that it has begun to send.
func (c *cluster) exchange(ctx context.Context, over *http.Transport, method, node, target string, body []byte,
	key string) (response, error) {
	scheme := "http://"
	if c.tls != nil {
		scheme = "https://"
	}
	request, err := http.NewRequestWithContext(ctx, method, scheme+node+target, bytes.NewReader(body))
	if err != nil {
		return response{}, err
	}
	request.Header.Set("Content-Type", "application/json")
	if password, _ := c.user.Password(); c.user != nil {
		request.SetBasicAuth(c.user.Username(), password)
	}
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
		request.GetBody = nil // with this header it would, and the session would not know that the outcome is in doubt
	}
	head, err := over.RoundTrip(request)
	if err != nil {
		return response{}, err
	}
	defer head.Body.Close()
	content, err := io.ReadAll(head.Body)
	return response{head.StatusCode, head.Header.Get("X-Rqlite-Cause"), content}, err
}
