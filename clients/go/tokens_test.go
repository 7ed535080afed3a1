package rqlitepp

import (
	"reflect"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

var tokenPattern = regexp.MustCompile(`(?s)\x{FEFF}|--[^\n]*|/\*.*?(?:\*/|\z)|(?:'[^']*')+|(?:"[^"]*")+|(?:` +
	"`[^`]*`" + `)+|\[[^\]]*\]|\?[0-9]*|[:@$]?[\w[:^ascii:]][\w$[:^ascii:]]*|\S`)

func FuzzTokensMatchTheirPattern(f *testing.F) {
	for _, seed := range []string{
		"SELECT a$1, 'it''s', \"a\"\"\", `b`, [c], x'41' FROM ž WHERE ?12 = :a + @b - $c / ?; -- end\n/* ; */ /*/",
		"\uFEFFa\uFEFF \v\f\r\t", "'a''", "'", "[", "[]", "$$a :", "--", "/**/-",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var spans [][]int
		for begin, end := nextToken(text, 0); begin < end; begin, end = nextToken(text, end) {
			spans = append(spans, []int{begin, end})
		}
		expected := tokenPattern.FindAllStringIndex(text, -1)
		if utf8.ValidString(text) && !reflect.DeepEqual(spans, expected) {
			t.Fatal(spans, expected)
		}
	})
}

func BenchmarkParseALargeInsert(b *testing.B) {
	text := "INSERT INTO t VALUES" + strings.Repeat("(1,23,456,'some text of a row',CURRENT_TIMESTAMP),", 10_000) + "(?)"
	b.SetBytes(int64(len(text)))
	for i := 0; i < b.N; i++ {
		if _, err := parseScript(text); err != nil {
			b.Fatal(err)
		}
	}
}
