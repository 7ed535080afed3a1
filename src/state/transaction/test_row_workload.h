// The application that row_model_test.cc simulates. Its tables are tiny, so that most transactions conflict.
#pragma once

#include <array>
#include <optional>
#include <random>

#include "command/command.pb.h"

namespace rq::transaction::row_model {

// With SET NULL on parent.up, SQLite itself would let REPLACE insert an orphan.
inline const std::vector<std::string> kSchema = {
    "CREATE TABLE account(id INTEGER PRIMARY KEY, balance)",
    "CREATE TABLE payment(id INTEGER PRIMARY KEY AUTOINCREMENT, account REFERENCES account, amount)",
    "CREATE TABLE job(runs)",
    "CREATE TABLE tag(id INTEGER PRIMARY KEY, name TEXT COLLATE NOCASE UNIQUE, n DEFAULT 0)",
    "CREATE TABLE pair(k PRIMARY KEY, n) WITHOUT ROWID",
    "CREATE TABLE parent(id INTEGER PRIMARY KEY, up REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE)",
    "CREATE TABLE child(a REFERENCES parent ON DELETE SET NULL, b REFERENCES parent DEFERRABLE INITIALLY DEFERRED)"};

// Edition 2 adds these. A new row of `stock` counts the earlier moves, and each later move adds to it.
inline const std::vector<std::string> kTriggers = {
    "CREATE TABLE booking(day); CREATE TABLE move(item); CREATE TABLE stock(item INTEGER PRIMARY KEY, moves)",
    "CREATE TABLE note(id INTEGER PRIMARY KEY, body); CREATE VIRTUAL TABLE search USING fts5(body)",
    R"(CREATE TRIGGER one BEFORE INSERT ON booking BEGIN
         SELECT raise(ABORT, 'taken') FROM booking WHERE day = new.day; END)",
    "CREATE TRIGGER moved AFTER INSERT ON move BEGIN UPDATE stock SET moves = moves + 1 WHERE item = new.item; END",
    R"(CREATE TRIGGER stocked AFTER INSERT ON stock BEGIN
         UPDATE stock SET moves = (SELECT count(*) FROM move WHERE item = new.item) WHERE item = new.item; END)",
    "CREATE TRIGGER added AFTER INSERT ON note BEGIN INSERT INTO search(rowid, body) VALUES(new.id, new.body); END",
    "CREATE TRIGGER edited AFTER UPDATE ON note BEGIN UPDATE search SET body = new.body WHERE rowid = new.id; END",
    "CREATE TRIGGER removed AFTER DELETE ON note BEGIN DELETE FROM search WHERE rowid = old.id; END"};
inline const std::vector<std::string> kResetTriggerRows = {
    "DELETE FROM booking; DELETE FROM move; DELETE FROM stock; DELETE FROM note; INSERT INTO note VALUES(1, 'w1')"};
inline constexpr const char* kTriggerViolations =
    "SELECT 'double booking', day FROM booking GROUP BY day HAVING count(*) > 1 "
    "UNION ALL SELECT 'lost move', item FROM stock s WHERE moves <> (SELECT count(*) FROM move WHERE item = s.item) "
    "UNION ALL SELECT 'not found', id FROM note n WHERE id NOT IN (SELECT rowid FROM search(n.body)) "
    "UNION ALL SELECT 'still found', rowid FROM search WHERE (rowid, body) NOT IN note";
inline constexpr std::array kTriggerWrites = {"INSERT INTO booking VALUES(?)",
                                              "INSERT INTO booking VALUES(1)",
                                              "DELETE FROM booking WHERE day = ?",
                                              "INSERT INTO move VALUES(? % 2)",
                                              "INSERT INTO stock(item) VALUES(? % 2)",
                                              "INSERT INTO note(body) VALUES('w' || ?)",
                                              "UPDATE note SET body = 'w' || ? WHERE id = ?",
                                              "DELETE FROM note WHERE id IN (SELECT rowid FROM search('w' || ?))"};

inline const std::vector<std::string> kResetRows = {
    "DELETE FROM payment; DELETE FROM sqlite_sequence; DELETE FROM tag; DELETE FROM pair; DELETE FROM child",
    "DELETE FROM parent; INSERT INTO parent VALUES(1, NULL), (2, 1), (3, 3); INSERT INTO child VALUES(1, NULL)",
    "REPLACE INTO account VALUES(1, 0), (2, 0), (3, 0); REPLACE INTO job(rowid, runs) VALUES(1, 0), (2, 0), (3, 0)",
    "INSERT INTO tag VALUES(1, 'a1', 0), (2, 'b', 0)"};

inline constexpr std::array kMigrations = {
    "CREATE UNIQUE INDEX extra ON tag(n % 3) WHERE n > 0",
    "CREATE TRIGGER extra AFTER INSERT ON tag BEGIN DELETE FROM pair; END",
    "CREATE UNIQUE INDEX IF NOT EXISTS extra ON tag(n % 3) WHERE n > 0",
    "DROP INDEX IF EXISTS extra",
    "PRAGMA row_locks=OFF",
    "CREATE TABLE copy(id REFERENCES parent); INSERT INTO copy SELECT id FROM parent",
    "CREATE TABLE copy AS SELECT * FROM account",
    "PRAGMA foreign_key_check",
    "ANALYZE"};
