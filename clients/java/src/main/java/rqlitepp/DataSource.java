package rqlitepp;

import java.io.PrintWriter;
import java.io.Serializable;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Objects;
import java.util.Properties;
import java.util.logging.Logger;

/** A JavaBean that opens connections to a URL of {@link Driver}. It is thread-safe, and does not pool them. */
public final class DataSource implements javax.sql.DataSource, Unwrappable, Serializable {
    private static final long serialVersionUID = 1;

    private volatile String url;
    private volatile String user;
    private volatile String password;
    private volatile int loginTimeout;
    private transient volatile PrintWriter logWriter;

    /** For containers, which then call {@link #setUrl}. */
    public DataSource() {
    }

    /** Takes a URL of {@link Driver}, which is checked when a connection is opened. */
    public DataSource(String url) {
        this.url = url;
    }

    @Override
    public Connection getConnection() throws SQLException {
        return getConnection(user, password);
    }

    /** The arguments override the URL, unless they are null or empty. */
    @Override
    public Connection getConnection(String otherUser, String otherPassword) throws SQLException {
        if (url == null) {
            throw Settings.invalid("the data source has no URL; call setUrl()");
        }
        Properties properties = new Properties();
        properties.put("user", Objects.toString(otherUser, ""));
        properties.put("password", Objects.toString(otherPassword, ""));
        JdbcConnection connection = new JdbcConnection(new Settings(url, properties), loginTimeout);
        if (logWriter != null) {
            connection.warnings.add("setLogWriter() has no effect; the driver uses the logger rqlitepp");
        }
        return connection;
    }

    /** Returns the URL as it was set, including any password. */
    public String getUrl() { return url; }
    /** Sets the URL of later connections. */
    public void setUrl(String value) { url = value; }
    /** Returns the value of {@link #setUser}, not the user in the URL. */
    public String getUser() { return user; }
    /** Overrides the user in the URL. */
    public void setUser(String value) { user = value; }
    /** Overrides the password in the URL. It needs no percent-encoding. */
    public void setPassword(String value) { password = value; }
    @Override public int getLoginTimeout() { return loginTimeout; }
    @Override public void setLoginTimeout(int seconds) { loginTimeout = seconds; }
    @Override public PrintWriter getLogWriter() { return logWriter; }
    @Override public void setLogWriter(PrintWriter writer) { logWriter = writer; }
    @Override public Logger getParentLogger() { return Logger.getLogger("rqlitepp"); }
}
