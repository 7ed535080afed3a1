package rqlitepp

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
)

const windowBytes = 32 << 10

// rows parses the spooled result of a statement, one row at a time. It does not use the connection.
//
// It reports no length, precision or nullability. SQLite does not enforce the first two, and results omit the third.
type rows struct {
	*reply
	unread []byte    // nil before the first row
	rest   io.Reader // what follows it, if the rows are in a file
	window []byte    // holds the unread bytes of a file

	hasBegun, hasEnded bool

	scanTypes []reflect.Type
	scansAny  bool // as in Release 4

	parsesAllTimes bool
}

func (r *rows) Columns() []string { return r.reply.Columns }

func (r *rows) Close() error {
	r.values.close()
	r.unread, r.rest, r.window = nil, nil, nil
	return nil
}

func (r *rows) Next(row []driver.Value) error {
	if r.values == nil || r.hasEnded {
		return io.EOF
	}
	if r.unread == nil && r.values.file == nil {
		r.unread = r.values.tail
	} else if r.unread == nil {
		r.rest = r.values.reader()
	}
	for {
		s := scanner{data: r.unread}
		if found := r.scan(&s, row); !s.hasFailed {
			if r.unread, r.hasBegun, r.hasEnded = s.data[s.at:], true, !found; !found {
				return io.EOF
			}
			return nil
		}
		if err := r.readMore(); err != nil { // the row may be incomplete
			return fmt.Errorf("the statement has run, but its rows cannot be read: %v", err) // must not wrap io.EOF
		}
	}
}

func (r *rows) scan(s *scanner, row []driver.Value) (found bool) {
	if !r.hasBegun && !s.first('[', ']') || r.hasBegun && !s.next(']') {
		return false
	}
	for i, more := 0, s.first('[', ']'); more; i, more = i+1, s.next(']') {
		if value := decode(s, r.decodedType(i)); i < len(row) {
			row[i] = value
		}
	}
	return true
}

// readMore at least doubles the unread bytes, so that a long row is scanned only a few times.
func (r *rows) readMore() error {
	if r.rest == nil {
		return errors.New("they are not valid JSON")
	}
	if size := windowBytes + 2*len(r.unread); len(r.window) < size {
		r.window = make([]byte, size+windowBytes)
	}
	kept := copy(r.window, r.unread)
	count, err := io.ReadFull(r.rest, r.window[kept:])
	if r.unread = r.window[:kept+count]; err == io.EOF || err == io.ErrUnexpectedEOF {
		r.rest, err = nil, nil
	}
	return err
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
		all, row := rows{reply: r.reply, parsesAllTimes: r.parsesAllTimes}, make([]driver.Value, len(r.Columns()))
		for all.Next(row) == nil { // the application gets an error when it reaches that row
			for i, value := range row {
				r.scanTypes[i] = widen(r.scanTypes[i], value)
			}
		}
	}
	if r.scanTypes[column] == nil {
		return declaredScanType(r.decodedType(column))
	}
	return r.scanTypes[column]
}

// decodedType needs an option for types such as TIMESTAMPTZ and datetime(6). The driver does not learn what a value is
// scanned into, and released programs get the stored text of such a column.
func (r *rows) decodedType(column int) string {
	declared := r.declaredType(column)
	if r.parsesAllTimes && (strings.HasPrefix(declared, "timestamp") || strings.HasPrefix(declared, "datetime")) {
		return extendedTime
	}
	return declared
}

func (r *rows) declaredType(column int) string {
	if column < len(r.Types) {
		return r.Types[column]
	}
	return ""
}
