package rqlitepp

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
)

func init() { sql.Register("rqlitepp", Driver{}) }

// Driver is registered as "rqlitepp".
type Driver struct{}

// OpenConnector checks the URL, but does not contact a node.
func (Driver) OpenConnector(url string) (driver.Connector, error) { return NewConnector(url) }

// Open is for wrappers of drivers. database/sql calls OpenConnector.
func (d Driver) Open(url string) (driver.Conn, error) {
	connector, err := d.OpenConnector(url)
	if err != nil {
		return nil, err
	}
	return connector.Connect(context.Background())
}

// conn never returns driver.ErrBadConn from a statement, which database/sql would then repeat.
type conn struct {
	*session
	pool        *pool
	lastContext context.Context // of a statement; database/sql passes none when it discards the connection

	keepsTransaction bool // the latest one was begun with SQL on the sql.DB, which single_connection allows
	isReady          bool // the connector's statements have run, which are the settings of the pool
	keys             foreignKeyState
}

// IsValid makes the pool close a connection that comes back with a transaction, which its next user would continue.
func (c *conn) IsValid() bool {
	c.returnToPool()
	return !c.inTransaction() || c.keepsTransaction
}

// ResetSession does the same for wrappers that hide IsValid.
func (c *conn) ResetSession(context.Context) error {
	if !c.IsValid() {
		return driver.ErrBadConn
	}
	return nil
}

func (c *conn) Close() error {
	defer c.pool.remove(c)
	defer c.link.close()
	if c.inTransaction() && c.keepsTransaction { // as after SetConnMaxLifetime
		c.pool.lose(c.tx, true)
	}
	return boundTx{c, c.lastContext}.Rollback()
}

// Prepare looks at its caller now, because sql.DB and sql.Conn return the same type of statement.
func (c *conn) Prepare(query string) (driver.Stmt, error) {
	throughPool := calledThroughPool()
	return c.prepare(query, func() bool { return throughPool })
}

func (c *conn) PrepareContext(_ context.Context, query string) (driver.Stmt, error) {
	return c.Prepare(query)
}

func (c *conn) ExecContext(ctx context.Context, query string, arguments []driver.NamedValue) (driver.Result, error) {
	s, err := c.prepare(query, calledThroughPool)
	if err != nil {
		return nil, err
	}
	return s.ExecContext(ctx, arguments)
}

func (c *conn) QueryContext(ctx context.Context, query string, arguments []driver.NamedValue) (driver.Rows, error) {
	s, err := c.prepare(query, calledThroughPool)
	if err != nil {
		return nil, err
	}
	return s.QueryContext(ctx, arguments)
}

func (c *conn) prepare(query string, throughPool func() bool) (*stmt, error) {
	if c.pool.noticeGORM(query) == gormOpen && c.transactionMode == readCommitted {
		return nil, newError(nameMisuse, stockGORMAdvice)
	}
	statements, err := parseScript(query)
	return &stmt{c, statements, throughPool}, err
}

// start precedes each call of the application that finds no open transaction.
func (c *conn) start(ctx context.Context) error {
	c.keepsTransaction = false
	return c.restoreForeignKeys(ctx)
}

func (c *conn) Begin() (driver.Tx, error) { return c.BeginTx(context.Background(), driver.TxOptions{}) }

// BeginTx accepts every isolation level, because a serializable transaction satisfies all. Only the URL can select
// READ COMMITTED, because programs that ask for sql.LevelReadCommitted have always had a serializable transaction.
func (c *conn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	if !c.inTransaction() {
		if err := c.start(ctx); err != nil {
			return nil, err
		}
	}
	mode := c.transactionMode
	if mode == "" {
		mode = c.defaultMode()
	}
	if retries, ok := ctx.Value(retriesKey{}).(*patience); ok {
		retries.timeout = c.failoverTimeout
		if mode == "deferred" || mode == readCommitted {
			mode = "immediate"
		}
	}
	if mode == readCommitted {
		mode = "read committed"
		if sql.IsolationLevel(options.Isolation) > sql.LevelReadCommitted || callerNeedsWriteLock() {
			mode = "immediate"
		}
	}
	if options.ReadOnly {
		mode = "transaction readonly"
	}
	return boundTx{c, ctx}, c.run(ctx, "BEGIN "+upper(mode))
}

// boundTx ends the connection's transaction within the context that began it.
type boundTx struct {
	conn *conn
	ctx  context.Context
}