inline const std::vector<std::string> kResetSchema = {"DROP INDEX IF EXISTS extra", "DROP TRIGGER IF EXISTS extra",
                                                      "DROP TABLE IF EXISTS copy; DROP TABLE IF EXISTS sqlite_stat1",
                                                      "PRAGMA row_locks=ON"};

inline constexpr const char* kViolations =
    "SELECT 'lost update', id FROM account a WHERE balance <> (SELECT total(amount) FROM payment WHERE account = a.id) "
    "UNION ALL SELECT 'repeated job', rowid FROM job WHERE runs > 1; PRAGMA foreign_key_check";

// These may fail. Each parameter is 1, 2 or 3.
inline constexpr std::array kUniqueWrites = {
    "INSERT INTO tag(name) VALUES('a' || ?)",
    "INSERT OR FAIL INTO tag(name) VALUES('A' || ?), ('a' || ?)",
    "INSERT OR ROLLBACK INTO tag(id, name) VALUES(1 + ?, 'A' || ?)",
    "INSERT INTO tag(name) VALUES('A' || ?) ON CONFLICT(name) DO UPDATE SET n = n + 1",
    "REPLACE INTO tag(id, name) VALUES(?, 'a' || ?)",
    "UPDATE tag SET name = 'A' || ? WHERE id = ?",
    "UPDATE OR REPLACE tag SET id = ? WHERE name = 'a' || ?",
    "UPDATE tag SET n = n + 1 WHERE id = (SELECT 1 + abs(random() % 3))",
    "UPDATE tag SET n = n + 1",
    "DELETE FROM tag WHERE name = 'a' || ?",
    "INSERT INTO pair VALUES(?, 1) ON CONFLICT DO UPDATE SET n = n + 1",
    "INSERT OR IGNORE INTO pair SELECT id + 0.0, 1 FROM tag",
    "DELETE FROM pair"};
inline constexpr std::array kForeignKeyWrites = {"INSERT INTO child(a) VALUES(?)",
                                                 "INSERT INTO child(b) VALUES(?)",
                                                 "UPDATE child SET a = ?, b = 1 + ? WHERE rowid = ?",
                                                 "DELETE FROM child WHERE ? IN (a, b)",
                                                 "INSERT INTO parent(up) VALUES(?)",
                                                 "REPLACE INTO parent VALUES(?, ?)",
                                                 "UPDATE parent SET id = 2 + ? WHERE id = ?",
                                                 "DELETE FROM parent WHERE id = ?"};
// A batch of these keeps its view.
inline constexpr std::array kUniqueInserts = {"INSERT INTO tag(name) VALUES('a' || ?)",
                                              "INSERT OR IGNORE INTO tag(id, name) VALUES(1 + ?, 'A' || ?)",
                                              "INSERT INTO pair VALUES(?, 1)"};
inline constexpr std::array kForeignKeyInserts = {"INSERT INTO child(a) VALUES(?)", "INSERT INTO child(b) VALUES(?)",
                                                  "INSERT INTO parent VALUES(2 + ?, ?)"};

struct Dice {
  int below(std::size_t bound) { return static_cast<int>(engine() % bound); }
  bool one_in(std::size_t count) { return below(count) == 0; }
  auto pick(const auto& choices) { return choices[below(choices.size())]; }
  std::mt19937_64 engine;
};

// The client rolls back if a statement fails, unless that is Optional.
enum class Role : std::uint8_t {
  Optional,
  Required,
  Reads,       // the client remembers its value
  ReadsAgain,  // it must return that value
  UsesValue,   // that value is added to its first parameter
  Pays,        // its second parameter is an amount, which identifies the payment
  CountsPayments,
  Setting,
  Savepoint,
  Release,
  RollbackTo,
  Commit,
  Rollback,
};
using Locking = pb::Statement::Locking;
struct Step {
  Role role;
  std::string_view sql;
  std::vector<std::int64_t> parameters;
  std::optional<Locking> locking;

  void add_to(pb::Request& request) const {
    pb::Statement& statement = *request.add_statements();
    statement.set_sql(std::string(sql));
    for (const std::int64_t value : parameters) statement.add_parameters()->mutable_value()->set_integer(value);
    if (!locking) return;
    *statement.mutable_locking() = *locking;
    Locking& clause = *statement.mutable_locking()->add_clauses() = *locking;
    clause.set_select_at(static_cast<std::uint32_t>(sql.find("SELECT")));
    statement.mutable_locking()->set_is_complex(clause.select_at() != 0);
  }
};
using Program = std::vector<Step>;

class Workload {
 public:
  Workload(Dice& dice, bool has_triggers)
      : dice_(dice), subjects_(has_triggers ? 5 : 4), focus_(dice.below(subjects_)),
        migrates_(dice.one_in(has_triggers ? 5 : 40)) {}
  [[nodiscard]] bool migrates() const { return migrates_; }

  Program single_write() {
    Program program;
    for (int count = 1 + dice_.below(2); count > 0; --count) add_write(program, subject());
    return program;
  }

