#include "changes/delivery.h"

#include <algorithm>

#include "base/log.h"

namespace rq::changes {
namespace {

constexpr const char* kModule = "cdc-service";
constexpr auto kLook = std::chrono::milliseconds(100);

}  // namespace

Delivery::Delivery(const CdcConfig& config, const BatchForm& form, Sink& sink, Leadership& leadership,
                   const Clock& clock, Metrics& metrics)
    : config_(config), sink_(sink), leadership_(leadership),
      counters_{metrics.counter("cdc.service", "num_events_tx_ok"),
                metrics.counter("cdc.service", "num_events_tx_failed"), metrics.counter("cdc.service", "num_bytes_tx"),
                metrics.counter("cdc.service", "retries")},
      rules_(config, form, clock, metrics) {}

void Delivery::run() {
  while (!stopping_) {
    term_ = leadership_.leads();
    if (term_.load()) lead();
    pause(kLook);
  }
  if (!term_.load() || leadership_.leads() != term_.load()) return;
  if (const auto note = rules_.last_note()) (void)leadership_.note_delivered(*note);
}

void Delivery::stop() {
  const std::lock_guard lock(mutex_);
  stopping_ = true;
  sink_.cancel();
  if (reader_) reader_->cancel();
  stopped_.notify_all();
}

void Delivery::set_reader(std::unique_ptr<journal::Reader> reader) {
  const std::lock_guard lock(mutex_);
  reader_ = std::move(reader);
  if (reader_ && stopping_) reader_->cancel();
}

bool Delivery::has_recorded(Index index) {
  const journal::Held held = leadership_.journal().held();
  if (!held.on || held.delivered >= index) return true;
  rules_.record_soon(index);
  return false;
}

Delivery::Status Delivery::status() const {
  const journal::Held held = leadership_.journal().held();
  Status out{.leads = static_cast<bool>(leadership_.leads()),
             .delivered = std::max(rules_.delivered(), held.delivered)};
  if (out.leads && held.newest > out.delivered) out.behind = held.newest.value - out.delivered.value;
  const std::lock_guard lock(mutex_);
  out.failed = failed_;
  out.error = error_;
  out.uncaptured = uncaptured_;
  return out;
}

// Returns when this node leads no more, or what it needs isn't there; the next call goes on.
void Delivery::lead() {
  Step step = rules_.begin(leadership_.journal().held(), leadership_.history());
  const DeliveryRules::End* end = nullptr;
  while (goes_on() && (end = std::get_if<DeliveryRules::End>(&step)) == nullptr)
    step = std::visit([this](const auto& what) { return act(what); }, step);
  rows_.reset();
  set_reader(nullptr);
  if (end == nullptr || !end->why || end->why->code == Errc::Canceled || end->why->text() == told_) return;
  told_ = end->why->text();
  log::warn(kModule, "delivery is stalled: " + told_);
}

Delivery::Step Delivery::act(const DeliveryRules::ReadJournal& read) {
  if (read.behind) {
    rows_.reset();
    set_reader(leadership_.journal().read(*read.behind));
    told_.clear();
  }
  Result<journal::Piece> piece = reader_->next(read.patience);
  if (read.behind || (piece && (piece->schema_changed || !piece->reset.empty()))) check_filter();
  return rules_.read(std::move(piece));
}

// Warns once about each table that the consumer expects to hear of and never will. Without a filter, nobody expects
// views or internal tables; and a pattern that matches a virtual table usually matches its shadow tables too.
void Delivery::check_filter() {
  using Kind = sql::UncapturedTable::Kind;
  Result<std::vector<sql::UncapturedTable>> tables = leadership_.uncaptured_tables();
  if (!tables) return log::warn(kModule, "cannot check table_filter against the schema: " + tables.error().text());
  std::erase_if(*tables, [this](const sql::UncapturedTable& table) {
    return config_.tables ? !config_.tables(table.name) : table.kind != Kind::Virtual;
  });
  if (std::ranges::count(*tables, Kind::Virtual, &sql::UncapturedTable::kind) > 0)
    std::erase_if(*tables, [](const sql::UncapturedTable& table) { return table.kind == Kind::Internal; });
  std::vector<std::string> names;
  const std::lock_guard lock(mutex_);
  for (const sql::UncapturedTable& table : *tables) {
    if (!std::ranges::binary_search(uncaptured_, table.name)) log::warn(kModule, table.explanation());
    names.push_back(table.name);
  }
  uncaptured_ = std::move(names);
}

Delivery::Step Delivery::act(const DeliveryRules::ReadRows& read) {
  if (read.anew) {
    auto rows = leadership_.present_rows(config_.tables);
    if (!rows) return rules_.read(fail(rows.error()));
    rows_ = *std::move(rows);
  }
  return rules_.read(rows_->next());
}

Delivery::Step Delivery::act(const DeliveryRules::Send& send) {
  const auto bytes = static_cast<std::int64_t>(rules_.text().size());
  if (send.failed > 0) counters_.retries.add();
  const Result<> sent = sink_.send(rules_.text());
  if (sent) {
    counters_.ok.add(static_cast<std::int64_t>(send.elements));
    counters_.bytes.add(bytes);
    note_success();
  } else if (!goes_on()) {
    return DeliveryRules::End{};  // nobody knows whether the receiver has it
  } else if (sent.error().code != Errc::TooLarge) {
    note_failure(send.failed + 1, sent.error());
  } else if (send.divisible) {
    counters_.retries.add();
    log::info(kModule, sent.error().text() +
                           ", splitting the request (max_batch_bytes avoids this), bytes=" + std::to_string(bytes));
  } else {
    note_failure(send.failed + 1,
                 {Errc::TooLarge, sent.error().text() + ": a request of " + std::to_string(bytes) +
                                      " bytes with a single row cannot be split; raise the receiver's size limit"});
  }
  return rules_.sent(sent, sink_.retry_after());
}

Delivery::Step Delivery::act(const DeliveryRules::Note& note) {
  const Result<Index> entry = leadership_.note_delivered(note);
  if (!entry && entry.error().code == Errc::Unsupported) note_failure(1, entry.error());
  return rules_.noted(entry);
}

Delivery::Step Delivery::act(const DeliveryRules::Pause& step) {
  // In slices: Retry-After can ask for an hour, and a snapshot in progress is released when leadership ends.
  for (auto left = step.time; left.count() > 0 && goes_on(); left -= kLook)
    pause(std::min<std::chrono::nanoseconds>(left, kLook));
  return rules_.paused();
}

void Delivery::pause(std::chrono::nanoseconds time) {
  std::unique_lock lock(mutex_);
  stopped_.wait_for(lock, time, [this] { return stopping_.load(); });
}

void Delivery::note_success() {
  const std::lock_guard lock(mutex_);
  if (failed_ > 0) log::info(kModule, config_.to.shown + " is accepting changes again");
  failed_ = 0;
  error_.clear();
}

// The same trouble is told once.
void Delivery::note_failure(std::uint64_t failed, const Error& error) {
  counters_.failed.add();
  const std::lock_guard lock(mutex_);
  if (error.text() != error_) log::warn(kModule, "delivery is stalled: " + error.text());
  failed_ = failed;
  error_ = error.text();
}

}  // namespace rq::changes
