package rqlitepp

import "bytes"

const resultDepth = 3 // of the fields in {"results":[{

// content is the body of a response. As an io.Writer, it separates the rows from the rest while they arrive: the
// session needs the fields that follow the rows before the application reads any. It does not validate the JSON.
type content struct {
	envelope []byte // the body, with null in place of the rows
	values   *spool // of the last result that has rows
	size     int
	expected int // the final size, or 0 if it is unknown

	depth              int
	escaped            int // 1 if the next byte follows a backslash, otherwise 0
	inValues, inString bool
}

var isStructural = [256]bool{'"': true, '\\': true, '[': true, ']': true, '{': true, '}': true}

func (c *content) Write(data []byte) (int, error) {
	start, i := 0, c.escaped
	for ; i < len(data); i++ {
		for i < len(data)-1 && !isStructural[data[i]] {
			i++
		}
		switch b := data[i]; {
		case b == '"':
			c.inString = !c.inString
		case c.inString && b == '\\':
			i++
		case c.inString:
		case b == '[' || b == '{':
			if c.depth == resultDepth {
				c.store(data[start:i])
				start = i
				c.beginField()
			}
			c.depth++
		case b == ']' || b == '}':
			if c.depth--; c.depth == resultDepth {
				c.store(data[start : i+1])
				start, c.inValues = i+1, false
			}
		}
	}
	c.store(data[start:])
	c.size, c.escaped = c.size+len(data), i-len(data)
	return len(data), nil
}

func (c *content) beginField() {
	if c.inValues = bytes.HasSuffix(bytes.TrimRight(c.envelope, ": \t\r\n"), []byte(`"values"`)); c.inValues {
		c.values.close()
		c.envelope, c.values = append(c.envelope, "null"...), newSpool()
		if rest := c.expected - c.size; rest > 0 && rest <= spoolMemoryBytes {
			c.values.tail = make([]byte, 0, rest)
		}
	}
}

func (c *content) store(data []byte) {
	if c.inValues {
		c.values.append(data)
	} else {
		c.envelope = append(c.envelope, data...)
	}
}
