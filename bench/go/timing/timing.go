// Package timing runs the clients of a benchmark, and measures their rate and latency.
package timing

import (
	"log"
	"math/rand"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Run calls transaction from one goroutine per client, without a pause, and returns the figures that bench/tpcb.py
// reads. Only "committed", the number of calls, includes those that end outside of the measurement.
func Run(clients, warmupSeconds, seconds int, transaction func(client int, random *rand.Rand)) map[string]any {
	return RunEvery(0, clients, warmupSeconds, seconds, transaction)
}

// RunEvery is Run with at most one call per interval from each client. The latencies exclude the pauses.
func RunEvery(
	interval time.Duration, clients, warmupSeconds, seconds int, transaction func(client int, random *rand.Rand),
) map[string]any {
	from := time.Now().Add(time.Duration(warmupSeconds) * time.Second)
	until := from.Add(time.Duration(seconds) * time.Second)
	var running sync.WaitGroup
	var mutex sync.Mutex // guards calls and latencies
	var calls int
	var latencies []time.Duration
	for client := range clients {
		running.Go(func() {
			random := rand.New(rand.NewSource(int64(from.Nanosecond() + client)))
			for begun := time.Now(); begun.Before(until); begun = time.Now() {
				transaction(client, random)
				ended := time.Now()
				mutex.Lock()
				calls++
				if ended.After(from) && ended.Before(until) {
					latencies = append(latencies, ended.Sub(begun))
				}
				mutex.Unlock()
				time.Sleep(interval - ended.Sub(begun))
			}
		})
	}
	running.Wait()
	if len(latencies) == 0 {
		log.Fatal("no transaction has committed")
	}
	slices.Sort(latencies)
	percentile := func(percent int) float64 { return latencies[(len(latencies)-1)*percent/100].Seconds() * 1000 }
	return map[string]any{
		"rate": float64(len(latencies)) / float64(seconds), "committed": calls,
		"p50_ms": percentile(50), "p99_ms": percentile(99), "longest_ms": percentile(100),
	}
}

// Check ends the program after an error.
func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Argument returns a number from the command line.
func Argument(place int) int {
	number, err := strconv.Atoi(os.Args[place])
	Check(err)
	return number
}
