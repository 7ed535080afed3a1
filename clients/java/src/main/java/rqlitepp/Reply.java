package rqlitepp;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;

/**
 * The response to one request, whose elements are executions of the same statement. Only the last can have failed.
 *
 * @param tokenAfter empty unless the transaction is pending
 * @param replayContext gives a replay the same times and random values; may be empty
 */
record Reply(List<Result> results, String token, String state, String cause, boolean wasLogged, long size, long term,
        String tokenAfter, String replayContext, long edition) {
    /** For a BEGIN, a COMMIT or a ROLLBACK that has succeeded without a response. */
    static final Reply NONE = new Reply(List.of(), "", "none", "", false, 0, 0, "", "", 1);

    /** Throws UncheckedIOException if a {@link Spool} fails. Only replies with digests can be compared. */
    static Reply parse(Spool body, long requestNumber, boolean withDigests) throws Failure {
        List<Result> results = new ArrayList<>();
        Reply reply = null;
        try {
            Reply found = read(new JsonInput(body), results, body.size(), requestNumber);
            if (withDigests) {
                results.forEach(result -> result.digest = result.rows.digest());
            }
            reply = found;
            return reply;
        } catch (IOException e) {
            throw Failure.lost("the response is not from rqlite++");
        } finally {
            if (reply == null) {
                results.forEach(result -> result.rows.close());
            }
        }
    }

    private static Reply read(JsonInput json, List<Result> results, long size, long requestNumber)
            throws IOException, Failure {
        int resultCount = 0;
        int statementCount = -1;
        String token = null;
        String state = null;
        String cause = "";
        String tokenAfter = "";
        String replayContext = "";
        boolean wasLogged = false;
        long term = 0;
        long edition = 1; // Release 6 has no other, and does not report it
        long echoedNumber = requestNumber; // Release 4 does not echo it
        for (boolean more = json.beginObject(); more; more = json.nextMember()) {
            String name = json.name();
            wasLogged |= name.equals("raft_index");
            switch (name) {
                case "results" -> resultCount = merge(json, results);
                case "statements" -> statementCount = merge(json, results);
                case "session" -> token = readParameter(json);
                case "session_after" -> tokenAfter = readParameter(json);
                case "replay_context" -> replayContext = readParameter(json);
                case "transaction" -> state = json.string();
                case "cause" -> cause = json.string();
                case "term" -> term = json.integer();
                case "edition" -> edition = json.integer();
                case "request_number" -> echoedNumber = json.integer();
                default -> json.skipValue();
            }
        }
        json.end();
        if (resultCount != statementCount || token == null || state == null) {
            throw new IOException("malformed response");
        }
        if (echoedNumber != requestNumber) {
            throw Failure.lost("the response belongs to another request");
        }
        return new Reply(results, token, state, cause, wasLogged, size, term, tokenAfter, replayContext, edition);
    }

    /** The arrays "results" and "statements" describe the same statements. Returns the number of elements. */
    private static int merge(JsonInput json, List<Result> results) throws IOException {
        int count = 0;
        for (boolean more = json.beginArray(); more; more = json.nextElement()) {
            if (count == results.size()) {
                results.add(new Result());
            }
            results.get(count++).read(json);
        }
        return count;
    }

    /** A later request has it in its first line, without encoding. */
    private static String readParameter(JsonInput json) throws IOException {
        String text = json.string();
        for (int i = 0; i < text.length(); i++) {
            if (text.charAt(i) <= ' ' || text.charAt(i) > '~') {
                throw new IOException("malformed token");
            }
        }
        return text;
    }

    /** Whether the leader now holds a transaction of the session. */
    boolean isOnLeader() {
        return state.equals("open") && tokenAfter.isEmpty();
    }

    Result last() {
        return results.isEmpty() ? new Result() : results.get(results.size() - 1);
    }

    /** Without the result of a BEGIN that was sent first. It shares the others. */
    Reply afterBegin() {
        return new Reply(results.subList(1, results.size()), token, state, cause, wasLogged, size, term,
                tokenAfter, replayContext, edition);
    }

    String causeOr(String fallback) {
        return cause.isEmpty() ? fallback : cause;
    }

    void check() throws Failure {
        if (!last().code.isEmpty()) {
            throw Failure.named(last().code, last().error);
        }
    }

    /** As {@link Result#adopt}. */
    boolean adopt(Reply replayed, boolean countsRows) {
        boolean same = state.equals(replayed.state) && results.size() == replayed.results.size();
        for (int i = 0; same && i < results.size(); i++) {
            same = results.get(i).adopt(replayed.results.get(i), countsRows);
        }
        replayed.results.forEach(result -> result.rows.close());
        return same;
    }
}
