#include "sim/transaction_clients.h"

#include <array>
#include <set>

#include "command/unit.h"
#include "executor/settings.h"
#include "transaction/conflict.h"

namespace rq::sim {
namespace {

// Registers are the rows of some tables, lists of others. Each row keeps all values that it had; the rows of a list are
// its elements, in order.
constexpr unsigned kTables = 3, kRows = 2, kLists = 2;
constexpr unsigned kListsFrom = 100;
constexpr unsigned kCounter = 50;                 // one row that is incremented and never read
constexpr Instant kPatience = milliseconds(600);  // with an answer

std::string number(std::uint64_t value) { return std::to_string(value); }
unsigned object_of(unsigned table, unsigned row) { return 1 + table * 10 + row; }
std::string table_of(unsigned object) { return "tx_" + number(object / 10); }
std::string row_of(unsigned object) { return " WHERE k=" + number(object % 10 - 1); }

std::string read_sql(unsigned object) {
  return object >= kListsFrom ? "SELECT e FROM tx_list" + number(object - kListsFrom) + " ORDER BY n"
                              : "SELECT v FROM " + table_of(object) + row_of(object);
}
std::string write_sql(unsigned object, std::uint64_t value, const Settings& settings) {
  if (object >= kListsFrom && settings.row_locks) {  // generated IDs could commit out of order
    const std::string list = "tx_list" + number(object - kListsFrom);
    return "INSERT INTO " + list + " SELECT ifnull(max(n), 0) + 1, " + number(value) + " FROM " + list;
  }
  if (object >= kListsFrom)
    return "INSERT INTO tx_list" + number(object - kListsFrom) + "(e) VALUES(" + number(value) + ")";
  return "UPDATE " + table_of(object) + " SET v=" + number(value) + ", had=had||'" + number(value) + ",'" +
         row_of(object);
}

// Notes 0 and 1 have the values of tx_2, and each write to tx_0 adds a note. An "x" exempts a table from delivery.
constexpr const char* kIndexSchema = R"(
  CREATE TABLE IF NOT EXISTS xt_note(id INTEGER PRIMARY KEY, v INTEGER);
  CREATE VIRTUAL TABLE IF NOT EXISTS xt_search USING fts5(v);
  CREATE TRIGGER IF NOT EXISTS xt_add AFTER UPDATE ON tx_0 BEGIN INSERT INTO xt_note(v) VALUES(new.v); END;
  CREATE TRIGGER IF NOT EXISTS xt_edit AFTER UPDATE ON tx_2 BEGIN UPDATE xt_note SET v=new.v WHERE id=new.k; END;
  CREATE TRIGGER IF NOT EXISTS xt_added AFTER INSERT ON xt_note BEGIN
    INSERT INTO xt_search(rowid, v) VALUES(new.id, new.v); END;
  CREATE TRIGGER IF NOT EXISTS xt_edited AFTER UPDATE ON xt_note BEGIN
    UPDATE xt_search SET v=new.v WHERE rowid=new.id; END;
  INSERT OR IGNORE INTO xt_note VALUES(0, 0), (1, 0))";
constexpr const char* kCreateTrigger =
    "CREATE TRIGGER IF NOT EXISTS tx_now AFTER UPDATE ON tx_perhaps BEGIN UPDATE tx_2 SET v=new.v, "
    "had=had||new.v||',' WHERE k=0; END";
constexpr const char* kDropTrigger = "DROP TRIGGER IF EXISTS tx_now";

// A migration may find that its column has been added or dropped already.
bool has_error(const std::string& results) {
  return results.find("\"error\"") != std::string::npos && results.find("spare") == std::string::npos;
}

std::vector<unsigned> all_objects() {
  std::vector<unsigned> out;
  for (unsigned table = 0; table < kTables; ++table)
    for (unsigned row = 0; row < kRows; ++row) out.push_back(object_of(table, row));
  for (unsigned list = 0; list < kLists; ++list) out.push_back(kListsFrom + list);
  return out;
}

pb::Request request_of(pb::Request::Kind kind, const std::vector<std::string>& statements) {
  pb::Request request;
  request.set_kind(kind);
  request.set_transaction(true);
  for (const auto& sql : statements) request.add_statements()->set_sql(sql);
  return request;
}

// Nothing: the answer isn't one of a read.
std::optional<Access> seen(unsigned object, const std::string& results) {
  const auto rows = first_column(results);
  if (!rows) return std::nullopt;
  Access access{object >= kListsFrom ? Access::Kind::ReadList : Access::Kind::Read, object, {}};
  for (const std::string& row : *rows) access.values.push_back(std::stoull(row));
  if (access.kind == Access::Kind::Read && access.values.size() != 1) return std::nullopt;
  return access;
}

}  // namespace

