package rqlitepp

import (
	"bufio"
	"bytes"
	"errors"
	"net/http"
	"strings"
)

const lengthDigitsMax = 9 // so that an int holds the length

// readFinalHead skips the informational responses that a reverse proxy may send first.
func readFinalHead(reader *bufio.Reader) (*http.Response, error) {
	for {
		head, err := http.ReadResponse(reader, nil)
		if err == nil && strings.Contains(head.Status, "\r") { // net/http checks only the headers for it
			return nil, errors.New("the response has a carriage return within its status line")
		}
		if err != nil || head.StatusCode >= http.StatusOK {
			return head, err
		}
	}
}

// parseUsualHead recognizes the head of a successful response that has a length and keeps the connection open. The
// data must begin with all of it. It returns false for everything else, which net/http then parses.
func parseUsualHead(data []byte) (headBytes, bodyBytes int, isUsual bool) {
	const status = "HTTP/1.1 200 OK\r\n"
	if !bytes.HasPrefix(data, []byte(status)) {
		return 0, 0, false
	}
	bodyBytes = -1
	for rest := data[len(status):]; ; {
		if bytes.HasPrefix(rest, []byte("\r\n")) {
			return len(data) - len(rest) + 2, bodyBytes, bodyBytes >= 0
		}
		name, value, length := parseUsualHeader(rest)
		switch rest = rest[length:]; {
		case length == 0 || isHeader(name, "transfer-encoding"):
			return 0, 0, false
		case isHeader(name, "connection") && string(value) != "keep-alive":
			return 0, 0, false
		case isHeader(name, "content-length"):
			isRepeated := bodyBytes >= 0
			if bodyBytes = parseLength(value); bodyBytes < 0 || isRepeated {
				return 0, 0, false
			}
		}
	}
}

// parseUsualHeader returns the length 0 unless the data begins with a line such as "Name: value".
func parseUsualHeader(data []byte) (name, value []byte, length int) {
	colon := 0
	for colon < len(data) && (data[colon] == '-' || data[colon] < 0x80 && isWordByte(data[colon])) {
		colon++
	}
	end := colon
	for end < len(data) && data[end] >= ' ' && data[end] <= '~' {
		end++
	}
	if colon == 0 || !bytes.HasPrefix(data[colon:], []byte(": ")) || !bytes.HasPrefix(data[end:], []byte("\r\n")) {
		return nil, nil, 0
	}
	return data[:colon], data[colon+2 : end], end + 2
}

func isHeader(name []byte, expected string) bool {
	return len(name) == len(expected) && bytes.EqualFold(name, []byte(expected))
}

// parseLength returns -1 unless the value has only digits.
func parseLength(value []byte) (length int) {
	if len(value) == 0 || len(value) > lengthDigitsMax {
		return -1
	}
	for _, digit := range value {
		if !isDigit(digit) {
			return -1
		}
		length = 10*length + int(digit-'0')
	}
	return length
}
