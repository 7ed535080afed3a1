package rqlitepp

import (
	"context"
	"database/sql/driver"
	"strings"
)

// A dump begins with PRAGMA foreign_keys=OFF, and a migration can fail before it turns them on again. The next user of
// the connection must not inherit that. PRAGMAs alone are the application's settings, and stay unless they fail.

func mayChangeForeignKeys(script []*statement) bool {
	for _, s := range script {
		if len(script) > 1 && s.verb == "PRAGMA" && strings.Contains(upper(s.sql), "FOREIGN_KEYS") {
			return true
		}
	}
	return false
}

func hasOnlyPragmas(script []*statement) bool {
	for _, s := range script {
		if s.verb != "PRAGMA" {
			return false
		}
	}
	return true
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

// restoreForeignKeys is not part of ResetSession, whose failure would replace the connection and its other settings.
func (c *conn) restoreForeignKeys(ctx context.Context) error {
	if !c.owesForeignKeys {
		return nil
	}
	if err := c.run(ctx, "PRAGMA foreign_keys=ON"); err != nil {
		return err
	}
	c.hadForeignKeys, c.owesForeignKeys = false, false
	return nil
}
