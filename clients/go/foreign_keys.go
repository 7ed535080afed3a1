package rqlitepp

import (
	"context"
	"database/sql/driver"
	"strings"
)

// A call can leave foreign keys off by accident, as a dump does, or because the next call continues a migration. The
// driver cannot tell which, so it enforces them again, but runs none of their actions until the application has sent
// PRAGMA foreign_keys=ON. docs/reference/drivers.md has the rules, and docs/design/0028-drivers.md the reasons.

const actionsRefused = "the statement was not executed, because it can run an ON DELETE or ON UPDATE action, and an " +
	"earlier call has left foreign keys off; send PRAGMA foreign_keys=ON to allow the actions, or " +
	"PRAGMA foreign_keys=OFF to continue a migration, or add foreign_keys_after_script=restore or keep to the URL"

// foreignKeyState is what the application's PRAGMAs have done to one connection.
type foreignKeyState struct {
	value       string // as the latest PRAGMA has set them; empty again once the pool has got them back on
	guardsPool  bool   // they were on before, and the pool does not know yet
	willRestore bool   // when the connection returns to the pool
	mustRestore bool   // it has returned since
}

// foreignKeysSetBy returns "ON" or "OFF" for a PRAGMA that sets foreign_keys, and otherwise an empty string.
func foreignKeysSetBy(tokens []string) string {
	if len(tokens) > 2 && tokens[2] == "." {
		tokens = tokens[2:]
	}
	if len(tokens) < 4 || upper(unquote(tokens[1])) != "FOREIGN_KEYS" {
		return ""
	}
	if oneOf(upper(unquote(tokens[3])), "ON", "TRUE", "YES", "1") {
		return "ON"
	}
	return "OFF"
}

// beforeScript precedes a call outside of a transaction. It reports whether they are on, and the call may end that.
func (c *conn) beforeScript(ctx context.Context, script []*statement) (atRisk bool, err error) {
	resumes, turnsOff := false, false
	for i := len(script) - 1; i >= 0; i-- {
		if value := script[i].foreignKeys; value != "" {
			resumes, turnsOff = value == "ON" && i > 0 && c.isGuarded(), turnsOff || value == "OFF"
		}
	}
	if c.isReady && (resumes || turnsOff) {
		atRisk, err = c.enforcesForeignKeys(ctx)
	}
	if atRisk && resumes { // it turns them on later, so it expects them to be off until then
		if err = c.run(ctx, "PRAGMA foreign_keys=OFF"); err == nil {
			c.keys.value = "OFF"
		}
	}
	return atRisk, err
}

// afterScript follows a call that was at risk. PRAGMAs alone are the application's settings, and stay unless they fail.
func (c *conn) afterScript(script []*statement, hasFailed bool) {
	isDeliberate := !hasFailed
	for _, s := range script {
		isDeliberate = isDeliberate && s.verb == "PRAGMA"
	}
	c.keys.guardsPool = c.keys.value == "OFF" && c.foreignKeysAfterScript != "restore"
	c.keys.willRestore = c.keys.value == "OFF" && c.foreignKeysAfterScript != "keep" && !isDeliberate
}

func (c *conn) isGuarded() bool {
	return c.isReady && c.keys.value == "" && c.pool.refusesActions.Load()
}

// executeGuarded executes a statement of the application.
func (c *conn) executeGuarded(ctx context.Context, s *statement, body []byte) (*reply, error) {
	if c.isGuarded() && (s.changesRows() || s.verb == "DROP") {
		if err := c.checkForActions(ctx, body); err != nil {
			return nil, err
		}
	}
	r, err := c.execute(ctx, s, body)
	if err == nil && s.foreignKeys != "" && c.isReady && !c.inTransaction() {
		if c.keys.value = s.foreignKeys; s.foreignKeys == "ON" {
			c.keys = foreignKeyState{value: "ON"}
			c.pool.refusesActions.Store(false)
		}
	}
	return r, err
}

// checkForActions looks for a subprogram that writes and has no name, which is how SQLite compiles an action. A node
// applies all settings of the session to a query only if its text has the word PRAGMA.
func (c *conn) checkForActions(ctx context.Context, body []byte) error {
	r, err := c.execute(ctx, &statement{verb: "EXPLAIN"}, append([]byte(`[["EXPLAIN /* PRAGMA */ `), body[3:]...))
	if err != nil {
		return err
	}
	defer r.values.close()
	program, row, count, inAction := rows{reply: r}, make([]driver.Value, 6), 0, false
	for err = program.Next(row); err == nil && !(inAction && row[1] == "OpenWrite"); err = program.Next(row) {
		if count++; row[1] == "Init" {
			inAction = count > 1 && row[5] == nil
		}
	}
	if !program.hasEnded || count == 0 { // a user without the permission query gets no rows
		return newError(nameMisuse, actionsRefused)
	}
	return nil
}

func (c *conn) enforcesForeignKeys(ctx context.Context) (bool, error) {
	const query = "PRAGMA foreign_keys"
	r, err := c.execute(ctx, examine(query, strings.Fields(query)), []byte(`["`+query+`"]`))
	if err != nil {
		return false, err
	}
	defer r.values.close()
	row := make([]driver.Value, 1)
	if (&rows{reply: r}).Next(row) != nil { // a user without the permission query gets no rows
		return c.foreignKeys, nil
	}
	return row[0] == int64(1), nil
}

func (c *conn) returnToPool() {
	if c.keys.guardsPool {
		c.pool.refusesActions.Store(true)
	}
	if c.keys.value == "ON" {
		c.keys.value = ""
	}
	c.keys.guardsPool, c.keys.mustRestore = false, c.keys.willRestore
}

// restoreForeignKeys is not part of ResetSession, whose failure would replace the connection and its other settings.
func (c *conn) restoreForeignKeys(ctx context.Context) error {
	if !c.keys.mustRestore {
		return nil
	}
	if err := c.run(ctx, "PRAGMA foreign_keys=ON"); err != nil {
		return err
	}
	c.keys = foreignKeyState{}
	return nil
}
