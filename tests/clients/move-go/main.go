// An application of database/sql for move_test.py.
package main

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"
	"uuid"

	"github.com/lib/pq"

	_ "rqlitepp"
)

const columns = "token, at, day, weight, total, paid, tags, details"

var tables = map[string]string{
	"postgresql": `id bigserial PRIMARY KEY, token uuid UNIQUE, at timestamptz, day date, weight real,
		total numeric(10,2), paid boolean, tags text[], details jsonb`,
	"rqlite": `id INTEGER PRIMARY KEY AUTOINCREMENT, token TEXT UNIQUE, at TIMESTAMP, day DATE, weight REAL,
		total REAL, paid BOOLEAN, tags TEXT, details BLOB`,
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func sample(i int) []any {
	return []any{
		uuid.UUID{0xab, byte(i)},
		time.Date(2024, 5, 1, 10, 20, 30, []int{0, 250_000_000, 1000}[i%3], time.UTC),
		time.Date(2024, 2, 28+i, 0, 0, 0, 0, time.UTC),
		float32(i) + 0.1,
		5 + float64(i)/4,
		i%2 == 0,
		pq.StringArray{"plain", `a "b", \c`, fmt.Sprint(i)},
		json.RawMessage(`{"a": "é"}`),
	}
}

func insert(db *sql.DB, i int) (id int, err error) {
	query := "INSERT INTO orders(" + columns + ") VALUES($1, $2, $3, $4, $5, $6, $7, $8) RETURNING id"
	err = db.QueryRow(query, sample(i)...).Scan(&id)
	return id, err
}

func use(db *sql.DB) {
	fmt.Println(must(insert(db, 3)))
	_, err := insert(db, 0)
	fmt.Println("duplicate refused", err != nil)
	rows := must(db.Query("SELECT " + columns + ", total / 2 FROM orders ORDER BY at, id"))
	for rows.Next() {
		var (
			token       uuid.UUID
			at, day     time.Time
			weight      float32
			total, half float64
			paid        bool
			tags        pq.StringArray
			details     json.RawMessage
		)
		must(0, rows.Scan(&token, &at, &day, &weight, &total, &paid, &tags, &details, &half))
		fmt.Println(token, at.UTC(), day.UTC(), weight, total, paid, tags, string(details), half)
	}
	must(0, rows.Err())
	for position, column := range strings.Split(columns, ", ")[:6] {
		for i := 0; i < 3; i++ {
			var equal, less int
			query := "SELECT count(*) FILTER (WHERE %[1]s = $1), count(*) FILTER (WHERE %[1]s < $1) FROM orders"
			must(0, db.QueryRow(fmt.Sprintf(query, column), sample(i)[position]).Scan(&equal, &less))
			fmt.Println(column, i, equal, less)
		}
	}
}

func main() {
	server, address := os.Args[1], os.Args[2]
	driver, url := "rqlitepp", "rqlite://"+address
	if server == "postgresql" {
		driver, url = "postgres", "postgres://postgres@"+address+"/postgres?sslmode=disable"
	}
	db := must(sql.Open(driver, url))
	for _, step := range os.Args[3:] {
		switch step {
		case "create":
			must(db.Exec("CREATE TABLE orders(" + tables[server] + ")"))
		case "fill":
			for i := 0; i < 4; i++ {
				must(insert(db, i))
			}
			must(db.Exec("DELETE FROM orders WHERE id = 4"))
		case "use":
			use(db)
		}
	}
}
