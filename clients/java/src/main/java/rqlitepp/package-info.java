/**
 * A JDBC driver for rqlite++ that continues when a node fails.
 *
 * <p>Connect through {@link java.sql.DriverManager} or {@link rqlitepp.DataSource}, with every voter in the URL:
 * {@code jdbc:rqlites://USER:SECRET@db1,db2,db3/DATABASE?ca=ca.pem&edition=2&transaction_mode=immediate}.
 * Statements are in SQLite's dialect. Give each thread its own connection, normally from a pool.
 *
 * <pre>{@code
 * try (var db = new DataSource(url).getConnection(); var statement = db.createStatement()) {
 *     statement.execute("CREATE TABLE IF NOT EXISTS orders(id INTEGER PRIMARY KEY, item TEXT)");
 *     int count = Transactions.run(db, tx -> {
 *         try (var insert = tx.prepareStatement("INSERT INTO orders(item) VALUES(?)")) {
 *             insert.setString(1, "teapot");
 *             return insert.executeUpdate();
 *         }
 *     });
 *     System.out.println(count); // prints 1
 * }
 * }</pre>
 *
 * <p>After SQLSTATE 40001, nothing was committed, and {@link rqlitepp.Transactions#run} runs the transaction again.
 * After 08007, the outcome is unknown: check the data through the same connection before you repeat the write.
 */
package rqlitepp;
