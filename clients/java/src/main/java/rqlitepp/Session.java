package rqlitepp;

import java.io.UncheckedIOException;
import java.sql.SQLException;
import java.time.Duration;
import rqlitepp.Failure.Kind;

/**
 * One SQL session over POST /db/session, with the retries and replays of docs/design/0028-drivers.md. One thread uses
 * it at a time. Invariants:
 * <ol>
 * <li>A statement of a transaction is never sent twice with the same transaction ID, except COMMIT.
 * <li>A transaction is replayed only if its earlier copy can no longer commit.
 * <li>While {@code aborted} is set, no statement reaches the server.
 * <li>A write whose outcome was reported as unknown cannot take effect after a later one.
 * <li>A pending transaction has no history and has not written, so it can end without a request.
 * </ol>
 */
final class Session {
    private static final Duration CLEANUP_TIME = Duration.ofSeconds(2);
    private static final Duration CLEANUP_TIME_AFTER_CANCEL = Duration.ofMillis(250);
    /** The server can check a write for at least five minutes after it has issued the token. */
    private static final long TOKEN_RENEWAL_NANOS = Duration.ofMinutes(1).toNanos();
    private static final long RECORD_NANOS = Duration.ofMinutes(4).toNanos();
    /** Marks a resend or a replay. */
    private static final String REPEAT = "&repeat";
    private static final String BEGIN_ADVICE =
            "; READ COMMITTED needs Release 6 on every node, so upgrade them or use transaction_mode=immediate";

    private final Settings settings;
    private final Cluster cluster;
    /** A parameter of every request that does not only end a transaction; may be empty. */
    private final String edition;
    private String token = "";
    private Transaction transaction;
    private Failure aborted;
    private long tokenIssued;
    /** Of the latest response. */
    private long term;
    /** With the count, it makes idempotency keys. SecureRandom is too slow for each statement. */
    private final String keyPrefix = Transaction.randomId();
    private long keyCount;
    /** It begins at random, so that it also differs from those of other sessions. */
    private long requestNumber = Long.parseLong(Transaction.randomId().substring(0, 12), 16);
    private UnsettledWrite unsettled;

    /** One with an unknown outcome, which may still arrive. */
    private interface UnsettledWrite {
        void exclude(Deadline deadline) throws Failure;
    }

    Session(Settings settings) throws SQLException {
        this.settings = settings;
        cluster = new Cluster(settings);
        edition = settings.edition == 0 ? "" : "&edition=" + settings.edition;
    }

    boolean inTransaction() {
        return transaction != null || aborted != null;
    }

    /** Applies the settings. Fails unless some node accepts the user, the database and the edition. */
    void open(Deadline deadline) throws Failure {
        String body = settings.foreignKeys == null ? "" : "[\"PRAGMA foreign_keys=" + settings.foreignKeys + "\"]";
        Reply reply = renewToken(deadline, body);
        reply.check();
        if (reply.edition() < settings.edition) {
            throw Failure.wrongEdition("the server is too old for edition=2; upgrade every node, or remove the option");
        }
    }

    /** Only outside of a transaction. The body must be safe to repeat. */
    private Reply renewToken(Deadline deadline, String body) throws Failure {
        while (true) {
            try {
                return accept(request(deadline, body, token, edition, null));
            } catch (Failure e) {
                waitIfLost(deadline, e);
            }
        }
    }

    /** For a statement of the driver's own. */
    void run(Deadline deadline, String text) throws Failure {
        execute(deadline, Sql.split(text).get(0), "[\"" + text + "\"]").check();
    }

    /** The body has more than one element only in a transaction. An error of SQLite is in the reply. */
    Reply execute(Deadline deadline, Sql sql, String body) throws Failure {
        if (aborted != null) {
            return executeAfterAbort(sql);
        }
        if (transaction == null || !transaction.isOnLeader()) {
            cluster.followLeader();
        }
        if (!sql.onlyReads() || settings.level.equals("linearizable") || settings.level.equals("strong")) {
            settle(deadline);
        }
        if (transaction == null && (sql.verb().equals("BEGIN") || sql.verb().equals("SAVEPOINT"))) {
            transaction = new Transaction(token, sql, newIdentity());
        }
        if (transaction == null) {
            Reply reply = autocommit(deadline, sql, body);
            return reply != null ? reply : inOwnTransaction(deadline, sql, body);
        }
        transaction.isConcurrent |= sql.isConcurrent();
        if (sql.isPlain() && !transaction.hasBegun) {
            transaction.hasBegun = true;
            transaction.unsentBegin = body;
            return Reply.NONE;
        }
        if (transaction.hasBegun && !transaction.isOnLeader()) {
            if (sql.verb().equals("BEGIN") || !sql.isPlain()) {
                return inside(deadline, sql, body);
            }
            token = transaction.tokenAfter;
            transaction = null;
            return Reply.NONE;
        }
        if (sql.verb().equals("ROLLBACK")) {
            return rollBack(body);
        }
        return transaction.isCommittedBy(sql) ? commit(deadline, body) : inside(deadline, sql, body);
    }

