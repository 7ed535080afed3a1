#include "sim/clients.h"

#include <algorithm>

#include "executor/supervised_run.h"

namespace rq::sim {
namespace {

constexpr Instant kPatience = milliseconds(2500);
constexpr std::int64_t kBalance = 100;
constexpr unsigned kColdRows = 120;

pb::Request request_of(pb::Request::Kind kind, const std::vector<std::string>& statements, bool transaction = false) {
  pb::Request request;
  request.set_kind(kind);
  for (const auto& sql : statements) request.add_statements()->set_sql(sql);
  request.set_transaction(transaction);
  return request;
}

constexpr unsigned kAtNewLeader = 1000, kAtOldLeader = 1001;  // clients of compare_leaders()

bool failed_inside(const command::Outcome& outcome) {
  return !outcome.error.empty() || outcome.results.find("\"error\"") != std::string::npos;
}

}  // namespace

Clients::Clients(Shared& shared) : shared_(shared), workload_(shared.world.seed) {}

// Mostly whoever says that it leads. Where two do, one of them leads no more and doesn't know: there reads show it.
Node* Clients::contact(Call::Way way) {
  std::vector<Node*> leaders;
  for (const auto& node : shared_.nodes)
    if (node->leads()) leaders.push_back(node.get());
  if (leaders.empty() || world().below(3) == 0) return shared_.nodes[world().below(shared_.nodes.size())].get();
  std::ranges::sort(leaders, {}, [](Node* node) { return node->driver().engine().term(); });
  return way == Call::Way::Linearizable ? leaders.front() : leaders.back();
}

void Clients::ask(pb::Request request, Call::Way way, Done done, Node* at) {
  auto call = std::make_shared<Call>();
  call->request = std::move(request);
  call->way = way;
  auto told = std::make_shared<Done>(std::move(done));
  call->done = [told](const Result<command::Outcome>& result) {
    // An operator who skips a long write also discards the other requests in its entry.
    const bool skipped = result && result->error == executor::stopped_text(raft::Stop::Reason::Skip);
    if (auto once = std::exchange(*told, nullptr)) once(skipped ? fail_without_effect(Errc::Canceled) : result);
  };
  world().after(kPatience, [told] {
    if (auto once = std::exchange(*told, nullptr)) once(fail(Errc::Timeout));
  });
  Node* node = at != nullptr ? at : contact(way);
  // Noticed by the operating system: nobody listens there.
  if (!node->up()) return world().after(milliseconds(5), [call] { call->failed(without_effect(Errc::NotOpen)); });
  node->serve(call);
}

Fate Clients::fate_of(const Result<command::Outcome>& result, const std::string& what) {
  world().trace(what);
  if (!result) {
    const Errc code = result.error().code;
    const bool without = result.error().effect == WriteEffect::None;
    const bool retried = code == Errc::LeadershipLost && shared_.is(Mutant::RetryOpenWrite);
    world().trace(without ? "refused" : "open");
    return without || retried ? Fate::Refused : Fate::Open;
  }
  world().trace(result->results);
  ++acknowledged_;
  return Fate::Acknowledged;
}

void Clients::set_up(std::function<void()> done) {
  std::vector<std::string> statements{
      "CREATE TABLE IF NOT EXISTS reg(k INTEGER PRIMARY KEY, v INTEGER, at REAL, r INTEGER)",
      "CREATE TABLE IF NOT EXISTS list(k INTEGER PRIMARY KEY, v TEXT, at TEXT)",
      "CREATE TABLE IF NOT EXISTS bank(id INTEGER PRIMARY KEY, b INTEGER CHECK(b >= 0))"};
  for (unsigned key = 0; key < shared_.settings.keys; ++key) {
    statements.push_back("INSERT OR IGNORE INTO reg VALUES(" + std::to_string(key) + ", 0, 0, 0)");
    statements.push_back("INSERT OR IGNORE INTO list VALUES(" + std::to_string(key) + ", '', '')");
  }
  for (unsigned id = 0; id < shared_.settings.accounts; ++id)
    statements.push_back("INSERT OR IGNORE INTO bank VALUES(" + std::to_string(id) + ", " + std::to_string(kBalance) +
                         ")");
  if (shared_.settings.cold) {
    statements.push_back("CREATE TABLE IF NOT EXISTS cold(id INTEGER PRIMARY KEY, v TEXT)");
    statements.push_back("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < " +
                         std::to_string(kColdRows) +
                         ") INSERT OR IGNORE INTO cold SELECT i, hex(randomblob(100)) FROM n");
  }
  if (shared_.long_writes != nullptr) statements.push_back("CREATE TABLE IF NOT EXISTS slow(id INTEGER)");
  if (shared_.settings.noise)
    statements.insert(statements.end(), executor::test::kSchema.begin(), executor::test::kSchema.end());
  ask(request_of(pb::Request::EXECUTE, statements), Call::Way::Log,
      [this, done](const Result<command::Outcome>& result) {
        if (result) return done();
        world().after(milliseconds(50), [this, done] { set_up(done); });
      });
}

void Clients::start() {
  for (unsigned client = 0; client < shared_.settings.clients; ++client) next(client);
  if (shared_.settings.poison.count() > 0) poison();
  if (shared_.settings.stresses_leases) shared_.elected = [this](Node& node) { compare_leaders(node); };
}

// What a new leader has acknowledged or shown is read at once from every node that still believes that it leads.
void Clients::compare_leaders(Node& elected) {
  if (stopped_) return;
  append(kAtNewLeader, &elected);
  world().after(milliseconds(3), [this, &elected] { read_list(kAtNewLeader, &elected); });
}

void Clients::next(unsigned client) {
  if (stopped_ || client == kAtOldLeader) return;
  if (client == kAtNewLeader)
    return world().after(Instant{1}, [this] {
      for (const auto& node : shared_.nodes)
        if (node->leads()) read_list(kAtOldLeader, node.get());
    });
  world().after(world().around(shared_.settings.think), [this, client] {
    if (!stopped_) act(client);
  });
}

void Clients::act(unsigned client) {
  ++operations_;
  if (shared_.settings.once && world().one_in(4)) return append_once(client);
  if (shared_.settings.sessions && world().one_in(8)) return append_in_session(client);
  if (shared_.settings.cold && world().one_in(12)) return write_cold(client);
  const std::uint64_t die = world().below(shared_.settings.noise ? 120 : 100);
  if (die < 22) return write_register(client);
  if (die < 32) return swap_register(client);
  if (die < 52) return read_register(client);
  if (die < 70) return append(client);
  if (die < 84) return read_list(client);
  if (die < 93) return transfer(client);
  if (die < 100) return read_bank(client);
  return noise(client);
}

void Clients::write_register(unsigned client) {
  const unsigned key = static_cast<unsigned>(world().below(shared_.settings.keys));
  const std::uint64_t value = ++values_;
  auto& history = registers_[key];
  const std::size_t place = history.size();
  history.push_back({.kind = RegisterOp::Kind::Write, .call = now(), .value = value});
  const std::string sql = "UPDATE reg SET v = " + std::to_string(value) +
                          ", at = julianday('now'), r = random() WHERE k = " + std::to_string(key);
  ask(request_of(pb::Request::EXECUTE, {sql}), Call::Way::Log,
      [this, client, key, place](const Result<command::Outcome>& result) {
        RegisterOp& op = registers_[key][place];
        const Fate fate = fate_of(result, "write");
        if (fate == Fate::Acknowledged) op.end = now();
        if (fate == Fate::Refused) op = {.call = op.call};  // an unanswered read: nothing
        if (result && failed_inside(*result))
          world().violated("a write that can't fail failed: " + result->error + result->results);
        next(client);
      });
}

void Clients::swap_register(unsigned client) {
  const unsigned key = static_cast<unsigned>(world().below(shared_.settings.keys));
  const std::uint64_t value = ++values_;
  auto& history = registers_[key];
  // Mostly what was written a little while ago: it often is the present value.
  std::uint64_t expected = 0;
  for (std::size_t back = 0; back < std::min<std::size_t>(3, history.size()); ++back)
    if (const RegisterOp& op = history[history.size() - 1 - back]; op.value != 0) expected = op.value;
  const std::size_t place = history.size();
  history.push_back({.kind = RegisterOp::Kind::CompareAndSet, .call = now(), .value = value, .expected = expected});
  const std::string sql = "UPDATE reg SET v = " + std::to_string(value) + " WHERE k = " + std::to_string(key) +
                          " AND v = " + std::to_string(expected);
  ask(request_of(pb::Request::EXECUTE, {sql}), Call::Way::Log,
      [this, client, key, place](const Result<command::Outcome>& result) {
        RegisterOp& op = registers_[key][place];
        const Fate fate = fate_of(result, "swap");
        if (fate == Fate::Acknowledged) {
          op.end = now();
          op.success = result->results.find("\"rows_affected\":1") != std::string::npos;
        }
        if (fate == Fate::Refused) op = {.call = op.call};
        next(client);
      });
}

void Clients::read_register(unsigned client) {
  const unsigned key = static_cast<unsigned>(world().below(shared_.settings.keys));
  const std::int64_t call = now();
  pb::Request request = request_of(pb::Request::QUERY, {"SELECT v FROM reg WHERE k = " + std::to_string(key)});
  const bool strong = world().one_in(4);
  request.set_read_only(strong);
  ask(request, strong ? Call::Way::Log : Call::Way::Linearizable,
      [this, client, key, call](const Result<command::Outcome>& result) {
        if (fate_of(result, "read") == Fate::Acknowledged) {
          const auto rows = first_column(result->results);
          if (!rows || rows->size() != 1)
            return world().violated("a read of a register answered " + result->error + result->results);
          registers_[key].push_back(
              {.kind = RegisterOp::Kind::Read, .call = call, .end = now(), .value = std::stoull(rows->front())});
        }
        next(client);
      });
}

void Clients::append(unsigned client, Node* at) {
  const unsigned key = static_cast<unsigned>(world().below(shared_.settings.keys));
  const std::uint64_t element = ++values_;
  auto& history = appends_[key];
  const std::size_t place = history.size();
  history.push_back({.element = element, .call = now()});
  const std::string sql = "UPDATE list SET v = v || '" + std::to_string(element) +
                          ",', at = datetime('now') WHERE k = " + std::to_string(key);
  auto request = std::make_shared<pb::Request>(request_of(pb::Request::EXECUTE, {sql}));
  ask(*request, Call::Way::Log, [this, client, key, place, request](const Result<command::Outcome>& result) {
    Append& mine = appends_[key][place];
    mine.fate = fate_of(result, "append");
    mine.end = now();
    if (result && failed_inside(*result))
      world().violated("an append that can't fail failed: " + result->error + result->results);
    // Refused for sure: sent again, as clients do (and as the mutant does when it isn't sure).
    if (mine.fate == Fate::Refused && shared_.is(Mutant::RetryOpenWrite) && !stopped_) {
      mine.fate = Fate::Open;
      ask(*request, Call::Way::Log, [this, client](const Result<command::Outcome>&) { next(client); });
      return;
    }
    next(client);
  }, at);
}

// The element comes from the session's counters, and the statement after the error would append it a second time.
void Clients::append_in_session(unsigned client) {
  const auto key = static_cast<unsigned>(world().below(shared_.settings.keys));
  const std::uint64_t element = ++values_;
  const std::size_t place = appends_[key].size();
  appends_[key].push_back({.element = element, .call = now()});
  const std::string sql = "UPDATE list SET v = v || last_insert_rowid() || ',' WHERE k = " + std::to_string(key);
  const std::string fails = world().one_in(2) ? "UPDATE bank SET b = -1" : "UPDATE OR ROLLBACK bank SET b = -1";
  pb::Request request = request_of(pb::Request::REQUEST, {sql, fails, sql});
  const command::Counters after{.last_insert_rowid = static_cast<std::int64_t>(element), .total_changes = 1};
  request.mutable_session()->mutable_counters()->set_last_insert_rowid(after.last_insert_rowid);
  ask(request, Call::Way::Log, [this, client, key, place, after](const Result<command::Outcome>& result) {
    Append& mine = appends_[key][place];
    mine.fate = fate_of(result, "session");
    mine.end = now();
    const auto as_expected = [&after](const command::Outcome& outcome) {
      const auto& statements = outcome.statements;
      return outcome.counters == after && statements.size() == 2 && statements[0].affected == 1 &&
             statements[1].error && statements[1].error->code == SQLITE_CONSTRAINT_CHECK;
    };
    if (result && !as_expected(*result))
      world().violated("a request of a session has the wrong outcome: " + result->error + result->results);
    next(client);
  });
}

// A write that is done once: it is sent several times, before and after it was answered, through any node. A batch of a
// queue has the key of its queue and a number; the next one is sent when it is answered, whatever copies are under way.
struct Clients::Repeated {
  unsigned client, key;
  std::size_t place;
  pb::Request request;
  std::uint64_t left;      // how often it is still to be sent
  unsigned under_way = 0;  // and how often nothing came back yet
  bool refused = true;     // each time
  bool over = false;       // its client does something else
  std::string answer;
  bool is_batch() const { return request.once().batch() != 0; }
};

void Clients::append_once(unsigned client) {
  const unsigned key = static_cast<unsigned>(world().below(shared_.settings.keys));
  const std::uint64_t element = ++values_;
  appends_[key].push_back({.element = element, .call = now()});
  auto write = std::make_shared<Repeated>(Repeated{
      .client = client,
      .key = key,
      .place = appends_[key].size() - 1,
      .request = request_of(pb::Request::EXECUTE, {"UPDATE list SET v = v || '" + std::to_string(element) +
                                                   ",', at = datetime('now') WHERE k = " + std::to_string(key)}),
      .left = 1 + world().below(5)});
  const bool batch = shared_.settings.queues && world().one_in(2);
  std::string name = std::to_string(batch ? client : element);
  name.insert(0, 16 - name.size(), batch ? 'q' : '0');
  std::ranges::reverse(name);
  write->request.mutable_once()->set_key(name);
  if (batch)
    write->request.mutable_once()->set_batch(element);
  else
    write->request.mutable_once()->set_digest(name);
  ++unanswered_;
  send_again(write);
}

// Whoever needs to know sends it until it is answered.
bool Clients::must_go_on(const Repeated& write) const {
  return shared_.settings.queues && appends_.at(write.key)[write.place].fate != Fate::Acknowledged;
}

void Clients::send_again(const std::shared_ptr<Repeated>& write) {
  if (stopped_ && !must_go_on(*write)) {
    write->left = 0;
    return end(*write);
  }
  if (write->left > 0) --write->left;
  ++write->under_way;
  ask(write->request, Call::Way::Log, [this, write](const Result<command::Outcome>& result) {
    --write->under_way;
    const Fate fate = fate_of(result, "once");
    write->refused &= fate == Fate::Refused;
    if (fate == Fate::Acknowledged) answered(*write, *result);
    if (write->left > 0 || write->under_way > 0 || !must_go_on(*write)) return end(*write);
    if (shared_.is(Mutant::NewBatchNumber) && write->is_batch() && !write->refused)
      write->request.mutable_once()->set_batch(++values_);
    world().after(world().around(milliseconds(100)), [this, write] { send_again(write); });
  });
  if (write->left == 0) return;
  world().after(world().around(milliseconds(world().one_in(2) ? 30 : 700)), [this, write] { send_again(write); });
}

void Clients::answered(Repeated& write, const command::Outcome& outcome) {
  const std::string answer = outcome.results + " at " + std::to_string(outcome.raft_index);
  if (failed_inside(outcome) || outcome.other_request)
    world().violated("a write that can't fail failed: " + outcome.error + answer);
  if (write.answer.empty()) write.answer = answer;
  if (write.answer != answer && !write.is_batch())
    world().violated("a write that is done once answered " + write.answer + ", then " + answer);
  Append& mine = appends_[write.key][write.place];
  if (mine.fate == Fate::Acknowledged) return;
  mine.end = now();
  mine.fate = Fate::Acknowledged;
  --unanswered_;
}

void Clients::end(Repeated& write) {
  Append& mine = appends_[write.key][write.place];
  const bool next_batch = write.is_batch() && mine.fate == Fate::Acknowledged;
  if (write.over || (!next_batch && (write.left > 0 || write.under_way > 0))) return;
  write.over = true;
  if (write.refused) mine.fate = Fate::Refused;
  next(write.client);
}

void Clients::read_list(unsigned client, Node* at) {
  const unsigned key = static_cast<unsigned>(world().below(shared_.settings.keys));
  const std::int64_t call = now();
  const std::uint64_t die = at != nullptr ? 2 : world().below(4);
  const Call::Way way = die == 0 ? Call::Way::Local : die == 1 ? Call::Way::Log : Call::Way::Linearizable;
  pb::Request request = request_of(pb::Request::QUERY, {"SELECT v FROM list WHERE k = " + std::to_string(key)});
  request.set_read_only(way == Call::Way::Log);
  ask(request, way, [this, client, key, call, way](const Result<command::Outcome>& result) {
    if (fate_of(result, "list") == Fate::Acknowledged) {
      const auto rows = first_column(result->results);
      if (rows && rows->size() == 1)
        list_reads_[key].push_back({parse_list(rows->front()), call, now(), way != Call::Way::Local});
      else if (way != Call::Way::Local)
        return world().violated("a read of a list answered " + result->error + result->results);
    }
    next(client);
  }, at);
}

void Clients::transfer(unsigned client) {
  const std::uint64_t from = world().below(shared_.settings.accounts);
  const std::uint64_t to = (from + 1 + world().below(shared_.settings.accounts - 1)) % shared_.settings.accounts;
  const std::string amount = std::to_string(1 + world().below(40));
  ask(request_of(pb::Request::EXECUTE,
                 {"UPDATE bank SET b = b + " + amount + " WHERE id = " + std::to_string(to),
                  "UPDATE bank SET b = b - " + amount + " WHERE id = " + std::to_string(from)},
                 true),
      Call::Way::Log, [this, client](const Result<command::Outcome>& result) {
        fate_of(result, "transfer");
        next(client);
      });
}

void Clients::read_bank(unsigned client) {
  const std::uint64_t die = world().below(3);
  const Call::Way way = die == 0 ? Call::Way::Local : die == 1 ? Call::Way::Log : Call::Way::Linearizable;
  pb::Request request = request_of(pb::Request::QUERY, {"SELECT b FROM bank ORDER BY id"});
  request.set_read_only(way == Call::Way::Log);
  ask(request, way, [this, client, way](const Result<command::Outcome>& result) {
    if (fate_of(result, "bank") == Fate::Acknowledged) {
      const auto rows = first_column(result->results);
      if (!rows && way == Call::Way::Local) return next(client);  // a node that is new
      std::vector<std::int64_t> balances;
      for (const std::string& row : rows.value_or(std::vector<std::string>{})) balances.push_back(std::stoll(row));
      const bool empty = balances.empty() && way == Call::Way::Local;
      if (!empty)
        if (const auto wrong = check_bank(balances, shared_.settings.accounts, kBalance * shared_.settings.accounts))
          world().violated(*wrong);
    }
    next(client);
  });
}

void Clients::noise(unsigned client) {
  ask(workload_.request(), Call::Way::Log, [this, client](const Result<command::Outcome>& result) {
    fate_of(result, "noise");
    next(client);
  });
}

// One row, or all rows of a few pages.
void Clients::write_cold(unsigned client) {
  const std::uint64_t row = 1 + world().below(kColdRows);
  const std::string where = world().one_in(6) ? " WHERE id / 30 = " + std::to_string(row / 30)
                                              : " WHERE id = " + std::to_string(row);
  ask(request_of(pb::Request::EXECUTE, {"UPDATE cold SET v = hex(randomblob(100))" + where}), Call::Way::Log,
      [this, client](const Result<command::Outcome>& result) {
        fate_of(result, "cold");
        next(client);
      });
}

// Now and then somebody sends what no process survives.
void Clients::poison() {
  world().after(world().around(shared_.settings.poison), [this] {
    if (stopped_ || shared_.calm) return;
    ask(request_of(pb::Request::EXECUTE, {"UPDATE cold SET v = v || 'x' WHERE id = 1 " + std::string(kLethal)}),
        Call::Way::Log, [this](const Result<command::Outcome>& result) {
          if (result) world().violated("an entry that nobody survives was acknowledged");
        });
    poison();
  });
}

void Clients::probe(std::function<void()> done) {
  const std::uint64_t element = ++values_;
  appends_[0].push_back({.element = element, .call = now()});
  const std::size_t place = appends_[0].size() - 1;
  ask(request_of(pb::Request::EXECUTE, {"UPDATE list SET v = v || '" + std::to_string(element) + ",' WHERE k = 0"}),
      Call::Way::Log, [this, place, done](const Result<command::Outcome>& written) {
        Append& mine = appends_[0][place];
        mine.fate = fate_of(written, "probe");
        mine.end = now();
        if (mine.fate != Fate::Acknowledged) return world().after(milliseconds(100), [this, done] { probe(done); });
        ask(request_of(pb::Request::QUERY, {"SELECT v FROM list WHERE k = 0"}), Call::Way::Linearizable,
            [this, done](const Result<command::Outcome>& read) {
              if (!read) return world().after(milliseconds(100), [this, done] { probe(done); });
              done();
            });
      });
}

void Clients::check(Node& node) {
  const auto column = [&](const std::string& sql) { return node.column(sql); };
  for (unsigned key = 0; key < shared_.settings.keys; ++key) {
    const auto list = column("SELECT v FROM list WHERE k = " + std::to_string(key));
    if (list.size() != 1) return world().violated("a list is gone, or " + node.name() + " cannot read it");
    if (const auto wrong = check_list(appends_[key], list_reads_[key], parse_list(list.front())))
      return world().violated("list " + std::to_string(key) + ": " + *wrong);
    const auto value = column("SELECT v FROM reg WHERE k = " + std::to_string(key));
    if (value.size() != 1) return world().violated("a register is gone");
    std::vector<RegisterOp> history = registers_[key];
    history.push_back(
        {.kind = RegisterOp::Kind::Read, .call = now(), .end = now() + 1, .value = std::stoull(value.front())});
    bool unjudged = false;
    if (const auto wrong = check_register(std::move(history), 1'000'000, &unjudged))
      return world().violated("register " + std::to_string(key) + ": " + *wrong);
    gave_up_ |= unjudged;
  }
  std::vector<std::int64_t> balances;
  for (const std::string& row : column("SELECT b FROM bank ORDER BY id")) balances.push_back(std::stoll(row));
  if (const auto wrong = check_bank(balances, shared_.settings.accounts, kBalance * shared_.settings.accounts))
    world().violated(*wrong);
}

}  // namespace rq::sim
