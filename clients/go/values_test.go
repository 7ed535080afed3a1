package rqlitepp

import (
	"database/sql/driver"
	"encoding/json"
	"math"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"
)

func decodeExactly(t *testing.T, text []byte) (value any) {
	decoder := json.NewDecoder(strings.NewReader(string(text)))
	decoder.UseNumber()
	check(t, decoder.Decode(&value))
	return value
}

func FuzzBindWritesTheSameJSON(f *testing.F) {
	f.Add("a\"\\\n\x00\x1f\x7f<ž\u2028", int64(math.MinInt64), 1.0, true)
	f.Add("x'41'", int64(0), -1e-300, false)
	f.Add("\xff", int64(1), 0.0, false)
	f.Fuzz(func(t *testing.T, text string, integer int64, real float64, truth bool) {
		if math.IsNaN(real) || math.IsInf(real, 0) {
			return
		}
		sql := strings.ToValidUTF8(text, "")
		bodies, err := bind([]*statement{{sql: sql, parameters: []string{"?", "?", "?", "?", "?", "?"}}},
			unnamed([]driver.Value{text, []byte(text + "."), integer, real, truth, nil}))
		if (err == nil) != utf8.ValidString(text) {
			t.Fatal(err)
		} else if err != nil {
			return
		}
		var typed any = text
		if strings.Contains(text, "'") {
			typed = []any{"text", text}
		}
		exponential := json.Number(strconv.FormatFloat(real, 'e', -1, 64))
		expected, _ := json.Marshal([][]any{{sql, typed, []any{"blob", []byte(text + ".")}, integer, exponential, truth, nil}})
		if !json.Valid(bodies[0]) || !reflect.DeepEqual(decodeExactly(t, bodies[0]), decodeExactly(t, expected)) {
			t.Fatalf("%s instead of %s", bodies[0], expected)
		}
	})
}

func BenchmarkBind(b *testing.B) {
	statements, _ := parseScript("INSERT INTO history(tid, bid, aid, delta, note) VALUES($1, $2, ?, ?, ?)")
	arguments := unnamed([]driver.Value{int64(1), int64(2), int64(123456), 0.5, "hello world"})
	for i := 0; i < b.N; i++ {
		if _, err := bind(statements, arguments); err != nil {
			b.Fatal(err)
		}
	}
}
