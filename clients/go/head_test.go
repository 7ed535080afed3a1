package rqlitepp

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
)

func FuzzAUsualHeadMeansTheSameToNetHTTP(f *testing.F) {
	f.Add([]byte(insertHead + insertBody))
	for _, lines := range []string{
		"", "content-LENGTH: 1\r\n", "Transfer-Encoding: chunked\r\n", "Connection: close\r\n", "Connection: keep-alive\r\n",
		"A: b\r\n c\r\n", "A b: c\r\n", "A: \x00\r\n", "A: b\nConnection: close\r\n", ": b\r\n",
	} {
		f.Add([]byte("HTTP/1.1 200 OK\r\n" + lines + "Content-Length: 2\r\n\r\n{}"))
		f.Add([]byte("HTTP/1.1 200 OK\r\n" + lines + "\r\n{}"))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		headBytes, bodyBytes, isUsual := parseUsualHead(data)
		if !isUsual {
			return
		}
		reader := bufio.NewReader(bytes.NewReader(data))
		head, err := http.ReadResponse(reader, nil)
		rest, _ := io.ReadAll(reader)
		if err != nil || head.StatusCode != http.StatusOK || head.Close || head.ContentLength != int64(bodyBytes) ||
			len(rest) != len(data)-headBytes {
			t.Fatal(head, err)
		}
	})
}

func receiveFrom(source io.Reader) (response, bool, error) {
	return (&link{reader: bufio.NewReader(source), buffer: make([]byte, 100)}).receive()
}

func TestAResponseMayArriveInPiecesOrChunks(t *testing.T) {
	if _, _, isUsual := parseUsualHead([]byte(insertHead)); !isUsual {
		t.Error("a node's head is not usual")
	}
	chunked := "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\nf7\r\n" + insertBody[1:] + "\r\n0\r\n\r\n"
	for _, text := range []string{insertHead + insertBody, chunked, "HTTP/1.1 103 Early Hints\r\n\r\n" + chunked} {
		for _, source := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
			if r, closes, err := receiveFrom(source); err != nil || closes || string(r.body.envelope) != insertBody {
				t.Error(r, closes, err)
			}
		}
		for end := range text {
			if _, _, err := receiveFrom(strings.NewReader(text[:end])); err == nil {
				t.Errorf("%q is complete", text[:end])
			}
		}
	}
}

func TestABareCarriageReturnDoesNotHideAHeader(t *testing.T) {
	for _, start := range []string{"HTTP/1.1 200 OK", "HTTP/1.1 200 OK\r\nA: b"} {
		if _, _, err := receiveFrom(strings.NewReader(start + "\rContent-Length: 1\r\n\r\n{}")); err == nil {
			t.Errorf("%q is accepted", start)
		}
	}
}

func BenchmarkReceive(b *testing.B) { benchmarkReceive(b, insertHead+insertBody) }

func BenchmarkReceiveAThousandRows(b *testing.B) {
	body := `{"results":[{"values":[` + strings.Repeat(`[1234,"item number 1234",1234.25],`, 1000) + `[]]}]}`
	benchmarkReceive(b, fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
}

func benchmarkReceive(b *testing.B, response string) {
	source := strings.NewReader("")
	l := link{reader: bufio.NewReader(source), buffer: make([]byte, 16<<10)}
	for i := 0; i < b.N; i++ {
		source.Reset(response)
		if _, _, err := l.receive(); err != nil {
			b.Fatal(err)
		}
	}
}
