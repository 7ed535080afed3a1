// Spilling changes no response, and what is stored does not depend on a node's memory, its disk or its clients.
#include <array>
#include <sstream>

#include "base/memory_budget.h"
#include "base/spill.h"
#include "command/render.h"
#include "executor/settings.h"
#include "executor/test_node.h"
#include "executor/test_workload.h"

namespace rq::executor {
namespace {

using test::execute;
using test::mixed;

constexpr std::size_t kStoredMax = 400;
constexpr std::uint64_t kWholeDisk = std::uint64_t{1} << 60;

// How the process spills while it exists.
class Conditions {
 public:
  enum class Kind : std::uint8_t { Memory, Spills, NoRoom };
  Conditions(Kind kind, std::size_t chunk) {
    if (kind == Kind::Spills) configure_spills(SpillOptions::eager(::testing::TempDir(), chunk));
    if (kind != Kind::NoRoom) return;
    configure_spills({::testing::TempDir(), chunk, 0, kStoredMax + 1, kWholeDisk});
    others_.force_resize(process_budget().stats().capacity);
  }
  Conditions(const Conditions&) = delete;
  Conditions& operator=(const Conditions&) = delete;
  ~Conditions() { configure_spills({}); }

 private:
  MemoryBudget::Reservation others_{process_budget(), MemoryBudget::Use::Buffer};
};
using Kind = Conditions::Kind;

// Row i of `wide` has i + 1 random characters, of which some are not valid UTF-8. The date of row 12 cannot be encoded.
pb::Request wide_table(test::Workload& workload) {
  static constexpr std::array kCharacters = {"61", "22", "5c", "00", "c3a9", "e280a8", "f09f9880", "80", "f09f", "e2"};
  pb::Request request = execute({"CREATE TABLE wide(id INTEGER PRIMARY KEY, s TEXT, b BLOB, day DATE)"});
  std::string hex;
  for (int i = 0; i < 16; ++i) {
    hex += kCharacters.at(workload.below(kCharacters.size()));
    std::ostringstream sql;
    sql << "INSERT INTO wide VALUES(" << i << ", CAST(x'" << hex << "' AS TEXT), x'" << hex << "', "
        << (i == 12 ? "1 << 60" : "0") << ")";
    request.add_statements()->set_sql(sql.str());
  }
  return request;
}

std::string wide_statement(test::Workload& workload) {
  const std::string range = " id BETWEEN " + std::to_string(workload.below(16)) + " AND 15 - " +
                            std::to_string(workload.below(8));
  switch (workload.below(5)) {
    case 0:
      return "SELECT * FROM wide WHERE" + range;
    case 1:
      return "SELECT s, b, +b, abs(iif(id = 11, 1 << 63, id)) FROM wide WHERE" + range;  // an SQL error in row 11
    case 2:
      return "UPDATE wide SET day = day + 1 WHERE" + range + " RETURNING *";
    case 3:
      return "INSERT INTO d SELECT 99, s FROM wide WHERE" + range + " RETURNING *";  // violates a deferred key
    default:
      return "SELECT s, b FROM wide WHERE" + range;
  }
}

pb::Request random_request(test::Workload& workload, std::uint64_t number) {
  pb::Request request = workload.request();
  for (pb::Statement& statement : *request.mutable_statements())
    if (workload.below(4) == 0) statement.set_sql(wide_statement(workload));
  if (workload.below(2) == 0) request.set_kind(pb::Request::REQUEST);
  std::uint32_t render = 0;
  for (const std::uint32_t bit : {command::kAssociative, command::kBlobArray, command::kQualifyColumns})
    render |= workload.below(3) == 0 ? bit : 0;
  if (workload.below(2) == 0) {
    request.mutable_once()->set_key(std::to_string(number));
  } else {
    render |= workload.below(3) == 0 ? command::kExact : 0;
    if (workload.below(3) == 0) request.mutable_session();
  }
  request.set_render(render);
  return request;
}

// All that a front end can see of it.
std::string shown(command::Outcome outcome) {
  command::report_lost_results(outcome);
  EXPECT_TRUE(command::gather_results(outcome));
  std::string text = command::render_body(outcome, 0);
  for (const command::StatementResult& statement : outcome.statements) {
    for (const command::Span span : {statement.encoded, statement.columns})
      text += "\n" + outcome.results.substr(span.begin, span.size);
    text += statement.error.value_or(command::StatementError()).message;
  }
  return text;
}

void open(test::Rig& rig, std::uint32_t rules) {
  rig.options().apply_rules = rules;
  rig.options().once.answer_bytes = kStoredMax;
  rig.open();
  rig.apply({execute(test::kSchema), execute({"PRAGMA foreign_keys=ON"})});
}

struct Replica {
  Kind kind;
  bool has_clients;
};
constexpr std::array<Replica, 6> kReplicas = {{{Kind::Memory, true},
                                               {Kind::Spills, true},
                                               {Kind::NoRoom, true},
                                               {Kind::Memory, false},
                                               {Kind::Spills, false},
                                               {Kind::NoRoom, false}}};

struct Seen {
  int spilled = 0, without_room = 0;
};

void compare(const command::Outcome& outcome, Kind kind, const std::string& expected, Seen& seen) {
  const std::string got = shown(outcome);
  seen.spilled += outcome.spilled.in_memory() ? 0 : 1;
  if (kind == Kind::NoRoom && got.find("not enough disk space") != std::string::npos)
    ++seen.without_room;
  else
    EXPECT_EQ(got, expected);
}

void run_seed(std::uint64_t seed, std::uint32_t rules, Seen& seen) {
  SCOPED_TRACE("seed " + std::to_string(seed) + ", rules " + std::to_string(rules));
  test::Workload workload(seed);
  const std::size_t chunk = 1 + workload.below(seed % 2 == 0 ? 20 : 700);
  std::vector<pb::Request> requests = {wide_table(workload)};
  while (requests.size() < 120) requests.push_back(random_request(workload, requests.size()));
  std::vector<std::string> responses;
  std::string image;
  for (const auto [kind, has_clients] : kReplicas) {
    test::Rig rig;
    open(rig, rules);
    const Conditions conditions(kind, chunk);
    for (std::size_t i = 0; i < requests.size(); i += 2) {
      const std::vector<command::Outcome> outcomes = rig.apply({requests[i], requests[i + 1]}, has_clients);
      for (std::size_t j = 0; j < outcomes.size(); ++j) {
        if (image.empty()) responses.push_back(shown(outcomes[j]));
        compare(outcomes[j], kind, responses[i + j], seen);
      }
    }
    if (image.empty()) image = rig.image();
    ASSERT_TRUE(rig.image() == image) << "kind " << static_cast<int>(kind) << ", clients " << has_clients;
  }
}

TEST(LargeResults, ResponsesAndDatabasesAreTheSameOnEveryKindOfNode) {
  const char* const rounds = std::getenv("RQ_ROUNDS");  // NOLINT(concurrency-mt-unsafe)
  Seen seen;
  for (std::uint64_t seed = 0; seed < (rounds == nullptr ? 4 : std::stoull(rounds)) && !HasFailure(); ++seed)
    for (const std::uint32_t rules : {kBoundedResponses - 1, kBoundedResponses}) run_seed(seed, rules, seen);
  EXPECT_GT(seen.spilled, 100);
  EXPECT_GT(seen.without_room, 20);
}

// What a retry is told after a node without the client has applied the request.
std::string stored_response(std::uint32_t rules, const std::string& sql) {
  test::Rig rig;
  open(rig, rules);
  test::Workload workload(1);
  pb::Request request = mixed({"INSERT INTO p VALUES(1)", sql});
  request.mutable_once()->set_key("key");
  rig.apply({wide_table(workload), request}, false);
  EXPECT_EQ(rig.rows("SELECT * FROM p"), "1\n");
  return rig.run(request);
}

TEST(LargeResults, OnlyRowsThatCannotBeEncodedAreStoredDifferentlyUnderTheNewRules) {
  const std::string done = "!done at index 3; the answer was too long to be kept";
  const std::string first = R"({"last_insert_id":1,"rows_affected":1},)";
  for (const std::uint32_t rules : {kBoundedResponses - 1, kBoundedResponses}) {
    EXPECT_EQ(stored_response(rules, "SELECT s, b FROM wide"), done);
    EXPECT_EQ(stored_response(rules, "SELECT s, b, abs(iif(id = 15, 1 << 63, id)) FROM wide"),
              first + R"({"error":"integer overflow"})");
    EXPECT_EQ(stored_response(rules, "INSERT INTO d SELECT 99, b FROM wide RETURNING x, x"),
              first + R"({"error":"FOREIGN KEY constraint failed"})");
    EXPECT_TRUE(stored_response(rules, "SELECT day FROM wide WHERE id = 12").starts_with(first + R"({"error":)"));
    EXPECT_EQ(stored_response(rules, "SELECT * FROM wide") == done, rules >= kBoundedResponses);
  }
}

TEST(LargeResults, ANodeWithoutTheClientNeedsNoDisk) {
  for (const std::uint32_t rules : {kBoundedResponses - 1, kBoundedResponses}) {
    test::Rig rig;
    open(rig, rules);
    configure_spills({::testing::TempDir(), 100, 0, kStoredMax + 100, 0});
    pb::Request request = mixed({"INSERT INTO p VALUES(1)", "SELECT hex(zeroblob(100000))"});
    request.mutable_once()->set_key("key");
    rig.apply({request}, false);
    EXPECT_EQ(spill_usage().files, 0U);  // the executor keeps its last outcomes
    configure_spills({});
  }
}

// The first row is in a spill file, and more than a block of the digest follows it.
TEST(LargeResults, ATransactionMovesToANewSnapshotOnlyIfItsSpilledRowsAreTheSame) {
  test::Node node;
  test::Node other;
  for (test::Node* const one : {&node, &other}) {
    one->open();
    one->rig().apply({execute({"CREATE TABLE t(v)", "INSERT INTO t VALUES(1), (hex(zeroblob(200000)))"})});
  }
  node.begin();
  {
    const Conditions conditions(Kind::Spills, 1000);
    EXPECT_FALSE(node.run(mixed({"SELECT v FROM t"})).outcome.spilled.in_memory());
  }
  other.begin();
  EXPECT_EQ(other.view().repeat(node.view(), {}), true);
  other.end();
  other.rig().apply({execute({"UPDATE t SET v = 2 WHERE v = 1"})});
  other.begin();
  const Conditions conditions(Kind::Spills, 1000);
  EXPECT_EQ(other.view().repeat(node.view(), {}), false);
  other.end();
  node.end();
}

}  // namespace
}  // namespace rq::executor
