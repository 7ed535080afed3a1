// Serves the commands of scenarios_test.py with the Go driver. usage: adapter URL
package main

import (
	"context"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"io"
	"os"
	"time"

	"rqlitepp"
)

type object = map[string]any

type command struct {
	SQL         string
	Background  string
	Parameters  []any
	InsertIDOf  *int          `json:"insert_id_of"`
	CancelAfter time.Duration `json:"cancel_after_ms"`
}

// adapter uses the interface of drivers, because database/sql gives either the rows of a statement or its counts.
type adapter struct {
	conn    driver.Conn
	results []driver.Result
}

func (a *adapter) serve(c command) (object, error) {
	if c.Background != "" {
		go onNewConnection(c.Background)
		return object{}, nil
	}
	if c.InsertIDOf != nil {
		id, err := a.results[*c.InsertIDOf].LastInsertId()
		return object{"insert_id": id}, err
	}
	var arguments []driver.NamedValue
	for _, value := range c.Parameters {
		arguments = append(arguments, driver.NamedValue{Value: value})
	}
	statement, err := a.conn.Prepare(c.SQL)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if c.CancelAfter > 0 {
		time.AfterFunc(c.CancelAfter*time.Millisecond, cancel)
	}
	rows, err := statement.(driver.StmtQueryContext).QueryContext(ctx, arguments)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	result := rows.(driver.Result)
	a.results = append(a.results, result)
	affected, _ := result.RowsAffected()
	values, err := readAll(rows)
	return object{"rows": values, "affected": affected, "result": len(a.results) - 1}, err
}

func readAll(rows driver.Rows) (values [][]driver.Value, err error) {
	for {
		row := make([]driver.Value, len(rows.Columns()))
		if err := rows.Next(row); err == io.EOF {
			return values, nil
		} else if err != nil {
			return nil, err
		}
		values = append(values, row)
	}
}

func onNewConnection(sql string) {
	conn, err := rqlitepp.Driver{}.Open(os.Args[1])
	if err == nil {
		defer conn.Close()
		_, err = (&adapter{conn: conn}).serve(command{SQL: sql})
	}
	if err != nil {
		panic(err)
	}
}

func respond(response object, err error) {
	if err != nil {
		named := &rqlitepp.Error{}
		errors.As(err, &named)
		response = object{"error": named.Name, "retryable": rqlitepp.IsRetryable(err), "message": err.Error()}
	}
	if err := json.NewEncoder(os.Stdout).Encode(response); err != nil {
		panic(err)
	}
}

func main() {
	conn, err := rqlitepp.Driver{}.Open(os.Args[1])
	respond(object{}, err)
	a, input := adapter{conn: conn}, json.NewDecoder(os.Stdin)
	for c := (command{}); input.Decode(&c) == nil; c = (command{}) {
		respond(a.serve(c))
	}
}
