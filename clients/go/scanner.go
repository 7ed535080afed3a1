package rqlitepp

import (
	"encoding/json"
	"strconv"
	"unicode/utf8"
)

const nestingMax = 100

// scanner reads JSON from memory, several times faster than encoding/json. It accepts the same syntax.
//
// After a syntax error or a value of another type, hasFailed is set, and all methods return zero values. A slice of
// bytes that a method returns may be part of data.
type scanner struct {
	data      []byte
	at        int
	hasFailed bool
}

func (s *scanner) fail() { s.at, s.hasFailed = len(s.data), true }

// peek skips white space, and returns the next byte, or 0 at the end.
func (s *scanner) peek() byte {
	for ; s.at < len(s.data); s.at++ {
		if b := s.data[s.at]; b > ' ' || b != ' ' && b != '\n' && b != '\r' && b != '\t' {
			return b
		}
	}
	return 0
}

// isComplete reports whether all of the data was read, and was valid.
func (s *scanner) isComplete() bool { return s.peek() == 0 && s.at == len(s.data) && !s.hasFailed }

func (s *scanner) accept(b byte) bool {
	if s.peek() != b {
		return false
	}
	s.at++
	return true
}

func (s *scanner) expect(b byte) {
	if !s.accept(b) {
		s.fail()
	}
}

// first enters an array or an object, and reports whether it has an element.
func (s *scanner) first(opening, closing byte) bool {
	s.expect(opening)
	return !s.accept(closing) && !s.hasFailed
}

// next follows an element, and reports whether there is another.
func (s *scanner) next(closing byte) bool {
	if s.accept(',') {
		return true
	}
	s.expect(closing)
	return false
}

func (s *scanner) key() []byte {
	key := s.text()
	s.expect(':')
	return key
}

func (s *scanner) word(word string) {
	if s.peek(); len(s.data)-s.at < len(word) || string(s.data[s.at:s.at+len(word)]) != word {
		s.fail()
	} else {
		s.at += len(word)
	}
}

// isPlainText has the ASCII characters that stand for themselves in a string.
var isPlainText = func() (table [256]bool) {
	for b := ' '; b < utf8.RuneSelf; b++ {
		table[b] = b != '"' && b != '\\'
	}
	return table
}()

// text returns the value of a string.
func (s *scanner) text() []byte {
	s.expect('"')
	data, begin, at, isEscaped, bits := s.data, s.at, s.at, false, byte(0)
	for at < len(data) && isPlainText[data[at]] {
		at++
	}
	for ; at < len(data) && data[at] >= ' '; at++ {
		switch b := data[at]; {
		case b == '\\':
			at, isEscaped = at+1, true
		case b != '"':
			bits |= b
		case !isEscaped && (bits < utf8.RuneSelf || utf8.Valid(data[begin:at])):
			s.at = at + 1
			return data[begin:at]
		default:
			s.at = at + 1
			return s.unescape(data[begin-1 : at+1])
		}
	}
	s.fail()
	return nil
}

func (s *scanner) unescape(quoted []byte) []byte {
	var text string
	if json.Unmarshal(quoted, &text) != nil {
		s.fail()
	}
	return []byte(text)
}

// texts returns an array of strings.
func (s *scanner) texts() []string {
	texts := make([]string, 0, 8)
	for more := s.first('[', ']'); more; more = s.next(']') {
		texts = append(texts, string(s.text()))
	}
	return texts
}

// number returns a number as it is written, and whether it has neither a fraction nor an exponent.
func (s *scanner) number() (number []byte, isInteger bool) {
	s.peek()
	begin := s.at
	s.acceptEither('-', '-')
	if !s.acceptEither('0', '0') {
		s.digits()
	}
	end := s.at
	if s.acceptEither('.', '.') {
		s.digits()
	}
	if s.acceptEither('e', 'E') {
		s.acceptEither('+', '-')
		s.digits()
	}
	if s.hasFailed {
		return nil, false
	}
	return s.data[begin:s.at], s.at == end
}

// shortNumber reads a number of at most 15 digits, without a sign or an exponent. Its value is digits / scale, and only
// an integer has the scale 1. For anything else, it reads nothing and returns the scale 0.
func (s *scanner) shortNumber() (digits, scale int64) {
	data, at := s.data[s.at:], 0
	for ; at < len(data) && isDigit(data[at]); at++ {
		digits = 10*digits + int64(data[at]-'0')
	}
	if scale = 1; at == 0 || at > 1 && data[0] == '0' {
		return 0, 0
	}
	if at+1 < len(data) && data[at] == '.' && isDigit(data[at+1]) {
		for at++; at < len(data) && isDigit(data[at]); at++ {
			digits, scale = 10*digits+int64(data[at]-'0'), 10*scale
		}
	}
	if at > 15 || at == len(data) || data[at] != ',' && data[at] != ']' {
		return 0, 0
	}
	s.at += at
	return digits, scale
}

// acceptEither does not skip white space.
func (s *scanner) acceptEither(one, other byte) bool {
	if s.at == len(s.data) || s.data[s.at] != one && s.data[s.at] != other {
		return false
	}
	s.at++
	return true
}

func (s *scanner) digits() {
	data, at := s.data, s.at
	for at < len(data) && isDigit(data[at]) {
		at++
	}
	if at == s.at {
		s.fail()
	} else {
		s.at = at
	}
}

func (s *scanner) signed() int64 {
	number, _ := s.number()
	value, err := strconv.ParseInt(string(number), 10, 64)
	if err != nil {
		s.fail()
	}
	return value
}

func (s *scanner) unsigned() uint64 {
	number, _ := s.number()
	value, err := strconv.ParseUint(string(number), 10, 64)
	if err != nil {
		s.fail()
	}
	return value
}

// skip checks a value of any type.
func (s *scanner) skip() { s.skipNested(0) }

func (s *scanner) skipNested(depth int) {
	switch b := s.peek(); {
	case depth > nestingMax:
		s.fail()
	case b == '[':
		for more := s.first('[', ']'); more; more = s.next(']') {
			s.skipNested(depth + 1)
		}
	case b == '{':
		for more := s.first('{', '}'); more; more = s.next('}') {
			s.key()
			s.skipNested(depth + 1)
		}
	case b == '"':
		s.text()
	case b == 'n':
		s.word("null")
	case b == 't':
		s.word("true")
	case b == 'f':
		s.word("false")
	default:
		s.number()
	}
}
