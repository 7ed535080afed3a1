package rqlitepp;

import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.DriverPropertyInfo;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.util.Properties;
import java.util.logging.Logger;

/**
 * The JDBC driver for {@code jdbc:rqlite://USER:PASSWORD@HOST1:4001,HOST2:4001,HOST3:4001/DATABASE}.
 *
 * <p>When a node fails, nothing is lost or applied twice, and a statement in auto-commit mode succeeds. An open
 * transaction is replayed on another node, or fails with SQLSTATE 40001; see {@link Transactions}.
 */
public final class Driver implements java.sql.Driver {
    /** The number of the release, which is the major version. */
    static final int RELEASE = 7;

    static {
        try {
            DriverManager.registerDriver(new Driver());
        } catch (SQLException e) {
            throw new ExceptionInInitializerError(e);
        }
    }

    @Override
    public Connection connect(String url, Properties properties) throws SQLException {
        if (!acceptsURL(url)) {
            return null;
        }
        Settings settings = new Settings(url, properties == null ? new Properties() : properties);
        return new JdbcConnection(settings, DriverManager.getLoginTimeout());
    }

    @Override
    public boolean acceptsURL(String url) {
        return url != null && url.strip().matches("(?is)jdbc:rqlites?:.*");
    }

    @Override
    public DriverPropertyInfo[] getPropertyInfo(String url, Properties properties) {
        return Settings.OPTIONS.stream().map(name -> new DriverPropertyInfo(name, null))
                .toArray(DriverPropertyInfo[]::new);
    }

    @Override
    public int getMajorVersion() {
        return RELEASE;
    }

    @Override
    public int getMinorVersion() {
        return 0;
    }

    @Override
    public boolean jdbcCompliant() {
        return false;
    }

    @Override
    public Logger getParentLogger() throws SQLFeatureNotSupportedException {
        return Logger.getLogger("rqlitepp");
    }
}
