package rqlitepp

import "bytes"

const resultDepth = 3 // of the fields in {"results":[{

// content is the body of a response. As an io.Writer, it separates the rows from the rest while they arrive: the
// session needs the fields that follow the rows before the application reads any. It does not validate the JSON.
type content struct {
	envelope []byte // the body, with null in place of the rows
	values   *spool // of the last result that has rows
	size     int

	depth                         int
	inValues, inString, isEscaped bool
}

func (c *content) Write(data []byte) (int, error) {
	start := 0
	for i, b := range data {
		switch {
		case c.isEscaped:
			c.isEscaped = false
		case b == '"':
			c.inString = !c.inString
		case c.inString:
			c.isEscaped = b == '\\'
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
	c.size += len(data)
	return len(data), nil
}

func (c *content) beginField() {
	if c.inValues = bytes.HasSuffix(bytes.TrimRight(c.envelope, ": \t\r\n"), []byte(`"values"`)); c.inValues {
		c.values.close()
		c.envelope, c.values = append(c.envelope, "null"...), newSpool()
	}
}

func (c *content) store(data []byte) {
	if c.inValues {
		c.values.append(data)
	} else {
		c.envelope = append(c.envelope, data...)
	}
}