struct TransactionClients::Running {
  unsigned client = 0;
  std::size_t place = 0;  // in the history
  std::shared_ptr<Session> session;
  std::string key;
  std::uint64_t statements_left = 0;
  std::uint64_t answers = 0;
  bool slow = false;  // its client thinks for long
  bool over = false;
  bool pauses = false;  // after a first read, for so long that it yields the write lock
  bool locks_rows = false, migrates = false, is_concurrent = false;
  enum class Style : std::uint8_t {
    Mixed,
    Reads,
    Blind,    // only writes whose responses never differ
    Perhaps,  // one write, which reaches a register only while a trigger exists
  } style = Style::Mixed;
};

struct TransactionClients::Statement {
  enum class Kind : std::uint8_t {
    Read,
    Write,
    Probe,  // fails if the object has the value, so its failure is a read
    Migration,
  } kind;
  unsigned object;
  std::uint64_t value;
  std::string sql;
};

void TransactionClients::set_up(std::function<void()> done) {
  std::vector<std::string> statements;
  for (unsigned table = 0; table < kTables; ++table) {
    const std::string name = "tx_" + number(table);
    statements.push_back("CREATE TABLE IF NOT EXISTS " + name + "(k INTEGER PRIMARY KEY, v INTEGER, had TEXT)");
    for (unsigned row = 0; row < kRows; ++row)
      statements.push_back("INSERT OR IGNORE INTO " + name + " VALUES(" + number(row) + ", 0, '')");
  }
  for (unsigned list = 0; list < kLists; ++list)
    statements.push_back("CREATE TABLE IF NOT EXISTS tx_list" + number(list) + "(n INTEGER PRIMARY KEY, e INTEGER)");
  // Who writes to one of these writes to a register: always; while the schema says so.
  for (const char* name : {"tx_by_trigger", "tx_perhaps"}) {
    statements.push_back("CREATE TABLE IF NOT EXISTS " + std::string(name) + "(k INTEGER PRIMARY KEY, v INTEGER)");
    statements.push_back("INSERT OR IGNORE INTO " + std::string(name) + " VALUES(0, 0)");
  }
  statements.push_back(
      "CREATE TRIGGER IF NOT EXISTS tx_always AFTER UPDATE ON tx_by_trigger BEGIN UPDATE tx_1 SET "
      "v=new.v, had=had||new.v||',' WHERE k=0; END");
  if (shared_.settings.concurrent) {
    statements.emplace_back("CREATE TABLE IF NOT EXISTS tx_empty(x CHECK(x IS NULL))");
    statements.emplace_back("CREATE TABLE IF NOT EXISTS tx_counter(k INTEGER PRIMARY KEY, n INTEGER, had TEXT)");
    statements.emplace_back("INSERT OR IGNORE INTO tx_counter VALUES(0, 0, '')");
  }
  if (shared_.settings.row_locks) statements.emplace_back(kIndexSchema);
  clients_.ask(request_of(pb::Request::EXECUTE, statements), Call::Way::Log,
               [this, done](const Result<command::Outcome>& result) {
                 if (result) return shared_.settings.row_locks ? set_edition(done) : done();
                 world().after(milliseconds(50), [this, done] { set_up(done); });
               });
}

void TransactionClients::set_edition(const std::function<void()>& done) {
  pb::Request request = request_of(pb::Request::EXECUTE, {"PRAGMA edition=2"});
  request.set_transaction(false);
  request.set_may_set_edition(true);
  clients_.ask(request, Call::Way::Log, [this, done](const Result<command::Outcome>& result) {
    if (result && result->failed == 0) return done();
    world().after(milliseconds(50), [this, done] { set_edition(done); });
  });
}

void TransactionClients::start() {
  const unsigned least = shared_.settings.concurrent ? 5 : 3;
  for (unsigned client = 0; client < least + world().below(3); ++client) next(client);
  if (shared_.settings.unchained_units)
    world().after(world().between(shared_.settings.storm / 4, shared_.settings.storm), [this] { raise_apply_rules(); });
}

