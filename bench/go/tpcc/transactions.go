package main

// A row that is read and then written is read FOR UPDATE, so READ COMMITTED suffices. All transactions lock rows in
// the same order, so PostgreSQL has no deadlock to retry.

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"log"
	"slices"
	"time"

	"bench/timing"
)

// terminal is a client of its home warehouse.
type terminal struct {
	*workload
	dice
	home int
}

// newOrder is clause 2.4.
func (t terminal) newOrder() {
	district, customer, lines, allLocal := t.between(1, districts), t.customerID(), t.orderLines(), 1
	for _, line := range lines {
		if line.supplier != t.home {
			allLocal = 0
		}
	}
	tx := t.begin(nil)
	tx.one(`SELECT w_tax, c_discount, c_last, c_credit FROM warehouse JOIN customer ON c_w_id = w_id
		WHERE w_id = $1 AND c_d_id = $2 AND c_id = $3`, t.home, district, customer)
	order := tx.one("SELECT d_next_o_id, d_tax FROM district WHERE d_w_id = $1 AND d_id = $2 FOR UPDATE",
		t.home, district).number(0)
	tx.change("UPDATE district SET d_next_o_id = $1 WHERE d_w_id = $2 AND d_id = $3", order+1, t.home, district)
	tx.change("INSERT INTO orders VALUES($1, $2, $3, $4, CURRENT_TIMESTAMP, NULL, $5, $6)",
		t.home, district, order, customer, len(lines), allLocal)
	tx.change("INSERT INTO new_order VALUES($1, $2, $3)", t.home, district, order)
	selectStock := fmt.Sprintf(`SELECT s_quantity, s_ytd, s_dist_%02d, s_data FROM stock
		WHERE s_w_id = $1 AND s_i_id = $2 FOR UPDATE`, district)
	for i, line := range lines {
		if line.item > t.items {
			tx.exactly(0, selectItem, line.item)
			timing.Check(tx.Rollback())
			return
		}
		price := tx.one(selectItem, line.item).number(0)
		stock := tx.one(selectStock, line.supplier, line.item)
		left, remote := stock.number(0)-line.quantity, 0
		if left < 10 {
			left += 91
		}
		if line.supplier != t.home {
			remote = 1
		}
		tx.change(`UPDATE stock SET s_quantity = $1, s_ytd = $2, s_order_cnt = s_order_cnt + 1,
			s_remote_cnt = s_remote_cnt + $3 WHERE s_w_id = $4 AND s_i_id = $5`,
			left, stock.number(1)+line.quantity, remote, line.supplier, line.item)
		tx.change("INSERT INTO order_line VALUES($1, $2, $3, $4, $5, $6, NULL, $7, $8, $9)",
			t.home, district, order, i+1, line.supplier, line.item, line.quantity, line.quantity*price, stock[2])
	}
	timing.Check(tx.Commit())
	t.orders.Add(1)
}

const selectItem = "SELECT i_price, i_name, i_data FROM item WHERE i_id = $1"

type orderLine struct{ item, supplier, quantity int }

// orderLines returns the lines in the order of locking. In 1 % of orders, the last item does not exist.
func (t terminal) orderLines() []orderLine {
	lines := make([]orderLine, t.between(5, 15))
	for i := range lines {
		lines[i] = orderLine{t.nonUniform(8191, itemC, 1, t.items), t.home, t.between(1, 10)}
		if t.chance(1) {
			lines[i].supplier = t.otherWarehouse()
		}
	}
	slices.SortFunc(lines, func(a, b orderLine) int {
		return cmp.Or(cmp.Compare(a.item, b.item), cmp.Compare(a.supplier, b.supplier))
	})
	if t.chance(1) {
		lines[len(lines)-1].item = t.items + 1
	}
	return lines
}

