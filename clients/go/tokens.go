package rqlitepp

import "strings"

const byteOrderMark = "\uFEFF" // SQLite takes it for white space

// nextToken returns the bounds of the first token of SQL at or after a position. Both are the length of the text if
// there is none. A comment is a token, and so is a quote that is never closed.
func nextToken(text string, begin int) (int, int) {
	for begin < len(text) && isSQLSpace(text[begin]) {
		begin++
	}
	if begin == len(text) {
		return begin, begin
	}
	return begin, begin + tokenLength(text[begin:])
}

func tokenLength(text string) int {
	switch first := text[0]; {
	case strings.HasPrefix(text, byteOrderMark):
		return len(byteOrderMark)
	case isWordByte(first):
		return endOfWord(text, 1)
	case strings.HasPrefix(text, "--"):
		line, _, _ := strings.Cut(text, "\n")
		return len(line)
	case strings.HasPrefix(text, "/*"):
		_, rest, _ := strings.Cut(text[2:], "*/")
		return len(text) - len(rest)
	case first == '\'' || first == '"' || first == '`':
		return quotedLength(text)
	case first == '[':
		return 2 + strings.IndexByte(text[1:], ']') // 1 if there is none
	case first == '?':
		return len(text) - len(strings.TrimLeft(text[1:], "0123456789"))
	case (first == ':' || first == '@' || first == '$') && len(text) > 1 && isWordByte(text[1]):
		return endOfWord(text, 2)
	}
	return 1
}

// quotedLength includes doubled quotes.
func quotedLength(text string) int {
	length := 1
	for open := 0; open < len(text) && text[open] == text[0]; open = length {
		inner := strings.IndexByte(text[open+1:], text[0])
		if inner < 0 {
			break
		}
		length = open + inner + 2
	}
	return length
}

func endOfWord(text string, at int) int {
	for at < len(text) && (isWordByte(text[at]) || text[at] == '$') {
		at++
	}
	return at
}

func isWordByte(b byte) bool {
	return b|0x20 >= 'a' && b|0x20 <= 'z' || isDigit(b) || b == '_' || b >= 0x80
}

func isDigit(b byte) bool { return b >= '0' && b <= '9' }

func isSQLSpace(b byte) bool { return b == ' ' || b == '\n' || b == '\t' || b == '\r' || b == '\f' }
