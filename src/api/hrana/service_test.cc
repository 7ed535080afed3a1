// The protocol without network and database: what the node is asked, what the client is told.
#include "hrana/service.h"

#include <gtest/gtest.h>
#include <openssl/crypto.h>

#include <deque>
#include <future>

#include "base/spill.h"

namespace rq::hrana {
namespace {

constexpr std::string_view kInserted =
    R"({"cols":[],"rows":[],"affected_row_count":1,"last_insert_rowid":"7","replication_index":null})";
constexpr std::string_view kFailed = R"({"error":{"message":"no","code":"SQLITE_CONSTRAINT"}})";
const std::string kError =
    R"({"message":"SQLite error: no","code":"SQLITE_CONSTRAINT","extended_code":"SQLITE_CONSTRAINT"})";

// This may be a spill thread, which never exits, so LeakSanitizer would report OpenSSL's state for it.
void run_inline(const std::function<void()>& work) {
  work();
  OPENSSL_thread_stop();
}

// Answers each statement by what its text says: "bad" fails, "SELECT" has a row, others insert one.
class Node final : public session::Backend {
 public:
  std::vector<std::string> asked;   // [transaction:]KIND text;text
  std::deque<session::SqlReply> next;  // instead
  pb::Request last;

  void sql(std::shared_ptr<session::SqlCall> call) override {
    const pb::Request& request = last = call->request;
    std::string log = call->transaction.ticket.empty() ? "" : call->transaction.ticket + ":";
    log += request.kind() == pb::Request::QUERY ? "Q" : "R";
    if (request.transaction()) log += "T";
    session::SqlReply reply;
    std::string ticket = call->transaction.ticket.empty() ? "" : "tx";
    bool stopped = false;
    for (const pb::Statement& statement : request.statements()) {
      const std::string& sql = statement.sql();
      log += (log.ends_with("Q") || log.ends_with("R") || log.ends_with("T") ? " " : ";") + sql;
      if (stopped) continue;
      const bool bad = sql.starts_with("bad");
      std::string row(kInserted);
      if (sql.starts_with("SELECT"))
        row = R"({"cols":[{"name":"a","decltype":null}],"rows":[[{"type":"integer","value":"1"}],[{"type":"null"}]],)"
              R"("affected_row_count":0,"last_insert_rowid":null,"replication_index":null})";
      reply.outcome.results += (reply.outcome.results.empty() ? "" : ",") + (bad ? std::string(kFailed) : row);
      stopped = bad;
      if (sql == "COMMIT" || sql == "ROLLBACK") ticket.clear();
    }
    asked.push_back(log);
    reply.transaction.ticket = ticket;
    if (!next.empty()) {
      reply = std::move(next.front());
      next.pop_front();
    }
    if (!reply.failure && reply.rendered.empty()) reply.rendered = command::render_body(reply.outcome, 0);
    call->done(std::move(reply));
  }
  bool supports_sessions() const override { return true; }
};

// A Reply as its client reads it.
struct Received {
  int status = 0;
  bool lines = false;
  std::string body;
  std::shared_ptr<ByteSource> more;
};

class HranaService : public ::testing::Test {
 protected:
  Service::Around around(Node& node, Clock& clock, Rng& rng, std::uint64_t self,
                         std::function<void(RaftId, const Question&, std::function<void(PassedOn&&)>)> pass_on) {
    return {.backend = node,
            .clock = clock,
            .rng = rng,
            .self = RaftId{self},
            .keys = [this] { return keys_; },
            .pass_on = std::move(pass_on)};
  }
  Received ask(Service& service, Form form, std::string body, const std::string& user = "") {
    Received out;
    Question question{.form = form, .body = std::move(body), .caller = {}};
    question.caller.credentials.username = user;
    question.caller.on_net_thread = run_inline;
    question.caller.version = version_;
    question.caller.gone = [this] { return gone_; };
    question.caller.takes_pieces = form == Form::Cursor;
    service.answer(std::move(question), [&](Reply&& reply) {
      const std::string bytes = std::move(reply.body).to_string();
      out = {reply.status, reply.lines, reply.lines ? rows_to_lines(bytes) : bytes, std::move(reply.more)};
    });
    return out;
  }
  // The answer to requests on the stream that `baton_` is of.
  std::string ask(const std::string& requests, int status = 200) {
    const Received reply = ask(
        service_, Form::Pipeline,
        R"({"baton":)" + (baton_.empty() ? "null" : '"' + baton_ + '"') + R"(,"requests":[)" + requests + "]}");
    EXPECT_EQ(reply.status, status) << reply.body;
    if (status != 200) return reply.body;
    const std::size_t end = reply.body.find(",\"base_url\":null,\"results\":");
    baton_ = reply.body.substr(9, end - 9);
    baton_ = baton_ == "null" ? "" : baton_.substr(1, baton_.size() - 2);
    return reply.body.substr(end + 27, reply.body.size() - end - 28);
  }
  static std::string execute(const std::string& sql) { return R"({"type":"execute","stmt":{"sql":")" + sql + "\"}}"; }
  static std::string step(const std::string& sql, const std::string& condition = "null") {
    return R"({"stmt":{"sql":")" + sql + R"("},"condition":)" + condition + "}";
  }
  static std::string ok(int step) { return R"({"type":"ok","step":)" + std::to_string(step) + "}"; }
  static std::string not_ok(int step) { return R"({"type":"not","cond":)" + ok(step) + "}"; }
  static std::string batch(const std::string& steps) { return R"({"type":"batch","batch":{"steps":[)" + steps + "]}}"; }
  // As @libsql/client and libsql-client send it.
  static std::string whole(const std::string& begin, const std::vector<std::string>& statements) {
    std::string steps = step(begin);
    int at = 0;
    for (const std::string& sql : statements) steps += "," + step(sql, ok(at++));
    steps += "," + step("COMMIT", ok(at));
    return batch(steps + "," + step("ROLLBACK", not_ok(at + 1)));
  }

