package rqlitepp

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

const parametersMax = 250_000 // above SQLite's limit

var plainPattern = regexp.MustCompile(
	`^((BEGIN|COMMIT|END|ROLLBACK)( TRANSACTION)?|BEGIN (DEFERRED|CONCURRENT|READ COMMITTED|TRANSACTION READONLY))$`)

var editionPattern = regexp.MustCompile(`^PRAGMA (\S+ \. )?\W?EDITION\W? [=(]`)

// statement is what the driver has to know about SQL before it sends it.
type statement struct {
	sql        string
	verb       string   // the keyword after any WITH clause, "COMMIT" for END, or "ROLLBACK TO"
	savepoint  string   // if the verb takes one; in upper case
	parameters []string // by position, as written; empty where ?NNN has left a gap

	foreignKeys string // "ON" or "OFF" if it is a PRAGMA that sets them

	isPlain      bool // a well-formed COMMIT, ROLLBACK, or BEGIN that takes no lock: it need not be sent at once
	isConcurrent bool // it makes its transaction a concurrent one
	setsEdition  bool
}

func (s *statement) onlyReads() bool { return oneOf(s.verb, "SELECT", "VALUES", "EXPLAIN") }

func (s *statement) changesRows() bool { return oneOf(s.verb, "INSERT", "REPLACE", "UPDATE", "DELETE") }

func (s *statement) controlsTransaction() bool {
	return oneOf(s.verb, "BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE", "ROLLBACK TO")
}

// parseScript returns the statements of the text, without empty ones.
func parseScript(text string) ([]*statement, error) {
	if strings.ContainsRune(text, 0) || !utf8.ValidString(text) {
		return nil, errors.New("the SQL must be UTF-8 without null characters")
	}
	var statements []*statement
	tokens := make([]string, 0, 64) // on the stack
	begin, isInsert := 0, false
	finish := func(end int) {
		if len(tokens) > 0 {
			statements = append(statements, examine(text[begin:end], tokens))
		}
		tokens, begin, isInsert = tokens[:0], end, false
	}
	for from, to := nextToken(text, 0); from < to; from, to = nextToken(text, to) {
		switch token := text[from:to]; {
		case strings.HasPrefix(token, "--") || strings.HasPrefix(token, "/*") || token == byteOrderMark:
		case token == ";" && !isInTrigger(tokens):
			finish(to)
		case isInsert && !isParameter(token): // there can be millions, and none of them matters
		default:
			isInsert = isInsert || len(tokens) == 0 && upper(token) == "INSERT"
			tokens = append(tokens, token)
		}
	}
	finish(len(text))
	for _, s := range statements {
		if s.setsEdition && len(statements) > 1 { // the server would get it alone
			return nil, errors.New("a script cannot change the edition; send PRAGMA edition alone")
		}
	}
	return statements, nil
}

// isInTrigger reports whether a semicolon after these tokens belongs to the body of a trigger.
func isInTrigger(tokens []string) bool {
	rest := tokens
	skip := func(words ...string) bool {
		found := len(rest) > 0 && oneOf(upper(rest[0]), words...)
		if found {
			rest = rest[1:]
		}
		return found
	}
	for skip("EXPLAIN", "QUERY", "PLAN") {
	}
	if !skip("CREATE") {
		return false
	}
	skip("TEMP", "TEMPORARY")
	return skip("TRIGGER") && (tokens[len(tokens)-2] != ";" || upper(tokens[len(tokens)-1]) != "END")
}

func examine(sql string, tokens []string) *statement {
	savepoint := upper(unquote(tokens[len(tokens)-1]))
	s := &statement{sql: sql, verb: verbOf(tokens), savepoint: savepoint, parameters: parametersOf(tokens)}
	s.isPlain = s.controlsTransaction() && plainPattern.MatchString(upper(strings.Join(tokens, " ")))
	if s.verb == "PRAGMA" {
		s.foreignKeys = foreignKeysSetBy(tokens)
		s.setsEdition = editionPattern.MatchString(upper(strings.Join(tokens, " ")))
	}
	for i := 0; i < len(tokens) && oneOf(s.verb, "BEGIN", "PRAGMA"); i++ {
		s.isConcurrent = s.isConcurrent || upper(tokens[i]) == "CONCURRENT"
	}
	return s
}

func verbOf(tokens []string) string {
	verb, depth := upper(tokens[0]), 0
	for i := 1; i < len(tokens) && (verb == "ROLLBACK" || verb == "WITH"); i++ {
		word := upper(tokens[i])
		switch {
		case verb == "ROLLBACK" && word == "TO":
			return "ROLLBACK TO"
		case word == "(":
			depth++
		case word == ")":
			depth--
		case depth == 0 && tokens[i-1] == ")" && oneOf(word, "SELECT", "VALUES", "INSERT", "REPLACE", "UPDATE", "DELETE"):
			return word
		}
	}
	if verb == "END" {
		return "COMMIT"
	}
	return verb
}

func isParameter(token string) bool {
	return token[0] == '?' || len(token) > 1 && (token[0] == ':' || token[0] == '@' || token[0] == '$')
}

func parametersOf(tokens []string) []string {
	var names []string
	seen := map[string]bool{}
	for _, token := range tokens {
		switch {
		case token == "?":
			names = append(names, token)
		case token[0] == '?':
			if number, err := strconv.Atoi(token[1:]); err == nil && number > 0 && number <= parametersMax {
				for len(names) < number {
					names = append(names, "")
				}
				if names[number-1] == "" {
					names[number-1] = token
				}
			}
		case isParameter(token) && !seen[token]:
			seen[token] = true
			names = append(names, token)
		}
	}
	return names
}

func unquote(name string) string {
	if len(name) < 2 || !oneOf(name[:1], "'", `"`, "`", "[") {
		return name
	}
	if name[0] == '[' {
		return name[1 : len(name)-1]
	}
	return strings.ReplaceAll(name[1:len(name)-1], name[:1]+name[:1], name[:1])
}

// upper folds only ASCII, as SQLite does.
func upper(text string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' {
			return r - 'a' + 'A'
		}
		return r
	}, text)
}
