package rqlitepp.hibernate;

import jakarta.persistence.Timeout;
import java.sql.Types;
import java.util.TimeZone;
import org.hibernate.LockMode;
import org.hibernate.LockOptions;
import org.hibernate.Timeouts;
import org.hibernate.community.dialect.SQLiteDialect;
import org.hibernate.community.dialect.identity.SQLiteIdentityColumnSupport;
import org.hibernate.dialect.DatabaseVersion;
import org.hibernate.dialect.RowLockStrategy;
import org.hibernate.dialect.identity.IdentityColumnSupport;
import org.hibernate.dialect.lock.PessimisticLockStyle;
import org.hibernate.dialect.lock.internal.LockingSupportSimple;
import org.hibernate.dialect.lock.spi.ConnectionLockTimeoutStrategy;
import org.hibernate.dialect.lock.spi.LockTimeoutType;
import org.hibernate.dialect.lock.spi.LockingSupport;
import org.hibernate.dialect.lock.spi.OuterJoinLockingType;
import org.hibernate.engine.jdbc.dialect.spi.DialectResolutionInfo;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.mapping.PrimaryKey;
import org.hibernate.mapping.Table;
import org.hibernate.sql.ast.SqlAstTranslator;
import org.hibernate.sql.ast.SqlAstTranslatorFactory;
import org.hibernate.sql.ast.internal.NonLockingClauseStrategy;
import org.hibernate.sql.ast.internal.PessimisticLockKind;
import org.hibernate.sql.ast.spi.LockingClauseStrategy;
import org.hibernate.sql.ast.spi.StandardSqlAstTranslatorFactory;
import org.hibernate.sql.ast.tree.Statement;
import org.hibernate.sql.ast.tree.select.QuerySpec;
import org.hibernate.sql.exec.spi.JdbcOperation;
import org.hibernate.tool.schema.internal.StandardTableExporter;
import org.hibernate.tool.schema.spi.Exporter;

/**
 * SQLite's dialect with what transaction_mode=read_committed needs: a pessimistic lock becomes FOR UPDATE, and an
 * identity column never reuses an ID. It also enables {@link IdentityKeys} and {@link RqliteTranslator}.
 */
public class RqliteDialect extends SQLiteDialect {
    /** The clause covers any join, and has no timeout of its own. */
    private static final LockingSupport LOCKING = new LockingSupportSimple(PessimisticLockStyle.CLAUSE,
            LockTimeoutType.NONE, OuterJoinLockingType.FULL, ConnectionLockTimeoutStrategy.NONE);

    private static final IdentityColumnSupport IDENTITY = new SQLiteIdentityColumnSupport() {
        /** Hibernate omits the type if the statement so far, converted to lower case, already contains this text. */
        @Override
        public String getIdentityColumnString(int type) {
            return "INTEGER";
        }

        /** For HQL's insert into an entity with several tables. */
        @Override
        public String appendIdentitySelectToInsert(String column, String insert) {
            return insert + " returning " + column;
        }
    };

    /** Whether the driver has compatibility=postgresql, as {@link StartupChecks} has found it. */
    volatile boolean storesText;

    /** As {@link StartupChecks} has found it. Without row locks, the server would refuse NOWAIT. */
    volatile boolean hasRowLocks;

    private final Exporter<Table> tableExporter = new StandardTableExporter(this) {
        @Override
        protected String primaryKeyString(PrimaryKey key) {
            String constraint = super.primaryKeyString(key);
            boolean isIdentity = key.getColumnSpan() == 1 && key.getColumn(0).isIdentity()
                    && IdentityKeys.hasRowid(key.getTable());
            return isIdentity ? constraint.substring(0, constraint.length() - 1) + " autoincrement)" : constraint;
        }
    };

    /** For an application that does not let Hibernate connect at startup. RETURNING needs this version. */
    public RqliteDialect() {
        super(DatabaseVersion.make(3, 35));
    }

    public RqliteDialect(DialectResolutionInfo info) {
        super(info);
    }

    @Override
    public LockingSupport getLockingSupport() {
        return LOCKING;
    }

    @Override
    public String getForUpdateString() {
        return " for update";
    }

    @Override
    public String getWriteLockString(Timeout timeout) {
        return getWriteLockString("", timeout);
    }

    /** As with PostgreSQL, the lock does not block a transaction that inserts a child of the row. */
    @Override
    public String getWriteLockString(String aliases, Timeout timeout) {
        return " for no key update" + lockOptions(aliases, timeout);
    }

    @Override
    public String getReadLockString(Timeout timeout) {
        return getReadLockString("", timeout);
    }

    @Override
    public String getReadLockString(String aliases, Timeout timeout) {
        return " for share" + lockOptions(aliases, timeout);
    }

    private String lockOptions(String aliases, Timeout timeout) {
        return (aliases.isEmpty() ? "" : " of " + aliases) + switch (timeout.milliseconds()) {
            case Timeouts.SKIP_LOCKED_MILLI -> " skip locked";
            case Timeouts.NO_WAIT_MILLI -> hasRowLocks ? " nowait" : "";
            default -> "";
        };
    }

    @Override
    @SuppressWarnings("removal") // the method that it overrides has this parameter
    public LockingClauseStrategy getLockingClauseStrategy(QuerySpec query, LockOptions options) {
        if (options == null || !options.getLockMode().isPessimistic()) {
            return NonLockingClauseStrategy.NON_CLAUSE_STRATEGY;
        }
        PessimisticLockKind kind = options.getLockMode() == LockMode.PESSIMISTIC_READ
                ? PessimisticLockKind.SHARE : PessimisticLockKind.UPDATE;
        return buildLockingClauseStrategy(kind, RowLockStrategy.TABLE, options, query.getRootPathsForLocking());
    }

    @Override
    public SqlAstTranslatorFactory getSqlAstTranslatorFactory() {
        return new StandardSqlAstTranslatorFactory() {
            @Override
            protected <T extends JdbcOperation> SqlAstTranslator<T> buildTranslator(
                    SessionFactoryImplementor factory, Statement statement) {
                return new RqliteTranslator<>(factory, statement, new Times(storesText, TimeZone.getDefault()));
            }
        };
    }

    /** For {@code @CurrentTimestamp}. The driver gives the keyword milliseconds if it has the option. */
    @Override
    public String currentTimestamp() {
        return storesText ? "current_timestamp" : super.currentTimestamp();
    }

    @Override
    public IdentityColumnSupport getIdentityColumnSupport() {
        return IDENTITY;
    }

    /** It saves a request. last_insert_rowid() would also return a wrong ID if the key is not an INTEGER. */
    @Override
    public boolean supportsInsertReturning() {
        return true;
    }

    @Override
    public boolean supportsInsertReturningRowId() {
        return false;
    }

    @Override
    public boolean supportsUpdateReturning() {
        return false;
    }

    @Override
    public Exporter<Table> getTableExporter() {
        return tableExporter;
    }

    /** For schema validation: an identity column must be declared as INTEGER, which has 64 bits. */
    @Override
    public boolean equivalentTypes(int first, int second) {
        return super.equivalentTypes(first, second)
                || first == Types.BIGINT && second == Types.INTEGER || first == Types.INTEGER && second == Types.BIGINT;
    }
}