  SystemClock clock_;
  SystemRng rng_;
  Node node_;
  BatonKeys keys_{.current = 5};
  int version_ = 2;
  bool gone_ = false;
  bool open_ = false;  // whether what was passed on may have run
  int passed_on_ = 0;
  Service service_{around(node_, clock_, rng_, 1, [this](RaftId, const Question&, auto done) {
    ++passed_on_;
    done({.reply = {}, .open = open_});
  })};
  std::string baton_;
};

using Asked = std::vector<std::string>;

TEST_F(HranaService, EachRequestHasItsResult) {
  EXPECT_EQ(ask(execute("bad") + "," + execute("INSERT") + R"(,{"type":"get_autocommit"},{"type":"close"})"),
            R"([{"type":"error","error":)" + kError +
                R"(},)"
                R"({"type":"ok","response":{"type":"execute","result":)" +
                std::string(kInserted) +
                R"(}},{"type":"ok","response":{"type":"get_autocommit","is_autocommit":true}},)"
                R"({"type":"ok","response":{"type":"close"}}])");
  EXPECT_EQ(baton_, "");
  EXPECT_EQ(node_.asked, (Asked{"R bad", "R INSERT"}));
}

TEST_F(HranaService, OneStatementATime) {
  EXPECT_NE(ask(execute("a; b")).find("SQL_MANY_STATEMENTS"), std::string::npos);
  EXPECT_NE(ask(execute(" -- nothing")).find("SQL_NO_STATEMENT"), std::string::npos);
  EXPECT_NE(ask(execute("a; -- done")).find("\"ok\""), std::string::npos);
  EXPECT_EQ(node_.asked, (Asked{"R a"}));
}

TEST_F(HranaService, EachVariableNeedsAValue) {
  const auto values = [&](const std::string& sql, const std::string& arguments) {
    const std::string answer = ask(R"({"type":"execute","stmt":{"sql":")" + sql + R"(",)" + arguments + "}}");
    if (const std::size_t at = answer.find("no value for "); at != std::string::npos)
      return answer.substr(at, answer.find('"', at) - at);
    std::string out;
    for (const pb::Parameter& one : node_.last.statements(0).parameters()) out += one.name() + one.value().text() + ",";
    return out;
  };
  const auto text = [](const std::string& value) { return R"({"type":"text","value":")" + value + "\"}"; };
  const auto named = [&](const std::string& name, const std::string& value) {
    return R"({"name":")" + name + R"(","value":)" + text(value) + "}";
  };
  EXPECT_EQ(values("x ?, ?", "\"args\":[" + text("a") + "," + text("b") + "," + text("more") + "]"), "a,b,");
  EXPECT_EQ(values("x '?'", "\"args\":[" + text("a") + "]"), "");
  EXPECT_EQ(values("x ?2", "\"args\":[" + text("a") + "," + text("b") + "]"), "a,b,");
  EXPECT_EQ(values("x :a", "\"named_args\":[" + named("a", "1") + "," + named("unused", "2") + "]"), "1,");
  EXPECT_EQ(values("x ?2, ?1", "\"args\":[" + text("a") + "," + text("b") + "]"), "a,b,");
  EXPECT_EQ(values("x :a, $b, @c, :a -- :d",
                   "\"named_args\":[" + named("c", "3") + "," + named(":a", "1") + "," + named("b", "2") + "]"),
            "1,2,3,");
  EXPECT_EQ(values("x :a, @a", "\"named_args\":[" + named("a", "1") + "," + named("@a", "2") + "]"), "1,2,");
  EXPECT_EQ(
      values("x :a, ?", "\"args\":[" + text("0") + "," + text("2") + "],\"named_args\":[" + named("a", "1") + "]"),
      "1,2,");
  EXPECT_EQ(values("x ?, ?", "\"args\":[" + text("a") + "]"), "no value for parameter 2");
  EXPECT_EQ(values("x ':b' :a", "\"named_args\":[" + named("b", "1") + "]"), "no value for parameter :a");
}

