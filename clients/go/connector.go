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
	return &connector{cluster: newCluster(settings), setup: append(settings.pragmas, setup...)}, nil
}

type connector struct {
	cluster *cluster
	setup   []string
	pool    pool
}

func (*connector) Driver() driver.Driver { return Driver{} }

func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	connection := &conn{session: newSession(c.cluster), pool: &c.pool, lastContext: context.Background()}
	if err := c.initialize(ctx, connection); err != nil {
		connection.Close()
		return nil, err
	}
	return connection, nil
}

func (c *connector) initialize(ctx context.Context, connection *conn) error {
	if c.cluster.singleConnection {
		if err := c.pool.add(connection); err != nil {
			return err
		}
	}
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
	connection.isReady = true
	return nil
}
