// tpcc runs a workload derived from the TPC-C specification (revision 5.11) through database/sql. Its results are not
// audited, and cannot be compared with published ones; docs/design/benchmarks.md lists the differences.
//
//	tpcc DRIVER URL WAREHOUSES SHRINK                                           creates and fills the tables
//	tpcc DRIVER URL WAREHOUSES SHRINK CLIENTS WARMUP_SECONDS SECONDS PAUSE_MS   runs the mix, and prints the result as JSON
//
// DRIVER is rqlitepp or pgx, and both get the same SQL. SHRINK divides the numbers of items and customers.
// Nothing is retried: any error ends the program. bench/tpcc.py checks the database afterward.
package main

import (
	"database/sql"
	"encoding/json"
	"log"
	"math/rand"
	"os"
	"sync/atomic"
	"time"

	"bench/timing"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "rqlitepp"
)

const districts = 10 // per warehouse

var pause time.Duration // before each statement

type workload struct {
	db                           *sql.DB
	warehouses, items, customers int // the customers are per district

	orders, payments, deliveries atomic.Int64 // what the acknowledged commits have added
}

// dice has the distributions of the specification.
type dice struct{ *rand.Rand }

func (d dice) between(low, high int) int { return low + d.Intn(high-low+1) }

func (d dice) chance(percent int) bool { return d.Intn(100) < percent }

// nonUniform is NURand (clause 2.1.6).
func (d dice) nonUniform(a, c, low, high int) int {
	return ((d.between(0, a)|d.between(low, high))+c)%(high-low+1) + low
}

// The constants C of NURand. The two for last names must differ by 65 to 119, but not by 96 or 112.
const loadedNameC, nameC, customerC, itemC = 100, 170, 517, 4099

func lastName(number int) string {
	syllables := [...]string{"BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING"}
	return syllables[number/100] + syllables[number/10%10] + syllables[number%10]
}

// lastNames is how many different ones a district has.
func (w *workload) lastNames() int { return w.customers / 3 }

// transaction runs one of the mix of clause 5.2.3.
func (w *workload) transaction(client int, random *rand.Rand) {
	t := terminal{w, dice{random}, 1 + client%w.warehouses}
	switch percent := t.Intn(100); {
	case percent < 45:
		t.newOrder()
	case percent < 88:
		t.payment()
	case percent < 92:
		t.orderStatus()
	case percent < 96:
		t.delivery()
	default:
		t.stockLevel(1 + client/w.warehouses%districts)
	}
}

func main() {
	if len(os.Args) != 5 && len(os.Args) != 9 {
		log.Fatal("usage: tpcc DRIVER URL WAREHOUSES SHRINK [CLIENTS WARMUP_SECONDS SECONDS PAUSE_MS]")
	}
	db, err := sql.Open(os.Args[1], os.Args[2])
	timing.Check(err)
	shrink := timing.Argument(4)
	w := &workload{db: db, warehouses: timing.Argument(3), items: 100_000 / shrink, customers: 3000 / shrink}
	if len(os.Args) == 5 {
		w.load()
		return
	}
	clients := timing.Argument(5)
	pause = time.Duration(timing.Argument(8)) * time.Millisecond
	db.SetMaxIdleConns(clients)
	result := timing.Run(clients, timing.Argument(6), timing.Argument(7), w.transaction)
	result["added"] = []int64{w.orders.Load(), w.payments.Load(), w.deliveries.Load()}
	timing.Check(json.NewEncoder(os.Stdout).Encode(result))
}