TEST_F(HranaService, AWholeTransactionIsOneRequest) {
  const std::string done = ask(whole("BEGIN IMMEDIATE", {"a", "b"}));
  EXPECT_EQ(done.find("error\""), std::string::npos) << done;
  EXPECT_TRUE(done.ends_with(R"("step_errors":[null,null,null,null,null]}}}])")) << done;
  const std::string failed = ask(whole("BEGIN", {"a", "bad", "c"}));
  EXPECT_NE(failed.find(std::string(kInserted) + ",null,null,null," + std::string(kNoResult) +
                        R"(],"step_errors":[null,null,{"message")"),
            std::string::npos)
      << failed;
  ask(whole("BEGIN TRANSACTION READONLY", {"SELECT 1"}));
  EXPECT_EQ(node_.asked, (Asked{"RT a;b", "RT a;bad;c", "QT SELECT 1"}));
}

TEST_F(HranaService, AKeyThatIsDueAtTheEndFailsTheCommit) {
  node_.next.push_back({.outcome = {.error = "FOREIGN KEY constraint failed"}});
  const std::string answer = ask(whole("BEGIN", {"a"}));
  EXPECT_NE(answer.find(R"("step_errors":[null,null,{"message":"SQLite error: FOREIGN KEY constraint failed")"),
            std::string::npos)
      << answer;
}

TEST_F(HranaService, AMigrationIsOneRequestBehindItsSetting) {
  const std::string steps = step("PRAGMA foreign_keys=off") + "," + step("BEGIN DEFERRED") + "," + step("a", ok(1)) +
                            "," + step("COMMIT", ok(2)) + "," + step("ROLLBACK", not_ok(3)) + "," +
                            step("PRAGMA foreign_keys=on");
  const std::string answer = ask(batch(steps));
  EXPECT_TRUE(answer.ends_with(R"("step_errors":[null,null,null,null,null,null]}}}])")) << answer;
  ask(execute("b") + "," + execute("SELECT 1") + "," + execute("PRAGMA foreign_keys"));
  EXPECT_EQ(node_.asked, (Asked{"RT PRAGMA foreign_keys=off;a", "R PRAGMA foreign_keys=on;b", "Q SELECT 1",
                                "Q PRAGMA foreign_keys=on;PRAGMA foreign_keys"}));
}

