#include "store/read_connections.h"

#include <engine.h>

#include <algorithm>
#include <thread>

#include "base/memory_budget.h"
#include "base/this_process.h"

namespace rq::store {
namespace {

// A PRAGMA acts when it is compiled, some on the whole process: texts of clients get here to show their plans.
class OnlyLooks final : public sql::Authorizer {
 public:
  int authorize(sql::Connection&, int action, const char*, const char* argument, const char*, const char*) override {
    return action == SQLITE_PRAGMA && argument != nullptr ? SQLITE_DENY : SQLITE_OK;
  }
};

}  // namespace

Result<> ReadConnections::connect() {
  sql::ReaderOptions reader{.path = options_.path,
                            .clock = options_.clock,
                            .settings = &settings_,
                            .on_damage = options_.on_damage,
                            .on_io_error = options_.on_io_error,
                            .encoders = options_.encoders};
  // One limit for all databases of the process.
  static const auto kStatementMemory = std::make_shared<sql::StatementMemory>(
      process_budget().scaled(reader.statement_memory->bytes_max, 32));
  reader.statement_memory = kStatementMemory;
  const unsigned threads = thread_counts(usable_cores(), process_budget().stats().limit).read;
  pool_ = std::make_unique<sql::ReadPool>(sql::ReadPool::Options{
      .reader = reader, .connections_max = options_.pool_max, .connections_max_is_strict = options_.pool_max_is_strict,
      .threads_max = threads});
  inline_options_ = reader;
  inline_options_.busy_timeout_ms = 0;  // a net thread waits for nobody: the pool does
  for (unsigned i = 0; i < options_.net_threads; ++i) inline_.push_back(std::make_unique<InlineReader>());
  RQ_TRY(inline_.front()->reader, sql::Reader::open(inline_options_));
  return {};
}

void ReadConnections::interrupt() {
  if (pool_) pool_->interrupt();
}

void ReadConnections::stop() {
  if (pool_) pool_->stop();
}

bool ReadConnections::look(const std::function<void(sql::Connection&)>& work) const {
  const std::lock_guard lock(looking_mutex_);
  if (!looking_) {
    const Result<sql::Extensions> extensions = sql::find_extensions(settings_.get().second.extensions);
    if (!extensions) return false;
    auto opened = sql::Connection::open(sql::Purpose::Reader, {.path = options_.path,
                                                               .clock = options_.clock,
                                                               .cache_kib = 64,
                                                               .statements_cached = 16,
                                                               .extensions = *extensions});
    if (!opened) return false;
    static OnlyLooks only_looks;
    (*opened)->set_authorizer(&only_looks);
    looking_ = *std::move(opened);
  }
  work(*looking_);
  return true;
}

std::unique_ptr<ReadConnections::Names> ReadConnections::open_names() const {
  const auto [version, settings] = settings_.get();
  const Result<sql::Extensions> extensions = sql::find_extensions(settings.extensions);
  if (!extensions) return nullptr;
  auto opened = sql::Connection::open(sql::Purpose::Reader, {.path = options_.path,
                                                             .clock = options_.clock,
                                                             .cache_kib = 64,
                                                             .statements_cached = 4,
                                                             .foreign_keys = settings.foreign_keys,
                                                             .extensions = *extensions});
  if (!opened) return nullptr;
  rq_trust_functions((*opened)->handle());
  if (settings.recursive_triggers)  // REPLACE then fires the triggers of a deletion
    rq_set_cascade_settings((*opened)->handle(), rq_cascade_settings((*opened)->handle()) | RQ_RECURSIVE_TRIGGERS);
  static OnlyLooks only_looks;
  (*opened)->set_authorizer(&only_looks);
  auto names = std::make_unique<Names>();
  names->settings = version;
  names->connection = *std::move(opened);
  names->uses = std::make_unique<sql::TableUses>(*names->connection, sql::TableUses::Place::Log);
  return names;
}

sql::TableUse ReadConnections::tables_of(const pb::Request& request) const {
  const std::lock_guard lock(names_mutex_);
  if (!names_ || names_->settings != settings_.version()) names_ = open_names();
  return names_ ? names_->uses->of(request) : sql::TableUse::everything();
}

void ReadConnections::close_unused() {
  pool_->drop_unused(std::exchange(closed_unused_at_, options_.clock->now()), 0);
  for (const auto& slot : inline_) {
    if (slot->busy.exchange(true)) continue;
    if (!std::exchange(slot->used, false)) slot->reader.reset();
    slot->busy.store(false);
  }
}

ReadConnections::Inline::Inline(ReadConnections& connections, int net_thread)
    : slot_(net_thread < 0 ? nullptr : connections.inline_[static_cast<std::size_t>(net_thread)].get()) {
  if (slot_ == nullptr) return;
  if (slot_->busy.exchange(true)) {
    slot_ = nullptr;
    return;
  }
  if (!connections.gate_closed_.load()) {
    if (!slot_->reader) {
      if (Result<std::unique_ptr<sql::Reader>> opened = sql::Reader::open(connections.inline_options_))
        slot_->reader = *std::move(opened);
    }
    reader_ = slot_->reader.get();
    slot_->used = true;
  }
  if (reader_ == nullptr) give_back();
}

// ---- the executor's side

void ReadConnections::close() {
  if (!pool_) return;
  exchange_mutex_.lock();
  pool_->begin_exchange();
  (void)close_gate(std::chrono::milliseconds::max());
  for (auto& slot : inline_) slot->reader.reset();
  looking_mutex_.lock();
  looking_.reset();
  names_mutex_.lock();
  names_.reset();
}

void ReadConnections::open() {
  if (!pool_) return;
  names_mutex_.unlock();
  looking_mutex_.unlock();
  gate_closed_.store(false);
  pool_->end_exchange();
  exchange_mutex_.unlock();
}

bool ReadConnections::drain(std::chrono::milliseconds within) {
  if (!pool_) return true;
  const SteadyTime begun = options_.clock->now();
  const bool closed = close_gate(within);
  const auto left = within - std::chrono::duration_cast<std::chrono::milliseconds>(options_.clock->now() - begun);
  return pool_->drain(std::max(left, std::chrono::milliseconds(0))) && closed;
}

void ReadConnections::admit() {
  if (!pool_) return;
  gate_closed_.store(false);
  pool_->admit();
}

// Inline reads are short; true when none runs any more.
bool ReadConnections::close_gate(std::chrono::milliseconds within) {
  gate_closed_.store(true);
  const Clock& clock = *options_.clock;
  const SteadyTime until = within == std::chrono::milliseconds::max() ? SteadyTime::max() : clock.now() + within;
  for (const auto& slot : inline_) {
    while (slot->busy.load()) {
      if (clock.now() >= until) return false;
      std::this_thread::yield();
    }
  }
  return true;
}

}  // namespace rq::store
