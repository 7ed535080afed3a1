package rqlitepp.hibernate;

import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Set;
import java.util.TreeSet;
import java.util.logging.Logger;
import org.hibernate.HibernateException;
import org.hibernate.boot.Metadata;
import org.hibernate.boot.spi.BootstrapContext;
import org.hibernate.community.dialect.SQLiteDialect;
import org.hibernate.dialect.Dialect;
import org.hibernate.engine.jdbc.connections.spi.JdbcConnectionAccess;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.integrator.spi.Integrator;
import org.hibernate.mapping.Column;

/**
 * In READ COMMITTED, refuses a dialect that drops FOR UPDATE, and warns about tables that reuse IDs. It also tells our
 * dialect the settings of the connection. Hibernate loads this class as a service, whichever dialect it has chosen.
 */
public final class StartupChecks implements Integrator {
    private static final Logger LOG = Logger.getLogger("rqlitepp");

    @Override
    public void integrate(Metadata metadata, BootstrapContext context, SessionFactoryImplementor factory) {
        Dialect dialect = metadata.getDatabase().getDialect();
        if (!(dialect instanceof SQLiteDialect)) {
            return;
        }
        JdbcConnectionAccess access = factory.getJdbcServices().getBootstrapJdbcConnectionAccess();
        try {
            Connection connection = access.obtainConnection();
            try {
                check(connection, metadata, dialect);
            } finally {
                access.releaseConnection(connection);
            }
        } catch (SQLException | UnsupportedOperationException e) { // an application may start without its database
            LOG.warning("cannot check that the dialect and the tables suit the transaction mode: " + e.getMessage());
        }
    }

    private static void check(Connection connection, Metadata metadata, Dialect dialect) throws SQLException {
        DatabaseMetaData driver = connection.getMetaData();
        if (dialect instanceof RqliteDialect ours) {
            ours.storesText = String.valueOf(driver.getURL()).contains("compatibility=postgresql");
        }
        if (!driver.getDriverName().startsWith("rqlite++")
                || driver.getDefaultTransactionIsolation() != Connection.TRANSACTION_READ_COMMITTED) {
            return;
        }
        if (!(dialect instanceof RqliteDialect ours)) {
            throw new HibernateException(dialect.getClass().getName() + " drops FOR UPDATE, which "
                    + "transaction_mode=read_committed depends on; set hibernate.dialect to "
                    + RqliteDialect.class.getName() + ", or use transaction_mode=immediate");
        }
        try (Statement statement = connection.createStatement()) {
            ResultSet setting = statement.execute("PRAGMA row_locks") ? statement.getResultSet() : null;
            ours.hasRowLocks = setting != null && setting.next() && setting.getBoolean(1);
        }
        Set<String> tables = tablesWithoutAutoincrement(connection);
        metadata.collectTableMappings().stream()
                .filter(table -> table.getColumns().stream().anyMatch(Column::isIdentity))
                .filter(table -> tables.contains(table.getName()))
                .forEach(table -> LOG.warning("the table " + table.getName() + " can give a new row the ID of a "
                        + "deleted one, so an update in READ COMMITTED can change the wrong row; declare its key as "
                        + "INTEGER PRIMARY KEY AUTOINCREMENT"));
    }

    private static Set<String> tablesWithoutAutoincrement(Connection connection) throws SQLException {
        Set<String> tables = new TreeSet<>(String.CASE_INSENSITIVE_ORDER);
        try (Statement statement = connection.createStatement(); ResultSet rows = statement.executeQuery(
                "SELECT name FROM sqlite_schema WHERE type = 'table' AND sql NOT LIKE '%AUTOINCREMENT%'")) {
            while (rows.next()) {
                tables.add(rows.getString(1));
            }
        }
        if (!connection.getAutoCommit()) {
            connection.rollback();
        }
        return tables;
    }
}