TEST_F(HranaService, ConditionsDecideWhichStepsRun) {
  const std::string steps = step("bad") + "," + step("a", ok(0)) + "," + step("b", R"({"type":"error","step":0})") +
                            "," + step("c", R"({"type":"or","conds":[)" + ok(0) + "," + ok(1) + "]}") + "," +
                            step("d", R"({"type":"and","conds":[{"type":"is_autocommit"},)" + not_ok(1) + "]}");
  ask(batch(steps));
  EXPECT_EQ(node_.asked, (Asked{"R bad;a", "R b", "R d"}));
}

TEST_F(HranaService, ATransactionStaysOpenOverRequests) {
  ask(batch(step("BEGIN IMMEDIATE") + "," + step("a", ok(0)) + "," + step("b", ok(1))));
  EXPECT_NE(ask(R"({"type":"get_autocommit"})").find("\"is_autocommit\":false"), std::string::npos);
  ask(batch(step("bad") + "," + step("c", ok(0)) + "," + step("d")));
  ask(execute("COMMIT") + R"(,{"type":"get_autocommit"},{"type":"close"})");
  EXPECT_EQ(node_.asked, (Asked{"immediate:RT a;b", "tx:RT bad;c", "tx:RT d", "tx:R COMMIT"}));
  EXPECT_EQ(baton_, "");
}

TEST_F(HranaService, CloseRollsBack) {
  ask(execute("BEGIN"));
  ask(R"({"type":"close"})");
  EXPECT_EQ(node_.asked, (Asked{"deferred:RT", "tx:R ROLLBACK"}));
}

// Else the client would go on without it, and commit the rest piece by piece.
TEST_F(HranaService, ALostTransactionIsAnErrorOfHttp) {
  ask(execute("BEGIN"));
  const std::string baton = baton_;
  node_.next.push_back({.failure = without_effect(Errc::TransactionLost, "the leader changed")});
  EXPECT_EQ(
      ask(execute("a"), 400),
      R"({"message":"the transaction was rolled back, and none of it took effect: the leader changed",)"
      R"("code":"STREAM_EXPIRED",)"
      R"("error":"the transaction was rolled back, and none of it took effect: the leader changed"})");
  const std::size_t asked = node_.asked.size();
  EXPECT_NE(ask(execute("b")).find("the leader changed: this statement was not executed"), std::string::npos);
  EXPECT_EQ(node_.asked.size(), asked);
  EXPECT_EQ(ask(execute("ROLLBACK") + "," + execute("c")).find("error"), std::string::npos);
  EXPECT_EQ(node_.asked.back(), "R c");
}

TEST_F(HranaService, ABatonCountsOnceButForACommitWithoutAnswer) {
  ask(execute("BEGIN"));
  std::string old = baton_;
  ask(execute("a"));
  const std::string next = baton_;
  baton_ = old;
  EXPECT_NE(ask(execute("a"), 400).find("already used"), std::string::npos);
  EXPECT_NE(ask(execute("COMMIT"), 400).find("already used"), std::string::npos);
  baton_ = old = next;
  node_.next.push_back({.failure = Error{Errc::LeadershipLost, {}}});
  EXPECT_NE(ask(execute("COMMIT") + R"(,{"type":"close"})", 503).find("OUTCOME_UNKNOWN"), std::string::npos);
  baton_ = old;
  EXPECT_NE(ask(execute("COMMIT") + R"(,{"type":"close"})").find("\"ok\""), std::string::npos);
  baton_ = old;
  EXPECT_NE(ask(execute("a") + "," + execute("COMMIT"), 400).find(R"("effect":"committed")"), std::string::npos);
  baton_ = old;
  const std::string other = ask(execute("b"));
  EXPECT_NE(other.find("already been committed: this statement was not executed"), std::string::npos) << other;
  EXPECT_EQ(other.find("effect"), std::string::npos) << other;
}

