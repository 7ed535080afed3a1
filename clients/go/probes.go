package rqlitepp

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	searchPause     = 2 * time.Second
	searchesPerTerm = 3
	lookupTime      = 200 * time.Millisecond // after which the previous addresses are used

	numbersMax = 200 // in one probe, for the sake of a proxy's buffers

	// While a member is silent, a proxy may keep giving it requests. A driver then hurries, as far as probes are fast.
	hurryTime, silenceTimeMin = 10 * time.Second, 100 * time.Millisecond
	attempts, hurriedAttempts = 4, 10

	addressSeparator = " at " // in a node, between HOST:PORT and one of several addresses of that host

	// A leader that was replaced without noticing it would still serve a weak read.
	leaderCheck = "/db/query?redirect&level=linearizable&q=SELECT+1"
)

// These belong to the process, because Driver.Open makes a cluster for each connection.
var (
	started     = time.Now()
	sharedMutex sync.Mutex
	probers     = map[proberKey]*prober{}
	choices     = map[string]*choice{}
)

type proberKey struct {
	node     string
	usesTLS  bool
	tlsFiles tlsFiles
}

// prober asks whichever node an address leads to about the requests that wait for that address. Each probe has its own
// goroutine, so that it survives the cancellation of a waiter.
type prober struct {
	node                    string
	responded, hurriedUntil atomic.Int64 // times since the start of the process
	slowest                 atomic.Int64 // of the attempts that have recently come first

	mutex                   sync.Mutex
	waiters                 map[string]error // by request number. An error ends the wait
	hasNewWaiter, isRunning bool
	begun                   time.Time

	link link // of the running probe. It is kept, because new ones may stop reaching a live node
}

func (c *cluster) proberOf(node string) *prober {
	sharedMutex.Lock()
	defer sharedMutex.Unlock()
	key := proberKey{node, c.usesTLS, c.tlsFiles}
	if probers[key] == nil {
		probers[key] = &prober{node: node, waiters: map[string]error{}}
		probers[key].responded.Store(int64(-probeTime))
	}
	return probers[key]
}

// isOnlyBusy explains a slow handshake. If all connections left the node, their handshakes would overload the next.
func (p *prober) isOnlyBusy() bool {
	return time.Since(started)-time.Duration(p.responded.Load()) < probeTime
}

func (p *prober) isHurried() bool { return time.Since(started) < time.Duration(p.hurriedUntil.Load()) }

// silenceTime is how long a request may make no progress before it needs check.
func (p *prober) silenceTime() time.Duration {
	hurried := 2 * time.Duration(p.slowest.Load())
	if hurried > silenceTime || !p.isHurried() {
		return silenceTime
	}
	if hurried < silenceTimeMin {
		return silenceTimeMin
	}
	return hurried
}

// check makes the request a waiter until forget is called, and returns its failure.
func (p *prober) check(c *cluster, number string) error {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	failure, isKnown := p.waiters[number]
	p.waiters[number], p.hasNewWaiter = failure, p.hasNewWaiter || !isKnown
	age := time.Since(p.begun)
	if failure == nil && !p.isRunning && (age >= silenceTime || p.hasNewWaiter && age >= p.silenceTime()) {
		if age > idleTime {
			p.link.close()
		}
		var numbers []string
		for each := range p.waiters {
			numbers = append(numbers, each)
		}
		p.begun, p.isRunning, p.hasNewWaiter = time.Now(), true, false
		go p.run(c, numbers)
	}
	return failure
}

func (p *prober) forget(number string) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	delete(p.waiters, number)
}

func (p *prober) run(c *cluster, numbers []string) {
	lost, responds := map[string]bool{}, true
	for len(numbers) > 0 && responds {
		asked, listed := numbers, ""
		if len(asked) > numbersMax {
			asked = asked[:numbersMax]
		}
		numbers = numbers[len(asked):]
		if listed, responds = p.ask(c, "/readyz?noleader&requests="+strings.Join(asked, ",")); listed != "" {
			p.hurriedUntil.Store(int64(time.Since(started) + hurryTime))
			for _, number := range strings.Split(listed, ",") {
				lost[number] = true
			}
		}
	}
	p.mutex.Lock()
	defer p.mutex.Unlock()
	for number := range p.waiters {
		if lost[number] {
			p.waiters[number] = errUnclaimed
		} else if !responds && !p.isOnlyBusy() {
			p.waiters[number] = errors.New("the node does not respond")
		}
	}
	p.isRunning = false
}

// ask returns X-Rqlite-Lost. The attempts overlap, because some may get a silent node.
func (p *prober) ask(c *cluster, target string) (lost string, responds bool) {
	type result struct {
		link link
		lost string
		took time.Duration
	}
	results, ended := make(chan result), make(chan struct{})
	defer close(ended)
	attempt := func(over link) {
		if !over.leadsTo(p.node) {
			over.close()
		}
		begun := time.Now()
		response, err := c.get(context.Background(), &over, p.node, target)
		if errors.Is(err, context.DeadlineExceeded) {
			return // a refusal is no failure: a node that is shutting down still finishes its requests
		}
		select {
		case results <- result{over, response.lost, time.Since(begun)}:
		case <-ended:
			over.close()
		}
	}
	pause, left := p.silenceTime()/2, attempts
	if p.isHurried() {
		left = hurriedAttempts
		for extra := rand.Intn(3); extra > 0; extra-- { // or round robin could give each resend to the same node
			go attempt(link{})
		}
	}
	for ; left > 0; left-- {
		go attempt(p.link)
		p.link = link{}
		select {
		case first := <-results:
			p.link = first.link
			if p.slowest.Store(p.slowest.Load() / 2); int64(first.took) > p.slowest.Load() {
				p.slowest.Store(int64(first.took))
			}
			return first.lost, true
		case <-time.After(pause):
		}
		if pause *= 2; pause > silenceTime/2 {
			pause = silenceTime / 2
		}
	}
	return "", false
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

	addresses map[string][]string // the nodes of each listed host that has several addresses
	choosing  chan struct{}       // a lock whose wait can be canceled
}

func choiceFor(s *settings) *choice {
	sharedMutex.Lock()
	defer sharedMutex.Unlock()
	// A user has a default database.
	key := fmt.Sprintf("%q %q %q %v %q", s.nodes, s.prefix, s.user.Username(), s.usesTLS, s.tlsFiles)
	if choices[key] == nil {
		choices[key] = &choice{addresses: map[string][]string{}, choosing: make(chan struct{}, 1)}
	}
	return choices[key]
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
