package rqlitepp

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
)

// NewConnector returns a connector for sql.OpenDB that runs the statements, typically PRAGMAs, on each new connection.
// Their settings survive a failover. It checks the URL, but does not contact a node.
func NewConnector(url string, setup ...string) (driver.Connector, error) {
	settings, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	return &connector{newCluster(settings), append(settings.pragmas, setup...)}, nil
}

type connector struct {
	cluster *cluster
	setup   []string
}

func (*connector) Driver() driver.Driver { return Driver{} }

func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	connection := &conn{newSession(c.cluster), context.Background()}
	if err := c.initialize(ctx, connection); err != nil {
		connection.Close()
		return nil, err
	}
	return connection, nil
}

func (c *connector) initialize(ctx context.Context, connection *conn) error {
	if err := connection.check(ctx); err != nil {
		return err
	}
	for _, sql := range c.setup {
		if _, err := connection.ExecContext(ctx, sql, nil); err != nil {
			return fmt.Errorf("cannot set up the connection with %q: %w", sql, err)
		}
	}
	if connection.inTransaction() {
		return errors.New("the statements of NewConnector leave a transaction open; end them with COMMIT")
	}
	return nil
}
