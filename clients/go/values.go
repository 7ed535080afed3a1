package rqlitepp

import (
	"database/sql/driver"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Times are stored as mattn/go-sqlite3 stores them, so that its databases can be loaded. The first format is written.
var timeFormats = []string{
	"2006-01-02 15:04:05.999999999-07:00",
	"2006-01-02T15:04:05.999999999-07:00",
	"2006-01-02 15:04:05.999999999",
	"2006-01-02T15:04:05.999999999",
	"2006-01-02 15:04",
	"2006-01-02T15:04",
	"2006-01-02",
}

// bind returns the body of a request for each statement. The statements take the arguments without names in turn.
func bind(statements []*statement, arguments []driver.NamedValue) ([][]byte, error) {
	var unnamed []driver.Value
	named := map[string]driver.Value{}
	for _, argument := range arguments {
		if argument.Name == "" {
			unnamed = append(unnamed, argument.Value)
		} else {
			named[argument.Name] = argument.Value
		}
	}
	bodies := make([][]byte, len(statements))
	for i, statement := range statements {
		element, next, taken := []any{statement.sql}, 0, 0
		for _, name := range statement.parameters {
			value, found := named[strings.TrimLeft(name, ":@$")]
			if !found {
				at := next
				if number, err := strconv.Atoi(strings.TrimPrefix(name, "$")); err == nil && number > 0 {
					at = number - 1
				}
				if next++; at >= len(unnamed) {
					return nil, fmt.Errorf("there is no argument for parameter %d (%s)", len(element), name)
				}
				if value = unnamed[at]; at >= taken {
					taken = at + 1
				}
			}
			encoded, err := encode(value)
			if err != nil {
				return nil, fmt.Errorf("parameter %d: %w", len(element), err)
			}
			element = append(element, encoded)
		}
		unnamed = unnamed[taken:]
		var err error
		if bodies[i], err = json.Marshal([]any{element}); err != nil {
			return nil, err
		}
	}
	if len(unnamed) > 0 {
		return nil, fmt.Errorf("there are %d more arguments than parameters", len(unnamed))
	}
	return bodies, nil
}

func encode(value driver.Value) (any, error) {
	switch v := value.(type) {
	case string:
		if !utf8.ValidString(v) {
			return nil, errors.New("the string is not valid UTF-8; pass it as []byte")
		}
		if strings.Contains(v, "'") { // the server would take x'41' for a BLOB
			return []any{"text", v}, nil
		}
	case []byte:
		if v == nil {
			return nil, nil
		}
		return []any{"blob", v}, nil
	case float64:
		switch {
		case math.IsNaN(v):
			return nil, nil
		case math.IsInf(v, 1):
			return []any{"real", "Infinity"}, nil
		case math.IsInf(v, -1):
			return []any{"real", "-Infinity"}, nil
		}
		return json.Number(strconv.FormatFloat(v, 'e', -1, 64)), nil
	case time.Time:
		return v.Format(timeFormats[0]), nil
	}
	return value, nil
}

func isTimeType(declared string) bool {
	return declared == "date" || declared == "datetime" || declared == "timestamp"
}

// decode reads a value of a row. It takes the declared type of the column in lower case.
func decode(s *scanner, declared string) driver.Value {
	switch s.peek() {
	case '"':
		return decodeText(string(s.text()), declared)
	case '{':
		return decodeBlob(s)
	case 'n':
		s.word("null")
		return nil
	}
	number, isInteger := s.number()
	if isInteger {
		if integer, err := strconv.ParseInt(string(number), 10, 64); err == nil {
			return decodeInteger(integer, declared)
		}
	}
	real, _ := strconv.ParseFloat(string(number), 64) // 1e999 is out of range, and gives infinity
	return real
}

func decodeInteger(integer int64, declared string) driver.Value {
	switch isTime := isTimeType(declared); {
	case isTime && (integer > 1e12 || integer < -1e12):
		return time.UnixMilli(integer).UTC()
	case isTime:
		return time.Unix(integer, 0).UTC()
	case declared == "boolean" && (integer == 0 || integer == 1):
		return integer == 1
	}
	return integer
}

func decodeText(text, declared string) driver.Value {
	for i := 0; isTimeType(declared) && i < len(timeFormats); i++ {
		if parsed, err := time.ParseInLocation(timeFormats[i], strings.TrimSuffix(text, "Z"), time.UTC); err == nil {
			return parsed
		}
	}
	return text
}

func decodeBlob(s *scanner) []byte {
	s.expect('{')
	key, text := s.key(), s.text()
	s.expect('}')
	blob := make([]byte, base64.StdEncoding.DecodedLen(len(text)))
	length, err := base64.StdEncoding.Decode(blob, text)
	if err != nil || string(key) != "blob" {
		s.fail()
	}
	return blob[:length]
}