TEST_F(HranaService, AClientThatMissedAResponseCanRollBack) {
  ask(execute("BEGIN"));
  const std::string old = baton_;
  ask(execute("a"));
  baton_ = old;
  EXPECT_EQ(ask(execute("ROLLBACK")).find("error"), std::string::npos);
  ask(execute("b"));
  EXPECT_EQ(node_.asked, (Asked{"deferred:RT", "tx:RT a", "tx:R ROLLBACK", "R b"}));
}

TEST_F(HranaService, WhatAStatementRolledBackStaysSoForThoseWhoCantNotice) {
  for (version_ = 2; version_ <= 3; ++version_) {
    baton_.clear();
    ask(execute("BEGIN"));
    node_.asked.clear();
    session::SqlReply gone;
    gone.outcome.results = kFailed;
    node_.next.push_back(std::move(gone));
    ask(execute("INSERT OR ROLLBACK"));
    ask(execute("a"));
    EXPECT_EQ(node_.asked.size(), version_ == 2 ? 1u : 2u);
    const bool rolled_back = ask(execute("ROLLBACK")).find("\"ok\"") != std::string::npos;
    EXPECT_EQ(rolled_back, version_ == 2);
    ask(execute("b"));
    EXPECT_EQ(node_.asked.back(), "R b");
  }
}

TEST_F(HranaService, ScriptsDoNotRunOutsideOfATransactionThatWasRolledBack) {
  const auto sequence = [](const std::string& sql) { return R"({"type":"sequence","sql":")" + sql + "\"}"; };
  version_ = 2;
  const auto roll_back_by = [&](const std::string& request) {
    baton_.clear();
    ask(execute("BEGIN"));
    session::SqlReply gone;
    gone.outcome.results = kFailed;
    node_.next.push_back(std::move(gone));
    ask(request);
    node_.asked.clear();
  };
  for (const std::string& cause : {execute("INSERT OR ROLLBACK"), sequence("a; INSERT OR ROLLBACK")}) {
    roll_back_by(cause);
    for (const std::string& request : {sequence("a; b"), execute("c"), sequence("; d; COMMIT")})
      EXPECT_NE(ask(request).find("SQLITE_ABORT"), std::string::npos) << request;
    EXPECT_NE(ask(sequence("COMMIT; e")).find("cannot commit"), std::string::npos);
    EXPECT_EQ(node_.asked, Asked{});

    roll_back_by(cause);
    EXPECT_EQ(ask(sequence("ROLLBACK;")).find("error"), std::string::npos);
    ask(execute("f"));
    EXPECT_EQ(node_.asked, Asked{"R f"});

    roll_back_by(cause);
    ask(sequence("ROLLBACK; g"));
    EXPECT_EQ(node_.asked, Asked{"R g"});

    roll_back_by(cause);
    ask(sequence("BEGIN; h; COMMIT") + "," + execute("i"));
    EXPECT_EQ(node_.asked, (Asked{"RT h", "R i"}));
  }
}

TEST_F(HranaService, ScriptsMayLeaveATransactionOpen) {
  const auto sequence = [](const std::string& sql) { return R"({"type":"sequence","sql":")" + sql + "\"}"; };
  ask(sequence("a; BEGIN; b; COMMIT; c") + "," + sequence("a; BEGIN IMMEDIATE; b; c") + "," + sequence("d; e") + "," +
      sequence("-- nothing"));
  EXPECT_EQ(node_.asked, (Asked{"R a", "RT b", "R c", "R a", "immediate:RT b;c", "tx:RT d;e"}));
}