// As the leader does at the end of a rolling upgrade. The proposal may be lost.
void TransactionClients::raise_apply_rules() {
  pb::Proposal proposal;
  proposal.set_apply_rules(executor::kChainedUnits);
  if (Node* const leader = shared_.leader()) leader->propose(proposal);
}

void TransactionClients::note_writes(const Transaction& acknowledged) {
  for (const Access& access : acknowledged.accesses)
    if (access.kind == Access::Kind::Write) newest_[access.object] = access.values.front();
}

void TransactionClients::next(unsigned client) {
  if (stopped_) return;
  world().after(world().around(shared_.settings.think), [this, client] {
    if (stopped_) return;
    const std::uint64_t die = world().below(100);
    if (die < 60) return transact(client);
    if (die < 85) return write_once(client);
    if (die < 95) return read_all(client);
    change_schema(client);
  });
}

// ---- single requests

void TransactionClients::single(unsigned client, const std::string& sql, std::vector<Access> accesses, bool sure) {
  const std::size_t place = history_.size();
  history_.push_back({.name = "write " + number(place), .call = now(), .end = now(), .accesses = std::move(accesses)});
  clients_.ask(request_of(pb::Request::EXECUTE, {sql}), Call::Way::Log,
               [this, client, place, sure](const Result<command::Outcome>& result) {
                 if (result && has_error(result->results))
                   world().violated("a single write failed: " + result->results);
                 history_[place].end = now();
                 if (result && sure) history_[place].fate = Fate::Acknowledged;
                 if (result && sure) note_writes(history_[place]);
                 next(client);
               });
}

void TransactionClients::write_once(unsigned client) {
  const std::uint64_t value = ++values_;
  const std::uint64_t die = world().below(10);
  const auto objects = all_objects();
  const unsigned object = die < 8 ? objects[world().below(objects.size())] : object_of(die == 8 ? 1 : 2, 0);
  const std::string sql = die < 8 ? write_sql(object, value, shared_.settings)
                                  : std::string("UPDATE ") + (die == 8 ? "tx_by_trigger" : "tx_perhaps") +
                                        " SET v=" + number(value);
  single(client, sql, {{Access::Kind::Write, object, {value}}}, die != 9);
}

void TransactionClients::change_schema(unsigned client) {
  if (shared_.settings.row_locks) return single(client, migration(), {}, true);
  single(client, world().one_in(2) ? kCreateTrigger : kDropTrigger, {}, true);
}

std::string TransactionClients::migration() {
  constexpr std::array kMigrations{kCreateTrigger,
                                   kDropTrigger,
                                   "ALTER TABLE xt_note ADD COLUMN spare DEFAULT 1",
                                   "ALTER TABLE xt_note DROP COLUMN spare",
                                   "CREATE INDEX IF NOT EXISTS tx_index ON tx_1(v)",
                                   "DROP INDEX IF EXISTS tx_index",
                                   "ANALYZE tx_list0"};
  return kMigrations[world().below(kMigrations.size())];
}

void TransactionClients::read_all(unsigned client) {
  const std::size_t place = history_.size();
  history_.push_back({.name = "read " + number(place), .call = now(), .end = now(), .fate = Fate::Refused});
  std::string sql;  // one statement sees one state
  for (const unsigned object : all_objects())
    if (object < kListsFrom)
      sql += (sql.empty() ? "SELECT v FROM " : " UNION ALL SELECT v FROM ") + table_of(object) + row_of(object);
  clients_.ask(request_of(pb::Request::QUERY, {sql}), Call::Way::Linearizable,
               [this, client, place](const Result<command::Outcome>& result) {
                 Transaction& mine = history_[place];
                 mine.end = now();
                 const auto rows = result ? first_column(result->results) : std::nullopt;
                 if (rows && rows->size() == kTables * kRows)
                   for (std::size_t i = 0; i < rows->size(); ++i)
                     mine.accesses.push_back({Access::Kind::Read, all_objects()[i], {std::stoull((*rows)[i])}});
                 next(client);
               });
}

// ---- transactions

Node* TransactionClients::contact() {
  for (const auto& node : shared_.nodes)
    if (node->leads() && world().one_in(2)) return node.get();
  return shared_.leader();
}