    private String newIdentity() {
        return "&transaction_id=" + Transaction.randomId() + "&transaction_term=" + term;
    }

    private String replayable() {
        return settings.replay ? "&replayable" : "";
    }

    /** For a statement of a transaction. The leader runs each of its steps only once, so it can be sent again. */
    private Reply requestStep(Deadline deadline, String body, String query) throws Failure {
        while (true) {
            try {
                return request(deadline, body, token, query, null);
            } catch (Failure e) {
                if (!e.name.equals(Failure.UNCLAIMED)) {
                    throw e;
                }
                deadline.waitAfter(e.getMessage());
            }
        }
    }

    private Reply request(Deadline deadline, String body, String session, String query, String key) throws Failure {
        String target = settings.prefix + "/db/session?exact&raft_index&timeout=24h&level=" + settings.level
                + settings.lease + query + "&request_number=" + ++requestNumber
                + (session.isEmpty() ? "" : "&session=" + session);
        Reply reply = null;
        try (Spool response = cluster.send(deadline, target, body, key)) {
            reply = Reply.parse(response, requestNumber, transaction != null && transaction.canRecord(response.size()));
        } catch (UncheckedIOException | OutOfMemoryError e) {
            deadline.responseWasDropped = true;
            throw Failure.outOfSpace(e);
        } finally {
            if (reply == null ? transaction == null : !reply.isOnLeader()) {
                cluster.release();
            }
        }
        term = reply.term();
        cluster.observe(term);
        if (reply.last().code.equals(Failure.UNKNOWN) || reply.cause().equals("unavailable")) {
            cluster.leave();
        }
        if (reply.last().code.equals(Failure.UNKNOWN)) {
            throw Failure.lost(reply.last().error);
        }
        return reply;
    }

    private static void waitIfLost(Deadline deadline, Failure failure) throws Failure {
        if (failure.kind != Kind.LOST) {
            throw failure;
        }
        deadline.waitAfter(failure.getMessage());
    }

    private Reply accept(Reply reply) {
        token = reply.token();
        if (reply.state().equals("none")) {
            transaction = null;
            tokenIssued = System.nanoTime();
        }
        return reply;
    }

    /** Outside of a transaction. Null: no element has taken effect, and they must be executed one by one. */
    Reply executeBatch(Deadline deadline, Sql sql, String body) throws Failure {
        cluster.followLeader();
        settle(deadline);
        try {
            return autocommit(deadline, sql, body);
        } catch (Failure e) {
            if (e.name.equals("SQLITE_ERROR") && e.getMessage().contains("Idempotency-Key only for one statement")) {
                return null; // as from Release 4
            }
            throw e;
        }
    }

    /** Null: it had no effect, because its response is too large to be stored with its key. */
    private Reply autocommit(Deadline deadline, Sql sql, String body) throws Failure {
        String key = keyPrefix + ++keyCount;
        boolean inDoubt = false;
        boolean wasRenewed = false;
        Reply reply = null;
        long begun = System.nanoTime();
        if (!sql.onlyReads() && begun - tokenIssued > TOKEN_RENEWAL_NANOS) {
            renewToken(deadline, "");
        }
        try {
            while (reply == null) {
                try {
                    reply = request(deadline, body, token, edition + (inDoubt ? REPEAT : ""), key);
                } catch (Failure e) {
                    boolean stale = e.name.equals(Failure.STALE);
                    inDoubt |= stale ? System.nanoTime() - begun > RECORD_NANOS
                            : e.kind == Kind.LOST && !sql.onlyReads();
                    if (stale && !inDoubt) {
                        if (wasRenewed) { // or else nothing has failed yet
                            deadline.waitAfter(e.getMessage());
                        }
                        wasRenewed = true;
                        renewToken(deadline, "");
                    } else {
                        waitIfLost(deadline, e);
                    }
                }
            }
            if (inDoubt && !reply.wasLogged()) { // only an error from the log is that of the earlier attempt, too
                reply.check();
            }
        } catch (Failure e) {
            if (!inDoubt && (sql.onlyReads() || !deadline.endedInDoubt())) {
                throw e;
            }
            // Any other request with its key excludes it.
            String target = settings.prefix + "/db/execute?timeout=1s&repeat&request_number=";
            unsettled = later -> cluster.send(later, target + ++requestNumber, "[\"SELECT 1\"]", key);
            throw unknownOutcome("the statement", e);
        }
        boolean notStored = reply.last().code.equals("RESPONSE_TOO_LARGE") && reply.last().hadNoEffect;
        return notStored && reply.wasLogged() ? null : accept(reply);
    }