TEST_F(HranaService, TextsAreKeptWithTheStream) {
  ask(R"({"type":"store_sql","sql_id":3,"sql":"a"},{"type":"execute","stmt":{"sql_id":3}})");
  EXPECT_NE(ask(R"({"type":"execute","stmt":{"sql_id":4}})").find("SQL_NOT_FOUND"), std::string::npos);
  ask(R"({"type":"execute","stmt":{"sql_id":3,"want_rows":false}},{"type":"close_sql","sql_id":3})");
  EXPECT_EQ(node_.asked, (Asked{"R a", "R a"}));
}

// A node gives its batons to clients, and dies; another one goes on with all but texts.
TEST_F(HranaService, AnotherNodeGoesOnWhereThisOneIsGone) {
  Service other{around(node_, clock_, rng_, 2, [this](RaftId owner, const Question&, auto done) {
    EXPECT_EQ(owner, RaftId{1});
    ++passed_on_;
    done({.reply = {}, .open = open_});
  })};
  const auto there = [&](const std::string& request) {
    return ask(other, Form::Pipeline, R"({"baton":")" + baton_ + R"(","requests":[)" + request + "]}");
  };
  ask(execute("a"));
  EXPECT_EQ(there(execute("b")).status, 200);
  EXPECT_EQ(passed_on_, 0);  // nothing there that would have to be kept
  ask(execute("BEGIN"));
  EXPECT_EQ(there(execute("c")).status, 200);
  EXPECT_EQ(passed_on_, 1);
  EXPECT_EQ(node_.asked.back(), "tx:RT c");
  open_ = true;
  baton_.clear();
  ask(execute("BEGIN"));
  EXPECT_EQ(there(execute("c")).status, 503);
  EXPECT_EQ(there(execute("COMMIT")).status, 200);
  open_ = false;
  baton_.clear();
  ask(R"({"type":"store_sql","sql_id":3,"sql":"a"})");
  const Received reply = there(execute("d"));
  EXPECT_EQ(reply.status, 400);
  EXPECT_NE(reply.body.find("STREAM_EXPIRED"), std::string::npos);
}

TEST_F(HranaService, BatonsOfOthersAreRefused) {
  ask(execute("a"));
  const std::string own = R"({"baton":")" + baton_ + R"(","requests":[]})";
  EXPECT_EQ(ask(service_, Form::Pipeline, own, "somebody").status, 400);
  baton_[5] = baton_[5] == 'A' ? 'B' : 'A';
  EXPECT_NE(ask("", 400).find("not issued by this cluster"), std::string::npos);
}

TEST_F(HranaService, AClientCanRollBackAfterItsDisconnectHasClosedTheStream) {
  ask(execute("BEGIN"));
  ask(execute("a"));
  const std::string kept = baton_;
  gone_ = true;  // or the node that passed the request on
  ask(execute("b"));
  gone_ = false;
  baton_ = kept;
  ask(execute("c"), 400);
  node_.next.push_back({.failure = without_effect(Errc::TransactionLost, "it was rolled back")});
  EXPECT_EQ(ask(execute("ROLLBACK")).find("error"), std::string::npos);
  ask(execute("d"));
  EXPECT_EQ(node_.asked.back(), "R d");
}

TEST_F(HranaService, ANodeWithoutKeysDoesNotDenyAnEarlierCommit) {
  ask(execute("a"));
  keys_ = {};
  EXPECT_NE(ask(execute("COMMIT"), 503).find("OUTCOME_UNKNOWN"), std::string::npos);
}

TEST_F(HranaService, BatonsOfThePreviousKeyAreAcceptedUntilTheirStreamsExpire) {
  ask(execute("a"));
  keys_ = {.current = 6, .previous = 5, .changed = clock_.wall() - std::chrono::hours(7)};
  ask(execute("a"), 400);
  keys_.changed = clock_.wall();
  ask(execute("a"));
  keys_.changed = {};
  ask(execute("a"));
}