// Commit rolls back after a failure, because database/sql takes the transaction for ended.
func (t boundTx) Commit() error {
	err := t.conn.run(t.ctx, "COMMIT")
	if err != nil {
		_ = t.Rollback()
	}
	return err
}

func (t boundTx) Rollback() error {
	if !t.conn.inTransaction() {
		return nil
	}
	return t.conn.run(t.ctx, "ROLLBACK")
}

// stmt may have several statements. They run in turn until one fails, and the result is that of the last.
type stmt struct {
	conn        *conn
	statements  []*statement
	throughPool func() bool
}

func (s *stmt) Close() error { return nil }

func (s *stmt) NumInput() int { return -1 }

func (s *stmt) ExecContext(ctx context.Context, arguments []driver.NamedValue) (driver.Result, error) {
	last, err := s.run(ctx, arguments)
	if err != nil {
		return nil, err
	}
	last.values.close()
	return last, nil
}

func (s *stmt) QueryContext(ctx context.Context, arguments []driver.NamedValue) (driver.Rows, error) {
	last, err := s.run(ctx, arguments)
	if err != nil {
		return nil, err
	}
	return &rows{reply: last, scansAny: s.conn.scansAny, parsesAllTimes: s.conn.parsesAllTimes}, nil
}

func (s *stmt) Exec(values []driver.Value) (driver.Result, error) {
	return s.ExecContext(context.Background(), unnamed(values))
}

func (s *stmt) Query(values []driver.Value) (driver.Rows, error) {
	return s.QueryContext(context.Background(), unnamed(values))
}

func (s *stmt) run(ctx context.Context, arguments []driver.NamedValue) (*reply, error) {
	c := s.conn
	c.lastContext = ctx
	bodies, err := bind(s.statements, arguments)
	if err != nil {
		return nil, err
	}
	if c.inTransaction() {
		return s.runEach(ctx, bodies)
	}
	risksForeignKeys := false
	if err = c.start(ctx); err == nil {
		risksForeignKeys, err = c.beforeScript(ctx, s.statements)
	}
	if err != nil {
		return nil, err
	}
	last, err := s.runEach(ctx, bodies)
	if risksForeignKeys {
		c.afterScript(s.statements, err != nil)
	}
	if err == nil && c.inTransaction() && s.throughPool() {
		if c.keepsTransaction = c.singleConnection; !c.keepsTransaction {
			last.values.close()
			c.pool.lose(c.tx, false)
			err = newError(nameMisuse, "the SQL left a transaction open, which was rolled back, because the next "+
				"statement may use another connection of the pool; "+transactionAdvice)
		}
	}
	if err != nil { // or the pool's next user would continue a transaction that the script began
		_ = boundTx{c, ctx}.Rollback()
	}
	return last, err
}

func (s *stmt) runEach(ctx context.Context, bodies [][]byte) (last *reply, err error) {
	last = &reply{}
	for i := 0; err == nil && i < len(bodies); i++ {
		last.values.close()
		last, err = s.runOne(ctx, s.statements[i], bodies[i])
	}
	return last, err
}

func (s *stmt) runOne(ctx context.Context, statement *statement, body []byte) (*reply, error) {
	if !s.conn.inTransaction() {
		if intercepted, err := s.conn.pool.intercept(statement, s.throughPool, s.conn.singleConnection); intercepted {
			return &reply{}, err
		}
	}
	return s.conn.executeGuarded(ctx, statement, body)
}

func unnamed(values []driver.Value) []driver.NamedValue {
	arguments := make([]driver.NamedValue, len(values))
	for i, value := range values {
		arguments[i].Value = value
	}
	return arguments
}

// retriesKey marks the context of RunTransaction. Its value gets the connection's failover_timeout.
type retriesKey struct{}

// RunTransaction calls the function in a transaction and commits it. It takes the write lock first, unless
// transaction_mode is concurrent. After a retryable error it starts again, until failover_timeout has passed. The
// function must therefore have no effect outside of the database.
func RunTransaction(ctx context.Context, db *sql.DB, function func(*sql.Tx) error) error {
	retries := &patience{ctx: ctx}
	attempt := func() error {
		tx, err := db.BeginTx(context.WithValue(ctx, retriesKey{}, retries), nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if err := function(tx); err != nil {
			return err
		}
		return tx.Commit()
	}
	for {
		err := attempt()
		if !IsRetryable(err) {
			return err
		}
		if retries.wait("") != nil {
			return fmt.Errorf("no time is left to retry the transaction: %w", err)
		}
	}
}
