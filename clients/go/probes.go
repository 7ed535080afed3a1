package rqlitepp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	searchPause     = 2 * time.Second
	searchesPerTerm = 3
	lookupTime      = 200 * time.Millisecond // after which the previous addresses are used

	attemptsMax                      = 30 // to reach one node through an address of several
	attemptPause, sharedAttemptPause = 250 * time.Millisecond, 50 * time.Millisecond

	addressSeparator = " at " // in a node, between HOST:PORT and one of several addresses of that host
	anyNode          = "*"

	// A leader that was replaced without noticing it would still serve a weak read.
	leaderCheck = "/db/query?redirect&level=linearizable&q=SELECT+1"
)

// These belong to the process, because Driver.Open makes a cluster for each connection.
var (
	started      = time.Now()
	sharedMutex  sync.Mutex
	latestProbes = map[probeKey]*sharedProbe{}
	choices      = map[string]*choice{}
)

type probeKey struct {
	node, servedBy string
	usesTLS        bool
	tlsFiles       tlsFiles
}

// sharedProbe checks that a node is alive. It has its own goroutine, so that it survives the cancellation of a waiter.
type sharedProbe struct {
	begun             time.Time
	isAlive, isSilent atomic.Bool // neither: it is in progress
	link              link        // to that node. The next probe takes it, because new ones may stop reaching the node
}

func (c *cluster) recentProbe(node, servedBy string) *sharedProbe {
	sharedMutex.Lock()
	defer sharedMutex.Unlock()
	key := probeKey{node, servedBy, c.usesTLS, c.tlsFiles}
	latest, probe := latestProbes[key], &sharedProbe{begun: time.Now()}
	if latest != nil && time.Since(latest.begun) < silenceTime {
		return latest
	}
	if latest != nil && latest.isAlive.Load() {
		if probe.link = latest.link; time.Since(latest.begun) > idleTime {
			probe.link.close()
		}
	}
	latestProbes[key] = probe
	go func() {
		isAlive := probe.link.leadsTo(node) || c.reach(&probe.link, node, servedBy)
		if probe.link.node != "" {
			_, err := c.get(context.Background(), &probe.link, node, "/readyz?noleader")
			isAlive = !errors.Is(err, context.DeadlineExceeded)
		}
		if isAlive || c.isOnlyBusy(node, servedBy) {
			probe.isAlive.Store(true)
		} else {
			probe.isSilent.Store(true)
		}
	}()
	return probe
}

// reach looks for one node behind an address that may be a load balancer's. The attempts overlap, because some may get
// a silent node. They stay open, so that the balancer prefers others.
func (c *cluster) reach(found *link, node, servedBy string) bool {
	type attempt struct {
		link link
		err  error
	}
	found.close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	ended, deadline, pause := make(chan *attempt), time.Now().Add(probeTime), attemptPause
	for count := 0; time.Now().Before(deadline); count++ {
		if count < attemptsMax {
			if pause == sharedAttemptPause {
				deadline = time.Now().Add(probeTime)
			}
			go func(a *attempt) {
				response, err := c.get(ctx, &a.link, node, c.prefix+greeting)
				a.link.servedBy, a.err = response.servedBy, err
				select {
				case ended <- a:
				case <-ctx.Done():
					a.link.close()
				}
			}(&attempt{})
		}
		select {
		case <-time.After(pause):
		case a := <-ended:
			if a.err == nil && a.link.servedBy == servedBy {
				*found = a.link
				return true
			}
			defer a.link.close()
			if servedBy != "" && a.link.servedBy != "" {
				pause = sharedAttemptPause
			} else if !errors.Is(a.err, context.DeadlineExceeded) {
				return true // a node that is shutting down refuses connections, but still finishes its requests
			}
		}
	}
	return false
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

	addresses map[string][]string         // the nodes of each listed host that has several addresses
	responses map[[2]string]*atomic.Int64 // the latest from each address and node behind it
	choosing  chan struct{}               // a lock whose wait can be canceled
}

func choiceFor(s *settings) *choice {
	sharedMutex.Lock()
	defer sharedMutex.Unlock()
	// A user has a default database.
	key := fmt.Sprintf("%q %q %q %v %q", s.nodes, s.prefix, s.user.Username(), s.usesTLS, s.tlsFiles)
	if choices[key] == nil {
		choices[key] = &choice{addresses: map[string][]string{}, responses: map[[2]string]*atomic.Int64{},
			choosing: make(chan struct{}, 1)}
	}
	return choices[key]
}

// latestResponse holds a time since the start of the process.
func (c *choice) latestResponse(node, servedBy string) *atomic.Int64 {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	key := [2]string{node, servedBy}
	if c.responses[key] == nil {
		c.responses[key] = &atomic.Int64{}
		c.responses[key].Store(int64(-probeTime))
	}
	return c.responses[key]
}

// isOnlyBusy explains a slow handshake. If all connections left the node, their handshakes would overload the next.
func (c *choice) isOnlyBusy(node, servedBy string) bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	for from, at := range c.responses {
		if from[0] == node && oneOf(servedBy, anyNode, from[1]) && time.Since(started)-time.Duration(at.Load()) < probeTime {
			return true
		}
	}
	return false
}

// candidates has a node for each address of a listed host that has several.
func (c *cluster) candidates() (nodes []string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	for _, listed := range c.nodes {
		if nodes = append(nodes, c.addresses[listed]...); c.addresses[listed] == nil {
			nodes = append(nodes, listed)
		}
	}
	return nodes
}

// resolve updates the candidates, and returns them.
func (c *cluster) resolve() []string {
	ended := make(chan struct{}, len(c.nodes))
	for _, listed := range c.nodes {
		go func(listed string) {
			c.lookUp(listed)
			ended <- struct{}{}
		}(listed)
	}
	for left, timeout := len(c.nodes), time.After(lookupTime); left > 0; left-- {
		select {
		case <-ended:
		case <-timeout:
			left = 0
		}
	}
	return c.candidates()
}

func (c *cluster) lookUp(listed string) {
	host, _, _ := net.SplitHostPort(listed)
	addresses, err := net.DefaultResolver.LookupIPAddr(context.Background(), host)
	if err != nil {
		return
	}
	nodes, families := []string{}, map[bool]bool{}
	for _, address := range addresses {
		if node := listed + addressSeparator + address.String(); !oneOf(node, nodes...) {
			nodes, families[address.IP.To4() == nil] = append(nodes, node), true
		}
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.addresses[listed] = nodes; len(nodes) == len(families) { // one for IPv4 and one for IPv6 are one machine
		delete(c.addresses, listed)
	}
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
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if term == 0 || len(c.nodes) == 1 && len(c.addresses) == 0 {
		return
	}
	if term > c.latestTerm || term < c.latestTerm && node == c.chosen { // it falls if the database is created again
		c.isLeader, c.latestTerm, c.searches = c.isLeader && c.latestTerm == 0, term, 0
	}
	if !c.isLeader && c.searches < searchesPerTerm && time.Now().After(c.nextSearch) {
		c.searches, c.nextSearch = c.searches+1, time.Now().Add(searchPause)
		go c.search(c.latestTerm)
	}
}

func (c *cluster) search(term uint64) {
	for _, node := range c.resolve() {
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
