package rqlitepp.spring;

import java.sql.Connection;
import java.sql.JDBCType;
import java.sql.Timestamp;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import org.springframework.data.convert.ConverterBuilder;
import org.springframework.data.jdbc.core.dialect.DialectResolver.JdbcDialectProvider;
import org.springframework.data.jdbc.core.dialect.JdbcDialect;
import org.springframework.data.jdbc.core.dialect.JdbcPostgresDialect;
import org.springframework.data.jdbc.core.mapping.JdbcValue;
import org.springframework.data.relational.core.dialect.AbstractDialect;
import org.springframework.data.relational.core.dialect.Dialect;
import org.springframework.data.relational.core.dialect.LimitClause;
import org.springframework.data.relational.core.dialect.LockClause;
import org.springframework.jdbc.core.JdbcOperations;

/** Spring Data JDBC has no dialect for SQLite. It loads this one as a provider, and asks it about each data source. */
public final class DataJdbcDialect extends AbstractDialect implements JdbcDialect, JdbcDialectProvider {
    private static final LimitClause LIMIT = new LimitClause() {
        @Override public String getLimit(long limit) { return "LIMIT " + limit; }
        @Override public String getOffset(long offset) { return getLimitOffset(-1, offset); }
        @Override public String getLimitOffset(long limit, long offset) { return "LIMIT " + offset + ", " + limit; }
        @Override public Position getClausePosition() { return Position.AFTER_ORDER_BY; }
    };

    @Override
    public Optional<Dialect> getDialect(JdbcOperations jdbc) {
        String driver = jdbc.execute((Connection connection) -> connection.getMetaData().getDriverName());
        return driver.startsWith("rqlite++") ? Optional.of(this) : Optional.empty();
    }

    @Override public LimitClause limit() { return LIMIT; }
    @Override public LockClause lock() { return JdbcPostgresDialect.INSTANCE.lock(); }
    /** The name selects the syntax of an upsert. */
    @Override public String getName() { return "Postgres"; }

    /** They read both encodings of the driver. Spring would write a date and a time of day as timestamps. */
    @Override
    public Collection<Object> getConverters() {
        return List.of(
                ConverterBuilder.writing(LocalDate.class, JdbcValue.class, day -> JdbcValue.of(day, JDBCType.DATE)),
                ConverterBuilder.writing(LocalTime.class, JdbcValue.class, time -> JdbcValue.of(time, JDBCType.TIME)),
                ConverterBuilder.reading(Number.class, Boolean.class, number -> number.longValue() != 0),
                ConverterBuilder.reading(Number.class, Instant.class, millis -> timestamp(millis).toInstant()),
                ConverterBuilder.reading(Number.class, LocalDateTime.class, ms -> timestamp(ms).toLocalDateTime()),
                ConverterBuilder.reading(String.class, LocalTime.class, LocalTime::parse),
                ConverterBuilder.reading(String.class, OffsetDateTime.class, OffsetDateTime::parse),
                ConverterBuilder.reading(
                        Timestamp.class, OffsetDateTime.class, time -> time.toInstant().atOffset(ZoneOffset.UTC)));
    }

    private static Timestamp timestamp(Number millis) {
        return new Timestamp(millis.longValue());
    }
}