  Program transaction() {
    Program program;
    if (dice_.one_in(8)) program.push_back({Role::Setting, "PRAGMA recursive_triggers=ON"});
    for (int count = 1 + dice_.below(3), savepoints = 0; count > 0; --count) {
      for (; dice_.one_in(6); ++savepoints) program.push_back({Role::Savepoint, "SAVEPOINT s"});
      dice_.one_in(3) ? add_write(program, subject()) : add_interaction(program, subject());
      if (savepoints > 0 && dice_.one_in(2)) program.push_back({Role::RollbackTo, "ROLLBACK TO s"});
      for (; savepoints > 0 && dice_.one_in(3); --savepoints) program.push_back({Role::Release, "RELEASE s"});
    }
    program.push_back(dice_.one_in(12) ? Step{Role::Rollback, "ROLLBACK"} : Step{Role::Commit, "COMMIT"});
    return program;
  }

 private:
  enum class Subject : std::uint8_t { Accounts, Jobs, UniqueKeys, ForeignKeys, Triggers };
  static constexpr const char* kBalance = "SELECT balance FROM account WHERE id = ?";
  static constexpr const char* kPay = "INSERT INTO payment(account, amount) VALUES(?, ?)";

  Subject subject() { return static_cast<Subject>(dice_.one_in(4) ? dice_.below(subjects_) : focus_); }
  std::int64_t key() { return 1 + dice_.below(3); }
  static Locking lock(Locking::Strength strength, Locking::Wait wait = Locking::WAIT) {
    Locking locking;
    locking.set_strength(strength);
    locking.set_wait(wait);
    return locking;
  }

  void add_write(Program& program, Subject subject) {
    if (subject == Subject::Accounts) {
      const std::int64_t id = key();
      program.push_back({Role::Required, "UPDATE account SET balance = balance + ? WHERE id = ?", {++amount_, id}});
      return program.push_back({Role::Pays, kPay, {id, amount_}});
    }
    Step step{Role::Optional, "UPDATE job SET runs = runs + 1 WHERE oid = (SELECT min(oid) FROM job WHERE NOT runs)"};
    if (subject == Subject::UniqueKeys) step.sql = dice_.pick(kUniqueWrites);
    if (subject == Subject::ForeignKeys) step.sql = dice_.pick(kForeignKeyWrites);
    if (subject == Subject::Triggers) step.sql = dice_.pick(kTriggerWrites);
    if (migrates_ && dice_.one_in(3)) step.sql = dice_.pick(kMigrations);
    add_with_keys(program, step);
  }

  void add_with_keys(Program& program, Step step) {
    for (const char letter : step.sql)
      if (letter == '?') step.parameters.push_back(key());
    program.push_back(step);
  }

  void add_interaction(Program& program, Subject subject) {
    const std::int64_t id = key();
    if (dice_.one_in(30)) {  // an aggregate locks its table, or in edition 1 the database
      program.push_back({Role::Reads, "SELECT count(*) FROM payment", {}, lock(Locking::UPDATE)});
      program.push_back({Role::ReadsAgain, "SELECT count(*) FROM payment"});
    } else if (subject > Subject::Jobs && dice_.one_in(3)) {
      const auto& inserts = subject == Subject::UniqueKeys ? kUniqueInserts : kForeignKeyInserts;
      for (int count = 2 + dice_.below(3); count > 0; --count)
        add_with_keys(
            program, {Role::Optional, subject == Subject::Triggers ? dice_.pick(kTriggerWrites) : dice_.pick(inserts)});
    } else if (subject > Subject::Jobs) {
      add_write(program, subject);
    } else if (subject == Subject::Jobs) {
      const char* const claim =
          dice_.one_in(3)
              ? "WITH next(id) AS (SELECT oid FROM job WHERE NOT runs ORDER BY -oid LIMIT 1) SELECT * FROM next"
              : "SELECT oid FROM job WHERE NOT runs LIMIT 1";
      program.push_back({Role::Reads, claim, {}, lock({}, Locking::SKIP_LOCKED)});
      program.push_back({Role::UsesValue, "UPDATE job SET runs = runs + 1 WHERE rowid = ?", {0}});
    } else if (dice_.one_in(3)) {
      program.push_back({Role::Reads, kBalance, {id}, lock(Locking::SHARE)});
      program.push_back({Role::CountsPayments, "SELECT count(*) FROM payment"});
      program.push_back({Role::ReadsAgain, kBalance, {id}});
    } else {
      const Locking::Wait wait = dice_.one_in(6) ? Locking::NOWAIT : Locking::WAIT;
      program.push_back({Role::Reads, kBalance, {id}, lock(Locking::NO_KEY_UPDATE, wait)});
      program.push_back({Role::Pays, kPay, {id, ++amount_}});
      program.push_back({Role::UsesValue, "UPDATE account SET balance = ? WHERE id = ?", {amount_, id}});
    }
  }

  Dice& dice_;
  const std::size_t subjects_;
  const int focus_;
  const bool migrates_;
  std::int64_t amount_ = 0;
};

}  // namespace rq::transaction::row_model
