package rqlitepp

import (
	"bufio"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
)

// rows parses the spooled result of a statement, one row at a time. It does not use the connection.
//
// It reports no length, precision or nullability. SQLite does not enforce the first two, and results omit the third.
type rows struct {
	*reply
	decoder   *json.Decoder // nil before the first row
	encoded   []any         // reused for each row
	scanTypes []reflect.Type
	scansAny  bool // as in Release 4
}

func (r *rows) Columns() []string { return r.reply.Columns }

func (r *rows) Close() error {
	r.values.close()
	return nil
}

func (r *rows) Next(row []driver.Value) error {
	found, err := r.advance()
	if err != nil {
		return fmt.Errorf("the statement has run, but its rows cannot be read: %v", err) // must not wrap io.EOF
	}
	if !found {
		return io.EOF
	}
	for i := 0; i < len(row) && i < len(r.encoded) && err == nil; i++ {
		row[i], err = decode(r.encoded[i], r.declaredType(i))
	}
	return err
}

func (r *rows) advance() (found bool, err error) {
	if r.values == nil {
		return false, nil
	}
	if r.decoder == nil {
		reader := r.values.reader()
		if r.values.file != nil {
			reader = bufio.NewReaderSize(reader, 64<<10)
		}
		r.decoder = json.NewDecoder(reader)
		r.decoder.UseNumber()
		if _, err := r.decoder.Token(); err != nil {
			return false, err
		}
	}
	if r.decoder.More() {
		return true, r.decoder.Decode(&r.encoded)
	}
	_, err = r.decoder.Token() // More is also false after an error
	return false, err
}

func (r *rows) ColumnTypeDatabaseTypeName(column int) string { return upper(r.declaredType(column)) }

// ColumnTypeScanType reads the whole result once. A column can hold any value, so a type that followed its
// declaration would round or refuse some.
func (r *rows) ColumnTypeScanType(column int) reflect.Type {
	if r.scansAny {
		return anyType
	}
	if r.scanTypes == nil {
		r.scanTypes = make([]reflect.Type, len(r.Columns()))
		all, row := rows{reply: r.reply}, make([]driver.Value, len(r.Columns()))
		for all.Next(row) == nil { // the application gets an error when it reaches that row
			for i, value := range row {
				r.scanTypes[i] = widen(r.scanTypes[i], value)
			}
		}
	}
	if r.scanTypes[column] == nil {
		return declaredScanType(r.declaredType(column))
	}
	return r.scanTypes[column]
}

func (r *rows) declaredType(column int) string {
	if column < len(r.Types) {
		return r.Types[column]
	}
	return ""
}
