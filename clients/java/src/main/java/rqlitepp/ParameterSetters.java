package rqlitepp;

import java.io.IOException;
import java.io.InputStream;
import java.io.Reader;
import java.io.StringWriter;
import java.math.BigDecimal;
import java.net.URL;
import java.sql.Array;
import java.sql.Blob;
import java.sql.Clob;
import java.sql.Date;
import java.sql.JDBCType;
import java.sql.NClob;
import java.sql.PreparedStatement;
import java.sql.Ref;
import java.sql.RowId;
import java.sql.SQLException;
import java.sql.SQLType;
import java.sql.SQLXML;
import java.sql.Time;
import java.sql.Timestamp;
import java.sql.Types;
import java.util.Calendar;

/** Every setter in terms of three. Without compatibility=postgresql, the Java type alone decides what is stored. */
interface ParameterSetters extends PreparedStatement {
    /** Null as the calendar means the JVM's zone. */
    void bind(int index, Object value, Calendar calendar) throws SQLException;

    // Values.
    @Override default void setNull(int index, int type) throws SQLException { setObject(index, null); }
    @Override default void setBoolean(int index, boolean value) throws SQLException { setObject(index, value); }
    @Override default void setByte(int index, byte value) throws SQLException { setObject(index, value); }
    @Override default void setShort(int index, short value) throws SQLException { setObject(index, value); }
    @Override default void setInt(int index, int value) throws SQLException { setObject(index, value); }
    @Override default void setLong(int index, long value) throws SQLException { setObject(index, value); }
    @Override default void setFloat(int index, float value) throws SQLException { setObject(index, value); }
    @Override default void setDouble(int index, double value) throws SQLException { setObject(index, value); }
    @Override default void setBigDecimal(int index, BigDecimal value) throws SQLException { setObject(index, value); }
    @Override default void setString(int index, String value) throws SQLException { setObject(index, value); }
    @Override default void setBytes(int index, byte[] value) throws SQLException { setObject(index, value); }
    @Override default void setDate(int index, Date value) throws SQLException { setObject(index, value); }
    @Override default void setTime(int index, Time value) throws SQLException { setObject(index, value); }
    @Override default void setTimestamp(int index, Timestamp value) throws SQLException { setObject(index, value); }
    @Override default void setObject(int index, Object value, int type) throws SQLException {
        setObject(index, value, type, -1);
    }
    @Override default void setBlob(int index, Blob value) throws SQLException { setObject(index, value); }
    @Override default void setClob(int index, Clob value) throws SQLException { setObject(index, value); }
    @Override default void setDate(int index, Date value, Calendar calendar) throws SQLException {
        bind(index, value, calendar);
    }
    @Override default void setTime(int index, Time value, Calendar calendar) throws SQLException {
        bind(index, value, calendar);
    }
    @Override default void setTimestamp(int index, Timestamp value, Calendar calendar) throws SQLException {
        bind(index, value, calendar);
    }
    @Override default void setNull(int index, int type, String typeName) throws SQLException { setObject(index, null); }
    @Override default void setNString(int index, String value) throws SQLException { setObject(index, value); }
    @Override default void setNClob(int index, NClob value) throws SQLException { setObject(index, value); }
    @Override default void setObject(int index, Object value, SQLType type) throws SQLException {
        setObject(index, value, type, -1);
    }
    @Override default void setObject(int index, Object value, SQLType type, int scale) throws SQLException {
        setObject(index, value, type instanceof JDBCType known ? known.getVendorTypeNumber() : Types.OTHER, scale);
    }

    // Streams, which are read at once.
    @Override default void setAsciiStream(int index, InputStream value, int length) throws SQLException {
        setObject(index, ascii(value, length));
    }
    @Override default void setBinaryStream(int index, InputStream value, int length) throws SQLException {
        setObject(index, read(value, length));
    }
    @Override default void setCharacterStream(int index, Reader value, int length) throws SQLException {
        setObject(index, read(value, length));
    }
    @Override default void setNCharacterStream(int index, Reader value, long length) throws SQLException {
        setObject(index, read(value, length));
    }
    @Override default void setClob(int index, Reader value, long length) throws SQLException {
        setObject(index, read(value, length));
    }
    @Override default void setBlob(int index, InputStream value, long length) throws SQLException {
        setObject(index, read(value, length));
    }
    @Override default void setNClob(int index, Reader value, long length) throws SQLException {
        setObject(index, read(value, length));
    }
    @Override default void setAsciiStream(int index, InputStream value, long length) throws SQLException {
        setObject(index, ascii(value, length));
    }
    @Override default void setBinaryStream(int index, InputStream value, long length) throws SQLException {
        setObject(index, read(value, length));
    }
    @Override default void setCharacterStream(int index, Reader value, long length) throws SQLException {
        setObject(index, read(value, length));
    }
    @Override default void setAsciiStream(int index, InputStream value) throws SQLException {
        setObject(index, ascii(value, Long.MAX_VALUE));
    }
    @Override default void setBinaryStream(int index, InputStream value) throws SQLException {
        setObject(index, read(value, Long.MAX_VALUE));
    }
    @Override default void setCharacterStream(int index, Reader value) throws SQLException {
        setObject(index, read(value, Long.MAX_VALUE));
    }
    @Override default void setNCharacterStream(int index, Reader value) throws SQLException {
        setObject(index, read(value, Long.MAX_VALUE));
    }
    @Override default void setClob(int index, Reader value) throws SQLException {
        setObject(index, read(value, Long.MAX_VALUE));
    }
    @Override default void setBlob(int index, InputStream value) throws SQLException {
        setObject(index, read(value, Long.MAX_VALUE));
    }
    @Override default void setNClob(int index, Reader value) throws SQLException {
        setObject(index, read(value, Long.MAX_VALUE));
    }

    // Not supported.
    @Override @Deprecated default void setUnicodeStream(int index, InputStream value, int length) throws SQLException {
        throw Failure.unsupported("setUnicodeStream");
    }
    @Override default void setRef(int index, Ref value) throws SQLException { throw Failure.unsupported("setRef"); }
    @Override default void setArray(int index, Array value) throws SQLException {
        throw Failure.unsupported("setArray");
    }
    @Override default void setURL(int index, URL value) throws SQLException { throw Failure.unsupported("setURL"); }
    @Override default void setRowId(int index, RowId value) throws SQLException {
        throw Failure.unsupported("setRowId");
    }
    @Override default void setSQLXML(int index, SQLXML value) throws SQLException {
        throw Failure.unsupported("setSQLXML");
    }

    private static byte[] read(InputStream in, long length) throws SQLException {
        try {
            return in == null ? null : in.readNBytes((int) Math.min(length, Integer.MAX_VALUE));
        } catch (IOException e) {
            throw new SQLException("cannot read the parameter", "22000", e);
        }
    }

    private static String ascii(InputStream in, long length) throws SQLException {
        return in == null ? null : Values.text(read(in, length));
    }

    private static String read(Reader in, long length) throws SQLException {
        if (in == null) {
            return null;
        }
        try (StringWriter text = new StringWriter()) {
            in.transferTo(text);
            return text.getBuffer().substring(0, (int) Math.min(length, text.getBuffer().length()));
        } catch (IOException e) {
            throw new SQLException("cannot read the parameter", "22000", e);
        }
    }
}