// payment is clause 2.5.
func (t terminal) payment() {
	district, amount := t.between(1, districts), t.between(100, 500_000)
	customerWarehouse, customerDistrict := t.home, district
	if t.chance(15) {
		customerWarehouse, customerDistrict = t.otherWarehouse(), t.between(1, districts)
	}
	tx := t.begin(nil)
	id := t.findCustomer(tx, customerWarehouse, customerDistrict)
	warehouseName := tx.one(`UPDATE warehouse SET w_ytd = w_ytd + $1 WHERE w_id = $2
		RETURNING w_name, w_street_1, w_street_2, w_city, w_state, w_zip`, amount, t.home)[0]
	districtName := tx.one(`UPDATE district SET d_ytd = d_ytd + $1 WHERE d_w_id = $2 AND d_id = $3
		RETURNING d_name, d_street_1, d_street_2, d_city, d_state, d_zip`, amount, t.home, district)[0]
	customer := tx.one(`SELECT c_balance, c_credit, c_first, c_middle, c_last, c_street_1, c_street_2, c_city, c_state,
		c_zip, c_phone, c_since, c_credit_lim, c_discount FROM customer
		WHERE c_w_id = $1 AND c_d_id = $2 AND c_id = $3 FOR UPDATE`, customerWarehouse, customerDistrict, id)
	tx.change(`UPDATE customer SET c_balance = $1, c_ytd_payment = c_ytd_payment + $2, c_payment_cnt = c_payment_cnt + 1
		WHERE c_w_id = $3 AND c_d_id = $4 AND c_id = $5`,
		customer.number(0)-amount, amount, customerWarehouse, customerDistrict, id)
	if customer[1] == "BC" {
		note := fmt.Sprintln(id, customerDistrict, customerWarehouse, district, t.home, amount)
		tx.one(`UPDATE customer SET c_data = substr($1 || c_data, 1, 500)
			WHERE c_w_id = $2 AND c_d_id = $3 AND c_id = $4 RETURNING substr(c_data, 1, 200)`,
			note, customerWarehouse, customerDistrict, id)
	}
	tx.change("INSERT INTO history VALUES($1, $2, $3, $4, $5, CURRENT_TIMESTAMP, $6, $7)", customerWarehouse,
		customerDistrict, id, t.home, district, amount, fmt.Sprintf("%s    %s", warehouseName, districtName))
	timing.Check(tx.Commit())
	t.payments.Add(1)
}

// orderStatus is clause 2.6. Clause 3.4 requires repeatable reads for it.
func (t terminal) orderStatus() {
	district := t.between(1, districts)
	tx := t.begin(&sql.TxOptions{ReadOnly: true, Isolation: sql.LevelRepeatableRead})
	customer := t.findCustomer(tx, t.home, district)
	tx.one("SELECT c_balance, c_first, c_middle, c_last FROM customer WHERE c_w_id = $1 AND c_d_id = $2 AND c_id = $3",
		t.home, district, customer)
	order := tx.one(`SELECT o_id, o_ol_cnt, o_entry_d, o_carrier_id FROM orders
		WHERE o_w_id = $1 AND o_d_id = $2 AND o_c_id = $3 ORDER BY o_id DESC LIMIT 1`, t.home, district, customer)
	tx.exactly(order.number(1), `SELECT ol_i_id, ol_supply_w_id, ol_quantity, ol_amount, ol_delivery_d FROM order_line
		WHERE ol_w_id = $1 AND ol_d_id = $2 AND ol_o_id = $3`, t.home, district, order[0])
	timing.Check(tx.Commit())
}