    /** For a write whose response is too large to be stored with its key. */
    private Reply inOwnTransaction(Deadline deadline, Sql sql, String body) throws Failure {
        while (true) {
            try {
                run(deadline, "BEGIN IMMEDIATE");
                Reply reply = execute(deadline, sql, body);
                reply.check();
                run(deadline, "COMMIT");
                return reply;
            } catch (Failure e) {
                if (inTransaction()) {
                    run(deadline, "ROLLBACK");
                }
                if (!e.isRetryableAbort()) {
                    throw e;
                }
                deadline.waitAfter(e.getMessage());
            }
        }
    }

    private Reply inside(Deadline deadline, Sql sql, String ownBody) throws Failure {
        String begin = transaction.unsentBegin;
        String body = begin == null ? ownBody : begin.substring(0, begin.length() - 1) + "," + ownBody.substring(1);
        if (!transaction.isOnLeader()) { // an earlier statement may have used the ID in a wait for the lock
            transaction.identity = newIdentity();
        }
        while (true) {
            String cause = null;
            String why;
            try {
                String query = edition + replayable() + (transaction.isOnLeader() ? "" : transaction.identity);
                Reply reply = requestStep(deadline, body, query);
                why = reply.last().error;
                if (reply.last().code.equals(Failure.ABORTED)) {
                    cause = reply.causeOr("other");
                } else if (begin != null && reply.results().size() == 1) {
                    cause = "other"; // BEGIN itself has failed
                    why += reply.last().code.equals("SQLITE_ERROR") ? BEGIN_ADVICE : "";
                } else if (reply.state().equals("aborted")) { // a concurrent transaction has conflicted
                    abort(Failure.aborted(reply.causeOr("conflict"), why));
                    return begin == null ? reply : reply.afterBegin();
                } else {
                    transaction.remember(sql, body, reply, settings.replay);
                    if (reply.state().equals("none") && transaction.mayHaveWritten) {
                        // Its later statements must not commit without the earlier ones.
                        aborted = Failure.aborted("other", "the transaction was rolled back: " + why);
                    }
                    return accept(begin == null ? reply : reply.afterBegin());
                }
            } catch (Failure e) {
                if (e.kind == Kind.GAVE_UP || e.isWrongEdition()) {
                    throw abort(e);
                }
                if (e.kind == Kind.REPORTED) {
                    if (deadline.endedInDoubt()) {
                        abort(Failure.aborted("other", "the transaction was rolled back: " + e.getMessage()));
                    } else if (!transaction.hasBegun) {
                        transaction = null;
                    }
                    throw e;
                }
                why = e.getMessage();
            }
            try {
                replay(deadline, cause, why);
            } catch (Failure e) {
                throw abort(e);
            }
        }
    }

    private Reply commit(Deadline deadline, String body) throws Failure {
        Transaction ending = transaction;
        boolean inDoubt = false;
        try {
            while (true) {
                Reply reply;
                try {
                    reply = request(deadline, body, token, inDoubt ? REPEAT : "", null);
                } catch (Failure e) {
                    inDoubt |= e.kind == Kind.LOST || deadline.endedInDoubt();
                    waitIfLost(deadline, e);
                    continue;
                }
                if (reply.last().code.equals("TRANSACTION_COMMITTED")) {
                    reply.last().code = "";
                }
                boolean wasAborted = reply.last().code.equals(Failure.ABORTED);
                if (!wasAborted && !(inDoubt && reply.state().equals("open"))) {
                    return accept(reply);
                }
                if (wasAborted && Failure.isReplayed(reply.cause()) && !ending.mayHaveWritten) {
                    transaction = null;
                    token = ending.tokenAfter;
                    return Reply.NONE;
                }
                // If it is still open, the first COMMIT could arrive after the application has changed it.
                String cause = wasAborted ? reply.causeOr("other") : discard(deadline, ending);
                inDoubt = false;
                replay(deadline, cause, reply.last().error);
            }
        } catch (Failure e) {
            if (!inDoubt && e.kind == Kind.REPORTED && !e.name.equals(Failure.ABORTED) && !e.isWrongEdition()) {
                throw e;
            }
            Failure failure = abort(e);
            aborted = null;
            if (inDoubt && !ending.mayHaveWritten) {
                return Reply.NONE;
            }
            throw inDoubt ? unknownOutcome("COMMIT", e) : failure;
        }
    }

    /** It succeeds even if no node hears of it, because no COMMIT was sent. */
    private Reply rollBack(String body) {
        try {
            Reply reply = request(new Deadline(settings.failoverTimeout, CLEANUP_TIME), body, token, "", null);
            if (!reply.cause().equals("unavailable")) {
                return accept(reply);
            }
        } catch (Failure ignored) {
            // Another node may still reach the leader, and release the lock.
        }
        abort(Failure.aborted("unavailable", ""));
        aborted = null;
        return Reply.NONE;
    }