void TransactionClients::transact(unsigned client) {
  Node* const node = contact();
  if (node == nullptr) return next(client);
  auto one = std::make_shared<Running>(Running{
      .client = client, .place = history_.size(), .statements_left = 1 + world().below(5), .slow = world().one_in(6)});
  one->key = number(++transactions_);
  one->key.insert(0, 16 - one->key.size(), 't');
  using transaction::Mode;
  constexpr std::array kModes{Mode::Immediate, Mode::ReadCommitted, Mode::ReadOnly, Mode::Deferred,
                              Mode::Deferred,  Mode::Deferred,      Mode::Deferred, Mode::Deferred};
  Mode mode = kModes[world().below(kModes.size())];
  if (shared_.settings.concurrent) {
    if (!world().one_in(5)) mode = Mode::Concurrent;
    const std::uint64_t die = world().below(12);
    one->style = die < 4 ? Running::Style::Blind : die == 4 ? Running::Style::Perhaps : Running::Style::Mixed;
    if (one->style == Running::Style::Perhaps) one->statements_left = 1;
    one->slow = one->slow && world().one_in(4);  // with the write lock it would keep all others from committing
  }
  if (shared_.settings.row_locks && !world().one_in(4)) {
    one->locks_rows = !world().one_in(3);
    one->migrates = world().one_in(one->locks_rows ? 20 : 4);
    mode = one->locks_rows ? Mode::ReadCommitted : world().one_in(2) ? Mode::Immediate : Mode::Deferred;
  }
  one->is_concurrent = mode == Mode::Concurrent;
  if (mode == Mode::ReadOnly) one->style = Running::Style::Reads;
  one->pauses = mode == Mode::Immediate && shared_.settings.turn <= seconds(1) && world().one_in(4);
  if (one->pauses) one->style = Running::Style::Mixed, one->statements_left = 3;
  one->session = std::make_shared<Session>(shared_, *node, mode, one->key);
  if (one->locks_rows) one->session->use_row_locks();
  history_.push_back({.name = "transaction " + number(transactions_), .call = now(), .end = now()});
  go_on(one);
}

TransactionClients::Statement TransactionClients::next_statement(Running& one) {
  const auto objects = all_objects();
  const unsigned object = objects[world().below(objects.size())];
  if (one.migrates && world().one_in(2)) return {Statement::Kind::Migration, 0, 0, migration()};
  if (one.locks_rows && one.style == Running::Style::Mixed && world().one_in(2)) return locking_read(object);
  if (one.style == Running::Style::Reads || one.pauses) return {Statement::Kind::Read, object, 0, read_sql(object)};
  if (one.style != Running::Style::Mixed || (shared_.settings.concurrent && world().one_in(3)))
    return concurrent_statement(one, object);
  if (!one.locks_rows && !world().one_in(2)) return {Statement::Kind::Read, object, 0, read_sql(object)};
  const std::uint64_t value = ++values_;
  return {Statement::Kind::Write, object, value, write_sql(object, value, shared_.settings)};
}

// Row locks are serializable only if every read locks. With DISTINCT, the clause locks the table, and so its new rows.
TransactionClients::Statement TransactionClients::locking_read(unsigned object) {
  std::string sql = read_sql(object) + (world().one_in(4) ? " FOR SHARE" : " FOR UPDATE");
  if (object >= kListsFrom) sql.insert(sql.find(' '), " DISTINCT");
  if (object < kListsFrom && world().one_in(3))
    sql = (world().one_in(2) ? "SELECT (" : "SELECT v FROM (") + sql + ")";
  return {Statement::Kind::Read, object, 0, sql};
}

