package rqlitepp

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	searchPause     = 2 * time.Second
	searchesPerTerm = 3

	// A leader that was replaced without noticing it would still serve a weak read.
	leaderCheck = "/db/query?redirect&level=linearizable&q=SELECT+1"
)

// These belong to the process, because Driver.Open makes a cluster for each connection.
var (
	sharedMutex  sync.Mutex
	latestProbes = map[[2]string]*sharedProbe{} // by node and TLS files
	choices      = map[string]*choice{}
)

// sharedProbe checks that a node is alive. It has its own goroutine, so that it survives the cancellation of a waiter.
type sharedProbe struct {
	begun             time.Time
	isAlive, isSilent atomic.Bool // neither: it is in progress
}

func (c *cluster) recentProbe(node string) *sharedProbe {
	sharedMutex.Lock()
	defer sharedMutex.Unlock()
	key := [2]string{node, c.tlsFiles}
	if latest := latestProbes[key]; latest != nil && time.Since(latest.begun) < silenceTime {
		return latest
	}
	probe := &sharedProbe{begun: time.Now()}
	latestProbes[key] = probe
	go func() {
		// A refusal is no failure: a node that is shutting down still finishes its requests.
		_, err := c.probe(context.Background(), node, "/readyz?noleader")
		if errors.Is(err, context.DeadlineExceeded) && !c.isOnlyBusy(node) {
			probe.isSilent.Store(true)
		} else {
			probe.isAlive.Store(true)
		}
	}()
	return probe
}

// choice is the preferred node for one database and list of hosts.
type choice struct {
	mutex      sync.Mutex
	chosen     string // empty: the next request looks for the leader
	failed     string // the node that was left last
	isLeader   bool   // the chosen node is
	latestTerm uint64
	searches   int // in that term
	nextSearch time.Time

	responses map[string]time.Time // the latest of each node
	choosing  chan struct{}        // a lock whose wait can be canceled
}

func choiceFor(s *settings) *choice {
	sharedMutex.Lock()
	defer sharedMutex.Unlock()
	key := fmt.Sprintf("%q %q %q %q", s.nodes, s.prefix, s.user.Username(), s.tlsFiles) // a user has a default database
	if choices[key] == nil {
		choices[key] = &choice{responses: map[string]time.Time{}, choosing: make(chan struct{}, 1)}
	}
	return choices[key]
}

func (c *choice) responded(node string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.responses[node] = time.Now()
}

// isOnlyBusy explains a slow handshake. If all connections left the node, their handshakes would overload the next.
func (c *choice) isOnlyBusy(node string) bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return time.Since(c.responses[node]) < probeTime
}

// prefer needs the mutex.
func (c *choice) prefer(node string, isLeader bool) {
	c.chosen, c.isLeader, c.nextSearch = node, isLeader, time.Now().Add(searchPause)
	if c.failed == node {
		c.failed = ""
	}
}

// observe takes the term of a response, and starts a search if the leader may be elsewhere.
func (c *cluster) observe(node string, term uint64) {
	if term == 0 || len(c.nodes) == 1 {
		return
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if term > c.latestTerm || term < c.latestTerm && node == c.chosen { // it falls if the database is created again
		c.isLeader, c.latestTerm, c.searches = c.isLeader && c.latestTerm == 0, term, 0
	}
	if !c.isLeader && c.searches < searchesPerTerm && time.Now().After(c.nextSearch) {
		c.searches, c.nextSearch = c.searches+1, time.Now().Add(searchPause)
		go c.search(c.latestTerm)
	}
}

func (c *cluster) search(term uint64) {
	for _, node := range c.nodes {
		if status, _ := c.probe(context.Background(), node, c.prefix+leaderCheck); status == http.StatusOK {
			c.mutex.Lock()
			if term == c.latestTerm {
				c.prefer(node, true)
			}
			c.mutex.Unlock()
			return
		}
	}
}