    /** Returns when a write with an unknown outcome has taken effect, or never will. */
    private void settle(Deadline deadline) throws Failure {
        while (unsettled != null) {
            try {
                unsettled.exclude(deadline);
            } catch (Failure e) {
                // An error of the server means that the write has used its key, or would be refused as well.
                if (e.kind != Kind.REPORTED || deadline.endedInDoubt()) {
                    waitIfLost(deadline, e);
                    continue;
                }
            }
            unsettled = null;
        }
    }

    private Reply executeAfterAbort(Sql sql) throws Failure {
        Failure failure = aborted;
        aborted = sql.verb().equals("ROLLBACK") || sql.verb().equals("COMMIT") ? null : failure;
        if (sql.verb().equals("ROLLBACK")) {
            return Reply.NONE;
        }
        throw failure;
    }

    private static Failure unknownOutcome(String of, Failure why) {
        return Failure.named(Failure.UNKNOWN, "the outcome of " + of + " is unknown: " + why.getMessage());
    }

    /** Ends the transaction, and returns the error for the application. */
    private Failure abort(Failure why) {
        String cause = why.name.equals(Failure.INTERRUPTED) ? "canceled"
                : why.isWrongEdition() ? "other" : "unavailable";
        Failure failure = why.name.equals(Failure.ABORTED) ? why
                : Failure.aborted(cause, "the transaction was rolled back: " + why.getMessage());
        Transaction ending = transaction;
        transaction = null;
        token = ending.tokenAfter;
        aborted = ending.hasBegun ? failure : null;
        boolean interrupted = Thread.interrupted();
        try {
            Duration time = cause.equals("canceled") ? CLEANUP_TIME_AFTER_CANCEL : CLEANUP_TIME;
            discard(new Deadline(settings.failoverTimeout, time), ending);
        } catch (Failure e) { // the leader also ends it when another write waits
            unsettled = later -> discard(later, ending);
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
        return why.isWrongEdition() ? why : failure;
    }

    /** Rolls the transaction back, even if its BEGIN has not arrived yet. Returns why it had ended. */
    private String discard(Deadline deadline, Transaction ending) throws Failure {
        while (true) {
            try {
                Reply reply = request(deadline, "", ending.tokenAfter, "&close" + ending.identity, null);
                if (!reply.cause().equals("unavailable") && !reply.cause().equals("locked")) {
                    return reply.causeOr("disconnect");
                }
                deadline.waitAfter("there is no leader");
            } catch (Failure e) {
                if (e.kind == Kind.REPORTED) {
                    throw Failure.aborted("other", "the transaction was lost: " + e.getMessage());
                }
                waitIfLost(deadline, e);
            }
        }
    }

    /** Opens the transaction again with all that it has done. The cause is null if it may still be open. */
    private void replay(Deadline deadline, String firstCause, String firstWhy) throws Failure {
        String cause = firstCause;
        String why = firstWhy;
        attempts:
        while (true) {
            cause = cause == null ? discard(deadline, transaction) : cause;
            if (!Failure.isReplayed(cause)) {
                throw Failure.aborted(cause, "the transaction was aborted (" + cause + "): " + why);
            }
            if (transaction.history == null) {
                throw Failure.aborted(cause, "the transaction was lost and cannot be replayed; retry it (" + why + ")");
            }
            // An idle session's first ID can have an old term.
            if (!transaction.history.isEmpty() || transaction.wasReopened) {
                deadline.waitAfter(why);
            }
            transaction.wasReopened = true;
            transaction.identity = newIdentity();
            token = transaction.replayStart;
            String query = transaction.identity;
            for (Transaction.Step step : transaction.history) {
                String context = step.seen().replayContext();
                query += edition + replayable() + REPEAT + (context.isEmpty() ? "" : "&replay_context=" + context);
                Reply reply;
                try {
                    reply = requestStep(deadline, step.body(), query);
                } catch (Failure e) {
                    if (e.kind != Kind.LOST) {
                        throw e.kind == Kind.GAVE_UP || e.isWrongEdition() ? e : Failure.aborted(cause,
                                "the transaction was lost, and its replay failed: " + e.getMessage());
                    }
                    cause = null;
                    why = e.getMessage();
                    continue attempts;
                }
                if (reply.last().code.equals(Failure.ABORTED)) {
                    cause = reply.causeOr("other");
                    why = reply.last().error;
                    continue attempts;
                }
                if (!step.seen().adopt(reply, step.sql().changesRows())) {
                    throw Failure.aborted(cause,
                            "the transaction was lost, and its replay gave other results; retry it");
                }
                token = reply.token();
                query = "";
            }
            return;
        }
    }
}
