#include "store/integrity.h"

#include <algorithm>

#include "base/log.h"
#include "base/log_event.h"
#include "store/quarantine.h"

namespace rq::store {

void Integrity::start(replica::Replica& replica) {
  replica_ = &replica;
  scrubber_.start();
  if (Result<std::vector<RaftId>> sources = read_copy_mark(disk_, dir_)) {
    const std::lock_guard lock(mutex_);
    copy_of_ = *std::move(sources);
  } else {
    log::warn("proof", "cannot read or remove the marker file of a copied database: " + sources.error().text());
  }
  const Result<std::optional<std::string>> mark = read_quarantine_mark(disk_, dir_);
  if (!mark) return log::warn("proof", "cannot read or remove the quarantine marker file: " + mark.error().text());
  if (!*mark) return;
  {
    const std::lock_guard lock(mutex_);
    reason_ = **mark;
  }
  quarantined_.store(true, std::memory_order_release);
  log::error("proof", "this node is still quarantined after its restart: " + **mark);
  replica.reinstall(**mark, [this] { return quarantined(); });
}

void Integrity::applied(Index index, std::uint64_t chain) {
  chains_.note(index, chain);
  const std::uint16_t stopped = machine_.stopped_entries();
  retractions_.applied(index, stopped, retractions_.is_new(stopped) ? log_end() : Index{});
}

Index Integrity::log_end() const {
  const replica::Replica* const replica = replica_.load();
  return replica == nullptr ? Index{} : std::max(replica->commit(), replica->log_outline().last.index);
}

void Integrity::scrub(Index index) {
  suspected_.store(false);
  scrubber_.begin(index);
}

OwnScrub Integrity::own_scrub() const {
  const Scrubber::State scrub = scrubber_.newest();
  return {scrub.index, scrub.value, scrub.exact};
}

void Integrity::begin_copy(const CopyOrder& order) {
  replica::Replica* replica = replica_.load();
  if (replica == nullptr || replica->apply_error()) return;
  {
    const std::lock_guard lock(mutex_);
    if (quarantined() || !copy_.begin(order, own_scrub(), clock_.now())) return;
    copy_order_taken_ = false;
    copying_.store(true, std::memory_order_release);
  }
  log::info(log::Event::Upgrade, "upgrade",
            "copying the baseline database; the leader serves this node's requests meanwhile");
  replica->replace_state([this, replica] {
    if (replica->is_leader()) abandon_copy("the node became the leader");
    if (quarantined()) abandon_copy("the node was quarantined");
    return copying();
  });
}

std::optional<CopyOrder> Integrity::take_copy_order() {
  const std::lock_guard lock(mutex_);
  return std::exchange(copy_order_taken_, true) ? std::nullopt : copy_.active();
}

void Integrity::abandon_copy(const std::string& why) {
  {
    const std::lock_guard lock(mutex_);
    if (!copy_.active()) return;
    copy_.abandon(why, clock_.now());
    copying_.store(false, std::memory_order_release);
  }
  log::warn(log::Event::Upgrade, "upgrade",
            "the baseline database was not copied; this node continues with its own and retries: " + why);
}

CopyReport Integrity::copy_report() const {
  const std::lock_guard lock(mutex_);
  return copy_.report(clock_.now());
}

void Integrity::suspect() {
  if (suspected_.exchange(true)) return;
  log::error("proof", "a read found the database corrupt; requesting a consistency check of all nodes");
}

void Integrity::quarantine(const std::string& why, std::uint64_t state_number) {
  {
    const std::lock_guard lock(mutex_);
    if (quarantined() || state_number != state_number_) return;
    reason_ = why;
    quarantined_.store(true, std::memory_order_release);
  }
  metrics_.counter("proof", "num_quarantines").add();
  log::error(
      "proof",
      "this node is quarantined and does not serve its database until it has resynchronized from another node: " + why);
  if (const Result<> marked = write_mark(); !marked)
    log::error("proof", "cannot write the quarantine marker file, retrying: " + marked.error().text());
  keep_evidence();
  replica_.load()->reinstall(why, [this] { return quarantined(); });
}

Result<> Integrity::write_mark() {
  const std::lock_guard lock(mark_mutex_);
  const std::optional<std::string> why = quarantine_reason();
  const Result<> marked = why ? write_quarantine_mark(disk_, dir_, *why) : Result<>();
  mark_lacks_.store(!marked, std::memory_order_release);
  return marked;
}

bool Integrity::is_marked() { return !mark_lacks_.load(std::memory_order_acquire) || write_mark(); }

void Integrity::keep_evidence() {
  const Result<std::string> folder = store::keep_evidence(disk_, dir_, clock_.wall());
  if (folder) {
    log::info("proof", "saved the database files for inspection, folder=" + *folder);
  } else {
    log::error("proof", "cannot save the database files for inspection: " + folder.error().text());
  }
}

void Integrity::damaged(const std::string& why) {
  if (std::exchange(damaged_, true)) return;
  metrics_.counter("proof", "num_divergences").add();
  log::error("proof", "the database is corrupt: " + why);
  keep_evidence();
}

Result<> Integrity::will_copy(const raft::MachineSnapshot& snapshot) {
  if (copying()) {  // the versions may have stored different values, so the old file must not be lost
    RQ_TRY(const std::string folder, keep_file_before_upgrade(disk_, dir_, clock_.wall()));
    log::info(log::Event::Upgrade, "upgrade", "the previous database is kept until you delete it, directory=" + folder);
  }
  std::vector<RaftId> sources{snapshot.source};
  for (const RaftId id : snapshot.copied_from)
    if (sources.size() < kLineageMax && std::ranges::find(sources, id) == sources.end()) sources.push_back(id);
  {
    const std::lock_guard lock(mutex_);
    RQ_CHECK(write_copy_mark(disk_, dir_, sources));
    copy_of_ = std::move(sources);
    ++state_number_;
  }
  // Nor may what is known of the old state speak for the new one while that is put in place.
  chains_.forget();
  scrubber_.forget();
  check_.forget();
  return {};
}

std::vector<RaftId> Integrity::copy_of() const {
  const std::lock_guard lock(mutex_);
  return copy_of_;
}

void Integrity::proven(std::uint64_t state_number) {
  const std::lock_guard lock(mutex_);
  if (copy_of_.empty() || state_number != state_number_) return;
  copy_of_.clear();
  if (const Result<> removed = write_copy_mark(disk_, dir_, {}); !removed)
    log::warn("proof", "cannot read or remove the marker file of a copied database: " + removed.error().text());
}

void Integrity::exchanged(Index index, std::uint64_t chain) {
  retractions_.replaced(index, machine_.stopped_entries(), log_end(), damaged_ || quarantined());
  damaged_ = false;
  {
    const std::lock_guard lock(mutex_);
    ++state_number_;
  }
  chains_.restart(index, chain);
  scrubber_.forget();
  check_.forget();
  {
    const std::lock_guard lock(mutex_);
    copy_.replaced(copy_of_.empty() ? RaftId{} : copy_of_.front());
    copying_.store(false, std::memory_order_release);
  }
  const std::lock_guard marking(mark_mutex_);
  if (auto removed = remove_quarantine_mark(disk_, dir_); !removed)
    log::error("proof", "cannot read or remove the quarantine marker file: " + removed.error().text());
  if (!quarantined()) return;
  {
    const std::lock_guard lock(mutex_);
    reason_.clear();
  }
  quarantined_.store(false, std::memory_order_release);
  metrics_.counter("proof", "num_heals").add();
  log::info(log::Event::Restore, "proof",
            "resynchronized: the database was replaced with a snapshot from another node, index=" +
                std::to_string(index.value));
}

std::optional<std::string> Integrity::quarantine_reason() const {
  if (!quarantined()) return std::nullopt;
  const std::lock_guard lock(mutex_);
  return reason_;
}

void Integrity::refuse_writes(std::optional<std::string> why) {
  const std::lock_guard lock(mutex_);
  refuses_writes_.store(why.has_value(), std::memory_order_release);
  refusal_ = std::move(why);
}

std::optional<Error> Integrity::writes_refused() const {
  if (!refuses_writes_.load(std::memory_order_acquire)) return std::nullopt;
  const std::lock_guard lock(mutex_);
  if (!refusal_) return std::nullopt;
  return Error{Errc::Busy, *refusal_};
}

}  // namespace rq::store
