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
	unnamed, named := separateNamed(arguments)
	bodies := make([][]byte, len(statements))
	for i, statement := range statements {
		body := append(make([]byte, 0, len(statement.sql)+16*len(statement.parameters)+16), "[["...)
		body = appendString(body, statement.sql)
		next, taken := 0, 0
		for position, name := range statement.parameters {
			value, found := named[strings.TrimLeft(name, ":@$")]
			if !found {
				at := next
				if number := dollarNumber(name); number > 0 {
					at = number - 1
				}
				if next++; at >= len(unnamed) {
					return nil, fmt.Errorf("there is no argument for parameter %d (%s)", position+1, name)
				}
				if value = unnamed[at].Value; at >= taken {
					taken = at + 1
				}
			}
			var err error
			if body, err = appendValue(append(body, ','), value); err != nil {
				return nil, fmt.Errorf("parameter %d: %w", position+1, err)
			}
		}
		unnamed, bodies[i] = unnamed[taken:], append(body, "]]"...)
	}
	if len(unnamed) > 0 {
		return nil, fmt.Errorf("there are %d more arguments than parameters", len(unnamed))
	}
	return bodies, nil
}

func separateNamed(arguments []driver.NamedValue) (unnamed []driver.NamedValue, named map[string]driver.Value) {
	for i, argument := range arguments {
		if argument.Name != "" && named == nil {
			unnamed, named = append(unnamed, arguments[:i]...), map[string]driver.Value{}
		}
		if argument.Name != "" {
			named[argument.Name] = argument.Value
		} else if named != nil {
			unnamed = append(unnamed, argument)
		}
	}
	if named == nil {
		return arguments, nil
	}
	return unnamed, named
}

// dollarNumber returns 0 unless the parameter is like $1.
func dollarNumber(name string) int {
	if len(name) > 1 && name[0] == '$' {
		if number, err := strconv.Atoi(name[1:]); err == nil {
			return number
		}
	}
	return 0
}

func appendValue(body []byte, value driver.Value) ([]byte, error) {
	switch v := value.(type) {
	case nil:
		return append(body, "null"...), nil
	case int64:
		return strconv.AppendInt(body, v, 10), nil
	case bool:
		return strconv.AppendBool(body, v), nil
	case float64:
		return appendReal(body, v), nil
	case time.Time:
		return append(v.AppendFormat(append(body, '"'), timeFormats[0]), '"'), nil
	case string:
		if !utf8.ValidString(v) {
			return nil, errors.New("the string is not valid UTF-8; pass it as []byte")
		}
		if strings.Contains(v, "'") { // the server would take x'41' for a BLOB
			return append(appendString(append(body, `["text",`...), v), ']'), nil
		}
		return appendString(body, v), nil
	case []byte:
		if v == nil {
			return append(body, "null"...), nil
		}
		body = append(body, `["blob","`...)
		return append(append(body, base64.StdEncoding.EncodeToString(v)...), `"]`...), nil
	}
	encoded, err := json.Marshal(value) // database/sql passes decimals on, and a wrapper can pass anything
	return append(body, encoded...), err
}

func appendReal(body []byte, real float64) []byte {
	switch {
	case math.IsNaN(real):
		return append(body, "null"...)
	case math.IsInf(real, 1):
		return append(body, `["real","Infinity"]`...)
	case math.IsInf(real, -1):
		return append(body, `["real","-Infinity"]`...)
	}
	return strconv.AppendFloat(body, real, 'e', -1, 64)
}

// appendString takes valid UTF-8.
func appendString(body []byte, text string) []byte {
	const hexDigits = "0123456789abcdef"
	body = append(body, '"')
	begin := 0
	for i := 0; i < len(text); i++ {
		b := text[i]
		if b >= ' ' && b != '"' && b != '\\' {
			continue
		}
		body, begin = append(append(body, text[begin:i]...), '\\'), i+1
		if at := strings.IndexByte("\"\\\n\r\t\b\f", b); at >= 0 {
			body = append(body, `"\nrtbf`[at])
		} else {
			body = append(body, 'u', '0', '0', hexDigits[b>>4], hexDigits[b&15])
		}
	}
	return append(append(body, text[begin:]...), '"')
}

// extendedTime stands for any type of a date and time with parse_time=all. No declared type is in upper case.
const extendedTime = "TIME"

func isTimeType(declared string) bool {
	return declared == "date" || declared == "datetime" || declared == "timestamp" || declared == extendedTime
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
	if digits, scale := s.shortNumber(); scale == 1 {
		return decodeInteger(digits, declared)
	} else if scale > 1 {
		return float64(digits) / float64(scale) // both are exact, so the quotient is rounded correctly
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
	if declared == extendedTime { // PostgreSQL omits the minutes of an offset
		if parsed, err := time.Parse("2006-01-02 15:04:05.999999999-07", text); err == nil {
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
