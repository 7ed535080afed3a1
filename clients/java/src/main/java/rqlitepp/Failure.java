package rqlitepp;

import java.sql.SQLDataException;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.SQLIntegrityConstraintViolationException;
import java.sql.SQLInvalidAuthorizationSpecException;
import java.sql.SQLNonTransientConnectionException;
import java.sql.SQLTimeoutException;
import java.sql.SQLTransactionRollbackException;
import java.sql.SQLTransientConnectionException;
import java.util.List;
import java.util.Map;

/** An error of the protocol. The application gets it as a standard {@link SQLException}. */
final class Failure extends Exception {
    static final String ABORTED = "TRANSACTION_ABORTED";
    static final String UNKNOWN = "OUTCOME_UNKNOWN";
    static final String UNAVAILABLE = "SQLITE_CANTOPEN";
    static final String INTERRUPTED = "SQLITE_INTERRUPT";
    /** The token is too old for the server to rule out a duplicate. */
    static final String STALE = "STALE";
    static final String UNCLAIMED = "UNCLAIMED";
    static final String RETRYABLE_STATE = "40001";

    private static final long serialVersionUID = 1;
    /** SQLite's primary result codes, from 1. */
    private static final List<String> CODES = List.of(("ERROR INTERNAL PERM ABORT BUSY LOCKED NOMEM READONLY INTERRUPT "
            + "IOERR CORRUPT NOTFOUND FULL CANTOPEN PROTOCOL EMPTY SCHEMA TOOBIG CONSTRAINT MISMATCH MISUSE NOLFS AUTH "
            + "FORMAT RANGE NOTADB").split(" "));
    private static final Map<String, String> CONSTRAINT_STATES = Map.of(
            "NOTNULL", "23502", "FOREIGNKEY", "23503", "UNIQUE", "23505", "PRIMARYKEY", "23505", "CHECK", "23514");

    enum Kind {
        /** From the server, or final for another reason. */
        REPORTED,
        /** A node may have received the request, but there is no complete response. */
        LOST,
        /** The driver has stopped trying, because of a timeout or a cancellation. */
        GAVE_UP
    }

    final Kind kind;
    final String name;
    final String abortCause;

    private Failure(Kind kind, String name, String abortCause, String message) {
        super(message, null, false, false);
        this.kind = kind;
        this.name = name;
        this.abortCause = abortCause;
    }

    static Failure named(String name, String message) {
        return new Failure(Kind.REPORTED, name, "", message);
    }

    static Failure lost(String why) {
        return new Failure(Kind.LOST, UNKNOWN, "", why);
    }

    static Failure gaveUp(String name, String message) {
        return new Failure(Kind.GAVE_UP, name, "", message);
    }

    static Failure aborted(String cause, String message) {
        return new Failure(Kind.REPORTED, ABORTED, cause, message);
    }

    static Failure wrongEdition(String message) {
        return new Failure(Kind.REPORTED, UNAVAILABLE, "edition", message);
    }

    /** It is LOST, and a node has reported that only a silent member can have the request. */
    static Failure unclaimed(String why) {
        return new Failure(Kind.LOST, UNCLAIMED, "", why);
    }

    boolean isWrongEdition() {
        return abortCause.equals("edition");
    }

    static boolean isReplayed(String cause) {
        return cause.equals("failover") || cause.equals("disconnect");
    }

    /** The cause is an OutOfMemoryError, or the failure of a {@link Spool}. */
    static Failure outOfSpace(Throwable cause) {
        return cause instanceof OutOfMemoryError
                ? named("SQLITE_NOMEM", "the Java heap is too small for the result; raise -Xmx or read smaller values")
                : named("SQLITE_IOERR", "cannot read the result's file in java.io.tmpdir: " + cause.getMessage());
    }

    /**
     * HikariCP would close the connection on Release 4's SQLSTATE 0A000, although frameworks expect to fall back and
     * continue. The option is a system property, because many callers have no connection.
     */
    static SQLException unsupported(String what) {
        String state = System.getProperty("rqlitepp.unsupported_sqlstate", "HYC00");
        return new SQLFeatureNotSupportedException(what + " is not supported", state);
    }

    boolean isRetryableAbort() {
        return isReplayed(abortCause) || abortCause.equals("unavailable") || abortCause.equals("conflict");
    }

    SQLException toSqlException() {
        String message = "[" + name + "] " + getMessage();
        if (name.equals(ABORTED)) {
            return new SQLTransactionRollbackException(message, isRetryableAbort() ? RETRYABLE_STATE : "40000");
        }
        if (name.equals(UNKNOWN)) {
            return new SQLNonTransientConnectionException(message, "08007");
        }
        String[] parts = name.split("_");
        String primary = parts.length > 1 ? parts[1] : "";
        int code = Math.max(CODES.indexOf(primary), 0) + 1;
        return switch (primary) {
            case "BUSY" -> new SQLTransactionRollbackException(message, RETRYABLE_STATE, code);
            case "CONSTRAINT" -> new SQLIntegrityConstraintViolationException(
                    message, CONSTRAINT_STATES.getOrDefault(parts[parts.length - 1], "23000"), code);
            case "INTERRUPT" -> new SQLTimeoutException(message, "57014", code);
            case "CANTOPEN" -> kind == Kind.GAVE_UP ? new SQLTransientConnectionException(message, "08001", code)
                    : new SQLNonTransientConnectionException(message, "08004", code);
            case "AUTH" -> new SQLInvalidAuthorizationSpecException(message, "28000", code);
            case "TOOBIG", "MISMATCH" -> new SQLDataException(message, "22000", code);
            default -> new SQLException(message, "HY000", code);
        };
    }
}