// The statements that only seeds with concurrent transactions have. Locking transactions run them too.
TransactionClients::Statement TransactionClients::concurrent_statement(Running& one, unsigned object) {
  using Kind = Statement::Kind;
  const std::uint64_t value = ++values_;
  if (one.style == Running::Style::Perhaps)
    return {Kind::Write, object_of(2, 0), value, "UPDATE tx_perhaps SET v=" + number(value)};
  if (one.style == Running::Style::Blind && world().one_in(2))
    return {Kind::Write, object, value, write_sql(object, value, shared_.settings)};
  if (one.style == Running::Style::Blind)
    return {Kind::Write, kCounter, value, "UPDATE tx_counter SET n=n+1, had=had||'" + number(value) + ",'"};
  // The table gets a row, which its constraint rejects, only if the register has the expected value.
  if (object < kListsFrom && !one.locks_rows && !world().one_in(6))
    return {Kind::Probe, object, newest_[object],
            "INSERT INTO tx_empty SELECT 1 FROM " + table_of(object) + row_of(object) +
                " AND v=" + number(newest_[object])};
  if (object >= kListsFrom && world().one_in(2))  // a concurrent transaction falls back to locking
    return {Kind::Write, object, value, write_sql(object, value, shared_.settings) + " RETURNING n"};
  return {Kind::Write, object_of(1, 0), value, "UPDATE tx_by_trigger SET v=" + number(value)};
}

// False: the response is wrong.
bool TransactionClients::note_response(Running& one, const Statement& statement, const std::string& results) {
  Transaction& mine = history_[one.place];
  if (statement.kind == Statement::Kind::Probe && results.find("CHECK constraint failed") != std::string::npos) {
    ++shared_.concurrent[ConcurrentCounts::FailedStatement];
    mine.accesses.push_back({Access::Kind::Read, statement.object, {statement.value}});
    return true;
  }
  if (has_error(results))
    return world().violated("a statement of " + mine.name + " failed: " + results), false;
  if (statement.kind != Statement::Kind::Read) return true;
  std::optional<Access> access = seen(statement.object, results);
  if (!access) return world().violated("a read of " + mine.name + " answered " + results), false;
  mine.accesses.push_back(*std::move(access));
  return true;
}

// The next statement; its answer, or none within the client's patience.
void TransactionClients::go_on(const std::shared_ptr<Running>& one) {
  if (one->statements_left-- == 0) return commit(one);
  const Statement statement = next_statement(*one);
  // Noted before it runs: nobody else may ever see it, unless it is committed.
  if (statement.kind == Statement::Kind::Write)
    history_[one->place].accesses.push_back({Access::Kind::Write, statement.object, {statement.value}});
  const std::uint64_t answer = ++one->answers;
  const bool locks = statement.kind == Statement::Kind::Read && world().one_in(8);
  one->session->run(statement.sql,
                    [this, one, statement, answer](const Result<command::Outcome>& result) {
                      if (one->over || one->answers != answer) return;
                      ++one->answers;
                      if (!result) return over(one, Fate::Refused);
                      history_[one->place].end = now();
                      if (!note_response(*one, statement, result->results)) return;
                      if (world().one_in(40)) return over(one, Fate::Refused);  // the client is never heard of again
                      if (std::exchange(one->pauses, false))
                        return world().after(shared_.settings.turn * 3 / 2, [this, one] { go_on(one); });
                      world().after(one->slow ? world().between(milliseconds(50), milliseconds(400))
                                              : world().around(shared_.settings.think / 4),
                                    [this, one] { go_on(one); });
                    },
                    locks);
  world().after(kPatience, [this, one, answer] {
    if (!one->over && one->answers == answer) over(one, Fate::Refused);
  });
}

void TransactionClients::commit(const std::shared_ptr<Running>& one) {
  if (world().one_in(8)) {
    one->session->roll_back();
    return over(one, Fate::Refused);
  }
  ++asking_;
  const std::uint64_t answer = ++one->answers;
  const auto told = [this, one, answer](const Result<command::Outcome>& result) {
    if (one->answers != answer) return;
    ++one->answers;
    if (!result && result.error().code == Errc::TransactionConflict) return conflicted(one, result.error());
    if (!result) return ask_fate(one);
    --asking_;
    switch (command::fate_of(*result)) {
      case command::Fate::Done:
        ++committed_;
        return over(one, Fate::Acknowledged);
      case command::Fate::Refused:
        return world().violated(history_[one->place].name + " met another state than it had seen");
      default:
        return over(one, Fate::Refused);
    }
  };
  one->session->commit(told);
  // The status request of an impatient client may overtake its COMMIT.
  const bool impatient = shared_.settings.concurrent && world().one_in(10);
  world().after(impatient ? world().around(shared_.settings.committer_delay / 2) : kPatience,
                [told] { told(fail(Errc::Timeout)); });
}

