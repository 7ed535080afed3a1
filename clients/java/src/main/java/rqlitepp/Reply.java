package rqlitepp;

import com.google.gson.JsonArray;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.util.ArrayList;
import java.util.List;

/** The response to one request, whose elements are executions of the same statement. Only the last can have failed. */
record Reply(List<Result> results, String token, String state, String cause, boolean wasLogged, int size, long term) {
    /** For a BEGIN, a COMMIT or a ROLLBACK that has succeeded without a response. */
    static final Reply NONE = new Reply(List.of(), "", "none", "", false, 0, 0);

    static Reply parse(String body, long requestNumber) throws Failure {
        try {
            JsonObject json = JsonParser.parseString(body).getAsJsonObject();
            // Release 4 does not echo it.
            if (json.has("request_number") && json.get("request_number").getAsLong() != requestNumber) {
                throw Failure.lost("the response belongs to another request");
            }
            JsonArray statements = json.getAsJsonArray("statements");
            List<Result> results = new ArrayList<>();
            for (int i = 0; i < statements.size(); i++) {
                results.add(new Result());
                results.get(i).add(json.getAsJsonArray("results").get(i).getAsJsonObject());
                results.get(i).add(statements.get(i).getAsJsonObject());
            }
            return new Reply(results, json.get("session").getAsString(), json.get("transaction").getAsString(),
                    json.has("cause") ? json.get("cause").getAsString() : "", json.has("raft_index"), body.length(),
                    json.has("term") ? json.get("term").getAsLong() : 0);
        } catch (RuntimeException e) {
            throw Failure.lost("the response is not from rqlite++");
        }
    }

    Result last() {
        return results.isEmpty() ? new Result() : results.get(results.size() - 1);
    }

    /** Without the result of a BEGIN that was sent first. It shares the others. */
    Reply afterBegin() {
        return new Reply(results.subList(1, results.size()), token, state, cause, wasLogged, size, term);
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
        return same;
    }
}