// delivery is clause 2.7, as one transaction for which the client waits.
func (t terminal) delivery() {
	carrier, delivered := t.between(1, 10), int64(0)
	tx := t.begin(nil)
	for district := 1; district <= districts; district++ {
		oldest := tx.all(`SELECT no_o_id FROM new_order WHERE no_w_id = $1 AND no_d_id = $2
			ORDER BY no_o_id LIMIT 1 FOR UPDATE`, t.home, district)
		if len(oldest) == 0 {
			continue
		}
		order, amount := oldest[0][0], 0
		tx.change("DELETE FROM new_order WHERE no_w_id = $1 AND no_d_id = $2 AND no_o_id = $3", t.home, district, order)
		customer := tx.one(`UPDATE orders SET o_carrier_id = $1 WHERE o_w_id = $2 AND o_d_id = $3 AND o_id = $4
			RETURNING o_c_id`, carrier, t.home, district, order)[0]
		for _, line := range tx.all(`UPDATE order_line SET ol_delivery_d = CURRENT_TIMESTAMP
			WHERE ol_w_id = $1 AND ol_d_id = $2 AND ol_o_id = $3 RETURNING ol_amount`, t.home, district, order) {
			amount += line.number(0)
		}
		tx.change(`UPDATE customer SET c_balance = c_balance + $1, c_delivery_cnt = c_delivery_cnt + 1
			WHERE c_w_id = $2 AND c_d_id = $3 AND c_id = $4`, amount, t.home, district, customer)
		delivered++
	}
	timing.Check(tx.Commit())
	t.deliveries.Add(delivered)
}

// stockLevel is clause 2.8.
func (t terminal) stockLevel(district int) {
	tx := t.begin(&sql.TxOptions{ReadOnly: true})
	next := tx.one("SELECT d_next_o_id FROM district WHERE d_w_id = $1 AND d_id = $2", t.home, district).number(0)
	tx.one(`SELECT count(*) FROM stock WHERE s_w_id = $1 AND s_quantity < $2 AND s_i_id IN
		(SELECT ol_i_id FROM order_line WHERE ol_w_id = $1 AND ol_d_id = $3 AND ol_o_id >= $4 AND ol_o_id < $5)`,
		t.home, t.between(10, 20), district, next-20, next)
	timing.Check(tx.Commit())
}

func (t terminal) customerID() int { return t.nonUniform(1023, customerC, 1, t.customers) }

// findCustomer selects 60 % of customers by their last name.
func (t terminal) findCustomer(tx transaction, warehouse, district int) int {
	if !t.chance(60) {
		return t.customerID()
	}
	found := tx.all("SELECT c_id FROM customer WHERE c_w_id = $1 AND c_d_id = $2 AND c_last = $3 ORDER BY c_first",
		warehouse, district, lastName(t.nonUniform(255, nameC, 0, t.lastNames()-1)))
	return found[(len(found)-1)/2].number(0)
}

// otherWarehouse returns the home warehouse if there is no other.
func (t terminal) otherWarehouse() int {
	if t.warehouses == 1 {
		return t.home
	}
	return 1 + (t.home+t.Intn(t.warehouses-1))%t.warehouses
}

// transaction ends the program after an error or an unexpected number of rows.
type transaction struct{ *sql.Tx }

type row []any

func (r row) number(column int) int { return int(r[column].(int64)) }

func (w *workload) begin(options *sql.TxOptions) transaction {
	tx, err := w.db.BeginTx(context.Background(), options)
	timing.Check(err)
	return transaction{tx}
}

func (tx transaction) all(query string, arguments ...any) (found []row) {
	time.Sleep(pause)
	rows, err := tx.Query(query, arguments...)
	expect(err == nil, query, err)
	columns, err := rows.Columns()
	timing.Check(err)
	for rows.Next() {
		values, targets := make(row, len(columns)), make([]any, len(columns))
		for i := range values {
			targets[i] = &values[i]
		}
		timing.Check(rows.Scan(targets...))
		found = append(found, values)
	}
	expect(rows.Err() == nil, query, rows.Err())
	return found
}

func (tx transaction) exactly(count int, query string, arguments ...any) []row {
	found := tx.all(query, arguments...)
	expect(len(found) == count, query, "it returned an unexpected number of rows")
	return found
}

func (tx transaction) one(query string, arguments ...any) row {
	return tx.exactly(1, query, arguments...)[0]
}

func (tx transaction) change(statement string, arguments ...any) {
	time.Sleep(pause)
	result, err := tx.Exec(statement, arguments...)
	expect(err == nil, statement, err)
	count, err := result.RowsAffected()
	timing.Check(err)
	expect(count == 1, statement, "it did not change exactly one row")
}

func expect(holds bool, statement string, problem any) {
	if !holds {
		log.Fatalf("%s failed: %v", statement, problem)
	}
}
