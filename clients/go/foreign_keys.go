package rqlitepp

import (
	"context"
	"database/sql/driver"
	"strings"
)

// A script can leave foreign keys off by accident, as a dump does, or because the next call continues a migration. The
// driver cannot tell which, so its connection enforces them again, but runs none of their actions until the application
// has sent PRAGMA foreign_keys=ON. See "Scripts and pools" in docs/develop/drivers.md.

const actionsRefused = "the statement was not executed, because it can run an ON DELETE or ON UPDATE action, and an " +
	"earlier call has left foreign keys off; send PRAGMA foreign_keys=ON to allow the actions, or " +
	"PRAGMA foreign_keys=OFF to continue a migration, or add foreign_keys_after_script=restore or keep to the URL"

// foreignKeyState is what the application's PRAGMAs have done to one connection.
type foreignKeyState struct {
	phase     int
	requested string // by the latest PRAGMA, even if SQLite has ignored it in a transaction
	guard     int64  // the pool's keysTurnedOn when the connection returned
}

const (
	keysUnchanged = iota // or turned on
	keysTurnedOff
	keysLeftOff // by a script
	keysOwed    // the connection has returned to the pool since
	keysRestored
)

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
	for i, s := range script {
		if s.foreignKeys == "" || len(script) == 1 || !c.isReady || c.foreignKeysAfterScript == "keep" {
			continue
		}
		if s.foreignKeys == "ON" && i > 0 && c.isGuarded() { // it expects them to be off until then
			if err = c.run(ctx, "PRAGMA foreign_keys=OFF"); err == nil {
				c.keys.phase = keysTurnedOff
			}
			return true, err
		}
		return c.enforcesForeignKeys(ctx)
	}
	return false, nil
}

// afterScript follows a call that was at risk. PRAGMAs alone are the application's settings, and stay unless they fail.
func (c *conn) afterScript(script []*statement, hasFailed bool) {
	for _, s := range script {
		if c.keys.phase == keysTurnedOff && (hasFailed || s.verb != "PRAGMA") {
			c.keys.phase = keysLeftOff
		}
	}
}

func (c *conn) isGuarded() bool {
	return c.keys.phase == keysRestored && c.keys.guard == c.pool.keysTurnedOn.Load()
}

// executeGuarded executes a statement of the application.
func (c *conn) executeGuarded(ctx context.Context, s *statement, body []byte) (*reply, error) {
	if c.isGuarded() && (s.changesRows() || s.verb == "DROP") {
		if err := c.checkForActions(ctx, body); err != nil {
			return nil, err
		}
	}
	r, err := c.execute(ctx, s, body)
	if err != nil || s.foreignKeys == "" || !c.isReady {
		return r, err
	}
	switch c.keys.requested = s.foreignKeys; {
	case c.inTransaction():
	case s.foreignKeys == "ON":
		c.keys.phase = keysUnchanged
		c.pool.keysTurnedOn.Add(1)
	case c.keys.phase != keysLeftOff:
		c.keys.phase = keysTurnedOff
	}
	return r, nil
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
	if c.keys.phase == keysLeftOff {
		c.keys.phase, c.keys.guard = keysOwed, c.pool.keysTurnedOn.Load()
		if c.keys.requested == "ON" || c.foreignKeysAfterScript == "restore" {
			c.keys.guard = -1
		}
	}
}

// restoreForeignKeys is not part of ResetSession, whose failure would replace the connection and its other settings.
func (c *conn) restoreForeignKeys(ctx context.Context) error {
	if c.keys.phase != keysOwed {
		return nil
	}
	if err := c.run(ctx, "PRAGMA foreign_keys=ON"); err != nil {
		return err
	}
	c.keys.phase = keysRestored
	return nil
}