TEST_F(HranaService, ACursorHasALineForEachRow) {
  const Received reply = ask(
      service_, Form::Cursor,
      R"({"batch":{"steps":[)" + step("SELECT") + "," + step("bad") + "," + step("a", ok(1)) + "," + step("a") + "]}}");
  EXPECT_TRUE(reply.lines);
  EXPECT_EQ(reply.body.substr(reply.body.find('\n') + 1),
            R"({"type":"step_begin","step":0,"cols":[{"name":"a","decltype":null}]})"
            "\n"
            R"({"type":"row","row":[{"type":"integer","value":"1"}]})"
            "\n"
            R"({"type":"row","row":[{"type":"null"}]})"
            "\n"
            R"({"type":"step_end","affected_row_count":0,"last_insert_rowid":null})"
            "\n"
            R"({"type":"step_error","step":1,"error":)" +
                kError +
                R"(})"
                "\n"
                R"({"type":"step_begin","step":3,"cols":[]})"
                "\n"
                R"({"type":"step_end","affected_row_count":1,"last_insert_rowid":"7"})"
                "\n"
                R"({"type":"replication_index","replication_index":null})"
                "\n");
}

// What the node says of a read of more rows than one piece has.
session::SqlReply piece(const std::string& value, bool more, const std::string& ticket) {
  session::SqlReply reply;
  reply.outcome.results = R"({"cols":[{"name":"a","decltype":null}],"rows":[[")" + value +
                          R"("]],"affected_row_count":0,"last_insert_rowid":null,"replication_index":null)" +
                          (more ? R"(,"more":true})" : "}");
  reply.rendered = command::render_body(reply.outcome, 0);
  reply.transaction.ticket = ticket;
  return reply;
}
Piece next_of(ByteSource& source) {
  const auto promise = std::make_shared<std::promise<Piece>>();
  source.next([promise](Result<Piece> piece) { promise->set_value(*std::move(piece)); });
  return promise->get_future().get();
}
std::string all_of(ByteSource& source) {
  std::string out;
  for (Piece piece; !piece.last; out += piece.bytes) piece = next_of(source);
  return out;
}

TEST_F(HranaService, RowsOfALongReadGoOutAsTheyAreRead) {
  node_.next = {piece("old", true, ""), piece("1", true, "tx"), piece("2", true, "tx"), piece("3", false, "tx")};
  Received reply = ask(service_, Form::Cursor, R"({"batch":{"steps":[)" + step("SELECT") + "]}}");
  EXPECT_EQ(reply.body.find('\n'), reply.body.size() - 1);
  ASSERT_TRUE(reply.more);
  EXPECT_EQ(all_of(*reply.more), R"({"type":"step_begin","step":0,"cols":[{"name":"a","decltype":null}]})"
                                 "\n"
                                 R"({"type":"row","row":["1"]})"
                                 "\n"
                                 R"({"type":"row","row":["2"]})"
                                 "\n"
                                 R"({"type":"row","row":["3"]})"
                                 "\n"
                                 R"({"type":"step_end","affected_row_count":0,"last_insert_rowid":null})"
                                 "\n"
                                 R"({"type":"replication_index","replication_index":null})"
                                 "\n");
  reply.more.reset();
  EXPECT_EQ(node_.asked, (Asked{"Q SELECT", "readonly:Q SELECT", "tx:Q", "tx:Q", "tx:Q COMMIT"}));
}

TEST_F(HranaService, ALongReadEndsEarly) {
  const std::string question = R"({"batch":{"steps":[)" + step("SELECT") + "]}}";
  // The client has gone.
  node_.next = {piece("old", true, ""), piece("1", true, "tx")};
  Received reply = ask(service_, Form::Cursor, question);
  EXPECT_FALSE(next_of(*reply.more).last);
  reply.more.reset();
  EXPECT_EQ(node_.asked.back(), "tx:Q COMMIT");
  // The transaction has ended.
  node_.next = {piece("old", true, ""), piece("1", true, "tx"),
                {.failure = without_effect(Errc::TransactionLost, "why")}};
  reply = ask(service_, Form::Cursor, question);
  EXPECT_NE(all_of(*reply.more).find(R"({"type":"error","error":{"message":"why","code":"SQLITE_BUSY"}})"),
            std::string::npos);
  // There are too many transactions: all rows at once.
  node_.asked.clear();
  node_.next = {piece("old", true, ""), {.failure = Error{Errc::Busy, "too many"}}, piece("1", false, "")};
  reply = ask(service_, Form::Cursor, question);
  EXPECT_NE(all_of(*reply.more).find("step_end"), std::string::npos);
  reply.more.reset();
  EXPECT_EQ(node_.asked, (Asked{"Q SELECT", "readonly:Q SELECT", "Q SELECT"}));
}

