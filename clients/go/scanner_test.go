package rqlitepp

import (
	"bytes"
	"database/sql/driver"
	"encoding/json"
	"io"
	"math"
	"math/rand"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
)

var jsonSeeds = []string{
	`{"a":[1,-0,2.5e-3,1E+9,true,false,null,{}],"":[]} `, `"ž\u017e\ud83d\ude00\ud83d\"\\\n"`, "\"\xff\"", "\"\n\"", `"\x"`,
	`"\`, "01", "-", "1.", "1. 5", "1e", "[1,]", "[,]", `{"a"}`, `{"a":1,}`, "nul", "nulll", "[]\x00", "",
	"9223372036854775807", "9223372036854775808", "-9223372036854775808", "1e999", "1.0",
	"-0.0", "-0", "-12.5", "0.3", "00.3", ".3", "1.2.3", "99999999999999.9", "0.9999999999999999", "900719925474099.3",
}

func FuzzScannerAcceptsTheSameSyntax(f *testing.F) {
	for _, seed := range jsonSeeds {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s := scanner{data: data}
		s.skip()
		if s.isComplete() != json.Valid(data) && bytes.Count(data, []byte("["))+bytes.Count(data, []byte("{")) < nestingMax {
			t.Fatal(s.isComplete())
		}
	})
}

// standardValue returns false unless the text is a string, a number or null.
func standardValue(text string) (value any, isValid bool) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if !json.Valid([]byte(text)) || decoder.Decode(&value) != nil {
		return nil, false
	}
	switch v := value.(type) {
	case json.Number:
		if integer, err := v.Int64(); err == nil {
			return integer, true
		}
		real, _ := v.Float64()
		return real, true
	case string, nil:
		return value, true
	}
	return nil, false
}

// FuzzRows reads the same rows from memory, and as if from a file that the window divides at any byte.
func FuzzRows(f *testing.F) {
	for _, seed := range jsonSeeds {
		f.Add(seed, []byte(seed), uint16(len(seed)*3))
	}
	f.Fuzz(func(t *testing.T, text string, blob []byte, divide uint16) {
		s := scanner{data: []byte(text + "]")}
		if decode(&s, ""); s.accept(']') && s.isComplete() && !json.Valid([]byte(text)) {
			t.Fatal("accepted")
		}
		for r := (rows{reply: &reply{values: &spool{tail: []byte(text)}}}); r.Next(make([]driver.Value, 1)) == nil; {
		}
		value, isValid := standardValue(text)
		if !isValid {
			return
		}
		blob = append([]byte{}, blob...)
		encoded, _ := json.Marshal(map[string][]byte{"blob": blob})
		row := "[" + text + "," + string(encoded) + ",null," + text + "]"
		all := []byte("[" + row + " , " + row + "]")
		at, inMemory := int(divide)%len(all), &reply{values: &spool{tail: all}}
		divided := rows{reply: inMemory, unread: all[:at], rest: iotest.OneByteReader(bytes.NewReader(all[at:]))}
		for _, r := range []rows{{reply: inMemory}, divided} {
			for i := 0; i < 2; i++ {
				actual := make([]driver.Value, 4)
				if err := r.Next(actual); err != nil || !reflect.DeepEqual(actual, []driver.Value{value, blob, nil, value}) {
					t.Fatal(actual, err)
				}
			}
			if err := r.Next(nil); err != io.EOF {
				t.Fatal(err)
			}
		}
	})
}

func TestAFailedReadOfTheSpoolIsAnError(t *testing.T) {
	r := rows{reply: &reply{values: newSpool()}, unread: []byte("[[1"), rest: iotest.ErrReader(io.ErrClosedPipe)}
	expectError(t, r.Next(nil), io.ErrClosedPipe.Error())
}

func BenchmarkDecodeAThousandRows(b *testing.B) {
	values := &spool{tail: []byte("[" + strings.Repeat(`[1234,"item number 1234",1234.25],`, 1000) + "[]]")}
	row := make([]driver.Value, 3)
	for i := 0; i < b.N; i++ {
		for r := (rows{reply: &reply{values: values}}); r.Next(row) == nil; {
		}
	}
}

func TestShortNumbersAreRoundedCorrectly(t *testing.T) {
	random := rand.New(rand.NewSource(1))
	for i := 0; i < 50_000; i++ {
		text := strconv.FormatFloat(random.Float64()*math.Pow10(random.Intn(16)), 'f', random.Intn(16), 64)
		expected, _ := standardValue(text)
		if actual := decode(&scanner{data: []byte(text + ",")}, ""); actual != expected {
			t.Fatal(text, actual)
		}
	}
}