// The client relies on the error and sends no status request.
void TransactionClients::conflicted(const std::shared_ptr<Running>& one, const Error& why) {
  --asking_;
  const bool schema = why.detail == transaction::schema_conflict().detail;
  if (shared_.settings.row_locks && !one->is_concurrent) return over(one, Fate::Refused);  // it has waited for locks
  ++shared_.concurrent[schema ? ConcurrentCounts::SchemaConflict : ConcurrentCounts::Conflict];
  if (!schema && one->style != Running::Style::Mixed)
    return world().violated(history_[one->place].name + " has read nothing and conflicts: " + why.text());
  over(one, Fate::Refused);
}

// The log itself says it, by any node.
void TransactionClients::ask_fate(const std::shared_ptr<Running>& one) {
  if (shared_.is(Mutant::GuessOutcome)) {
    --asking_;
    return over(one, Fate::Refused);
  }
  clients_.ask(executor::PrivateView::question(one->key, one->session->since()), Call::Way::Log,
               [this, one](const Result<command::Outcome>& result) {
                 if (!result) return world().after(milliseconds(50), [this, one] { ask_fate(one); });
                 --asking_;
                 const command::Fate fate = command::fate_of(*result);
                 if (fate == command::Fate::Forgotten)
                   return world().violated("nobody knows what became of " + history_[one->place].name);
                 if (fate == command::Fate::Refused)
                   return world().violated(history_[one->place].name + " met another state than it had seen");
                 over(one, fate == command::Fate::Done ? Fate::Acknowledged : Fate::Refused);
               });
}

void TransactionClients::over(const std::shared_ptr<Running>& one, Fate fate) {
  one->over = true;
  // The client disconnects. Otherwise its locks would make the next client give up too, and few would commit.
  if (shared_.settings.row_locks) world().after(world().around(milliseconds(20)), [one] { one->session->roll_back(); });
  Transaction& mine = history_[one->place];
  if (fate == Fate::Acknowledged && one->style == Running::Style::Perhaps) fate = Fate::Open;
  mine.fate = fate;
  if (fate == Fate::Acknowledged) {
    mine.end = now();
    note_writes(mine);
  }
  world().trace(mine.name + number(static_cast<std::uint64_t>(fate)));
  next(one->client);
}

void TransactionClients::check(Node& node) {
  Versions versions;
  for (const unsigned object : all_objects()) {
    const auto rows = node.column(object >= kListsFrom ? read_sql(object)
                                                       : "SELECT had FROM " + table_of(object) + row_of(object));
    if (object < kListsFrom && rows.size() != 1) return world().violated("a row of " + table_of(object) + " is gone");
    std::vector<std::uint64_t>& values = versions[object];
    if (object < kListsFrom) values = parse_list(rows.front());
    for (const std::string& row : rows)
      if (object >= kListsFrom) values.push_back(std::stoull(row));
  }
  if (shared_.settings.concurrent) {
    const auto counter = node.column("SELECT had FROM tx_counter UNION ALL SELECT n FROM tx_counter");
    if (counter.size() != 2) return world().violated("the row of tx_counter is gone");
    versions[kCounter] = parse_list(counter[0]);
    if (counter[1] != number(versions[kCounter].size())) return world().violated("an increment is lost");
  }
  if (const auto wrong = check_serializable(history_, versions)) return world().violated(*wrong);
  if (shared_.settings.row_locks) check_index(node, versions);
}

void TransactionClients::check_index(Node& node, const Versions& versions) {
  std::multiset<std::string> expected;
  for (unsigned row = 0; row < kRows; ++row) {
    for (const std::uint64_t value : versions.at(object_of(0, row))) expected.insert(number(value));
    const std::vector<std::uint64_t>& edits = versions.at(object_of(2, row));
    expected.insert(number(edits.empty() ? 0 : edits.back()));
  }
  const auto notes = node.column("SELECT v FROM xt_note");
  if (std::multiset(notes.begin(), notes.end()) != expected)
    return world().violated("the effect of a trigger is lost or repeated");
  const auto found = node.column("SELECT n.v FROM xt_note n, xt_search(n.v) s WHERE s.rowid = n.id ORDER BY n.id");
  if (found != notes || node.column("SELECT v FROM xt_search ORDER BY rowid") != notes)
    world().violated("the full-text index differs from its table");
}

}  // namespace rq::sim
