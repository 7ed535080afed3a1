package rqlitepp;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import com.google.gson.stream.JsonReader;
import com.google.gson.stream.JsonToken;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.Reader;
import java.io.StringReader;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.List;

/**
 * The response to one request, whose elements are executions of the same statement. Only the last can have failed.
 *
 * @param tokenAfter empty unless the transaction is pending
 * @param replayContext gives a replay the same times and random values; may be empty
 */
record Reply(List<Result> results, String token, String state, String cause, boolean wasLogged, long size, long term,
        String tokenAfter, String replayContext) {
    /** For a BEGIN, a COMMIT or a ROLLBACK that has succeeded without a response. */
    static final Reply NONE = new Reply(List.of(), "", "none", "", false, 0, 0, "", "");

    /** Throws UncheckedIOException if a {@link Spool} fails. Only replies with digests can be compared. */
    static Reply parse(Spool body, long requestNumber, boolean withDigests) throws Failure {
        List<Result> results = new ArrayList<>();
        Reply reply = null;
        try {
            Reader reader = body.size() <= 8192 ? new StringReader(new String(body.read(0, (int) body.size()), UTF_8))
                    : new InputStreamReader(body.stream(), UTF_8);
            JsonObject json = readMembers(new JsonReader(reader), results);
            // Release 4 does not echo it.
            if (json.has("request_number") && json.get("request_number").getAsLong() != requestNumber) {
                throw Failure.lost("the response belongs to another request");
            }
            if (withDigests) {
                results.forEach(result -> result.digest = result.rows.digest());
            }
            reply = new Reply(results, json.get("session").getAsString(), json.get("transaction").getAsString(),
                    textOf(json, "cause"), json.has("raft_index"), body.size(),
                    json.has("term") ? json.get("term").getAsLong() : 0,
                    textOf(json, "session_after"), textOf(json, "replay_context"));
            return reply;
        } catch (UncheckedIOException e) {
            throw e;
        } catch (IOException | RuntimeException e) {
            throw Failure.lost("the response is not from rqlite++");
        } finally {
            if (reply == null) {
                results.forEach(result -> result.rows.close());
            }
        }
    }

    private static String textOf(JsonObject json, String name) {
        return json.has(name) ? json.get(name).getAsString() : "";
    }

    /** Merges the arrays "results" and "statements" into the list, and returns the other members. */
    private static JsonObject readMembers(JsonReader json, List<Result> results) throws IOException {
        Result.ElementReader merge = index -> {
            if (index == results.size()) {
                results.add(new Result());
            }
            results.get(index).read(json);
        };
        JsonObject others = new JsonObject();
        int resultCount = 0;
        int statementCount = -1;
        json.beginObject();
        while (json.hasNext()) {
            String name = json.nextName();
            switch (name) {
                case "results" -> resultCount = Result.readArray(json, merge);
                case "statements" -> statementCount = Result.readArray(json, merge);
                default -> others.add(name, JsonParser.parseReader(json));
            }
        }
        json.endObject();
        if (resultCount != statementCount || json.peek() != JsonToken.END_DOCUMENT) {
            throw new IOException("malformed response");
        }
        return others;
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
                tokenAfter, replayContext);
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