TEST_F(HranaService, AResultWithoutRoomInMemoryOrOnDiskBecomesTheErrorOfItsStatement) {
  configure_spills({.directory = "/dev/null", .chunk_bytes = 1000, .memory_bytes = 0, .head_bytes = 0});
  MemoryBudget::Reservation others(process_budget(), MemoryBudget::Use::Buffer);
  others.force_resize(process_budget().stats().capacity);
  node_.next = {piece(std::string(Rope::kPieceBytes, 'x'), false, ""), piece(std::string(2000, 'y'), false, "")};
  std::promise<Reply> reply;
  const std::string requests = execute("SELECT") + "," + execute("SELECT") + "," + execute("a");
  service_.answer({.body = R"({"requests":[)" + requests + "]}",
                   .caller = {.on_net_thread = run_inline}},
                  [&](Reply&& given) { reply.set_value(std::move(given)); });
  const Rope body = reply.get_future().get().body;
  configure_spills({});
  ASSERT_TRUE(body.intact());
  const std::string text = body.read(0, body.size()).value_or("");
  const std::string rest = text.substr(text.find(R"({"type":"error")"));
  EXPECT_GT(text.size() - rest.size(), Rope::kPieceBytes);
  EXPECT_NE(rest.find("was executed, but its results could not be delivered"), std::string::npos) << rest;
  EXPECT_TRUE(rest.ends_with(R"("code":"RESPONSE_TOO_LARGE","effect":"committed"}},)"
                             R"({"type":"ok","response":{"type":"execute","result":)" +
                             std::string(kInserted) + "}}]}"))
      << rest;
}

TEST_F(HranaService, VersionOneHasNoStreams) {
  EXPECT_EQ(ask(service_, Form::Execute, R"({"stmt":{"sql":"a"}})").body,
            "{\"result\":" + std::string(kInserted) + "}");
  const Received failed = ask(service_, Form::Execute, R"({"stmt":{"sql":"bad"}})");
  EXPECT_EQ(failed.status, 400);
  EXPECT_EQ(failed.body, kError);
  EXPECT_EQ(ask(service_, Form::Batch, R"({"batch":{"steps":[)" + step("bad") + "]}}").body,
            R"({"result":{"step_results":[null],"step_errors":[)" + kError + R"(]}})");
}

TEST_F(HranaService, NothingStaysOpenThatNobodyCanEnd) {
  ask(service_, Form::Execute, R"({"stmt":{"sql":"BEGIN"}})");
  EXPECT_EQ(node_.asked, (Asked{"deferred:RT", "tx:R ROLLBACK"}));
  node_.asked.clear();
  gone_ = true;
  ask(execute("BEGIN IMMEDIATE"));
  EXPECT_EQ(node_.asked, (Asked{"immediate:RT", "tx:R ROLLBACK"}));
}

TEST_F(HranaService, WhatTunesAConnectionIsTaken) {
  EXPECT_NE(ask(execute("PRAGMA synchronous=OFF")).find("\"ok\""), std::string::npos);
  ask(execute("PRAGMA journal_mode = WAL"));
  ASSERT_EQ(node_.asked.size(), 1u);
  EXPECT_EQ(node_.asked[0].substr(0, 9), "Q SELECT ");
}

}  // namespace
}  // namespace rq::hrana
