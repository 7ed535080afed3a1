package rqlitepp

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// FuzzReply reads what encoding/json has written, and refuses each prefix of it.
func FuzzReply(f *testing.F) {
	f.Add(`"session":"ž<\`, int64(-1<<63), uint64(1<<64-1), uint16(100))
	f.Add("", int64(0), uint64(0), uint16(1))
	f.Fuzz(func(t *testing.T, text string, signed int64, unsigned uint64, cut uint16) {
		if _, err := parseReply(&content{envelope: []byte(text)}, 1); err == nil && !json.Valid([]byte(text)) {
			t.Fatal("accepted")
		}
		text = strings.ToValidUTF8(text, "?")
		type object = map[string]any
		envelope, _ := json.MarshalIndent(object{
			"results": []object{{"error": "other"}, {
				"columns": []string{text, "b"}, "types": []string{}, "values": nil, "error": text + "1", "rows_affected": signed,
			}},
			"statements": []object{{}, {"code": text + "2", "effect": text + "3", "last_insert_id": ^signed}},
			"session":    text + "4", "transaction": text + "5", "cause": text + "6", "session_after": text + "7",
			"replay_context": text + "8", "raft_index": unsigned, "term": ^unsigned, "request_number": unsigned,
			"unknown " + text: []any{object{"session": text}, 1.5, true},
		}, "", " ")
		expected := &reply{
			result: result{[]string{text, "b"}, []string{}, text + "1", text + "2", text + "3", signed, ^signed},
			token:  text + "4", state: text + "5", cause: text + "6", tokenAfter: text + "7", replayContext: text + "8",
			wasLogged: unsigned > 0, term: ^unsigned, count: 2,
		}
		if actual, err := parseReply(&content{envelope: envelope}, unsigned); !reflect.DeepEqual(actual, expected) {
			t.Fatal(actual, err)
		}
		if _, err := parseReply(&content{envelope: envelope[:int(cut)%len(envelope)]}, unsigned); !isLost(err) {
			t.Fatal(err)
		}
	})
}

const (
	insertHead = "HTTP/1.1 200 OK\r\nX-Rqlite-Version: 10\r\nAccess-Control-Allow-Methods: OPTIONS, GET, POST\r\n" +
		"Access-Control-Allow-Headers: Content-Type\r\nContent-Type: application/json; charset=utf-8\r\n" +
		"Date: Fri, 01 Jan 2027 09:21:42 GMT\r\nContent-Length: 248\r\n\r\n"
	insertBody = `{"results":[{"last_insert_id":1,"rows_affected":1}],"statements":[{"text":0,"offset":0,"length":29}],` +
		`"session":"crYyvxgCIAIoAk2QIdbGWAQ","transaction":"none","request_number":5,"feature_version":18,` +
		`"generation":213499012096,"term":2,"raft_index":4}`
)

func BenchmarkParseReply(b *testing.B) {
	for body, i := (&content{envelope: []byte(insertBody)}), 0; i < b.N; i++ {
		if _, err := parseReply(body, 5); err != nil {
			b.Fatal(err)
		}
	}
}
