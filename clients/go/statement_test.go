package rqlitepp

import (
	"reflect"
	"strings"
	"testing"
)

func TestVerbs(t *testing.T) {
	script := `/* ; */ with a(b) AS (SELECT ';'), "select" AS (VALUES(1)) DELETE FROM t;; end -- ;
		; ROLLBACK TRANSACTION TO "a;b"; CREATE TEMP TRIGGER x AFTER INSERT ON t BEGIN
		SELECT CASE WHEN 1 THEN 2 END; END; rollback`
	statements, err := parseScript(script)
	var verbs []string
	for _, statement := range statements {
		verbs = append(verbs, statement.verb)
	}
	if expected := []string{"DELETE", "COMMIT", "ROLLBACK TO", "CREATE", "ROLLBACK"}; !reflect.DeepEqual(verbs, expected) {
		t.Fatal(verbs, err)
	}
	if statements[2].savepoint != "A;B" {
		t.Fatal(statements[2].savepoint)
	}
}

func TestAScriptCannotChangeTheEdition(t *testing.T) {
	for script, isRefused := range map[string]bool{
		"SELECT 1; pragma main.'edition'(1)":         true,
		"PRAGMA edition=1;":                          false,
		"PRAGMA edition; PRAGMA table_info(edition)": false,
	} {
		if _, err := parseScript(script); (err != nil) != isRefused {
			t.Error(script, err)
		}
	}
}

func FuzzParseScript(f *testing.F) {
	for _, seed := range []string{"CREATE TRIGGER; END;", "WITH ) SELECT ?9 :a $1;", "RELEASE [", "RELEASE '", "?0 /*"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, script string) {
		statements, _ := parseScript(script)
		for _, statement := range statements {
			again, _ := parseScript(statement.sql)
			if !strings.Contains(script, statement.sql) || len(again) != 1 || !reflect.DeepEqual(again[0], statement) {
				t.Fatalf("%q is not one statement of %q", statement.sql, script)
			}
		}
	})
}
