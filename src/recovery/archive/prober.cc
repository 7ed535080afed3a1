// Invariants
//   1. A report that the probe is missing counts only if the probe is still there afterward. So emptying or moving a
//      shared storage never makes it look like two.
//   2. While the storage stays the same, neither an error nor the silence of other nodes ends the state Missing.
#include "archive/prober.h"

#include <algorithm>
#include <utility>

#include "archive/text_source.h"
#include "base/assert.h"
#include "base/go_text.h"

namespace rq::archive {
namespace {

constexpr auto kAskAgain = std::chrono::milliseconds(200);
constexpr auto kProbeAbandonedAfter = std::chrono::hours(1);

Result<> read_fully(Storage& storage, const std::string& name) {
  return storage.read(name, [](std::string_view /*chunk*/) { return Result<>(); });
}

}  // namespace

Prober::Prober(Options options, Storage& storage, const Clock& clock, Rng& rng)
    : options_(std::move(options)), storage_(storage), clock_(clock), rng_(rng) {}

std::optional<std::uint64_t> Prober::step(const Peers& peers) {
  if (peers != peers_) {
    peers_ = peers;
    std::erase_if(reports_, [this](const auto& report) { return !peers_.contains(report.first); });
    await_conclusion();
  }
  if (peers_.empty()) {
    sharing_ = {};
    due_ = SteadyTime::max();
    return std::nullopt;
  }
  if (sharing_.state == Sharing::State::Unchecked) sharing_ = {Sharing::State::Checking};
  const bool is_directory = options_.volume != nullptr;
  if (is_directory && probe_ != 0) {
    const bool exists = probe_exists();
    if (!exists && probe_ != 0) return std::nullopt;  // an error
  }
  // A directory that works again may be another one, and the jobs must not find that out first.
  if (awaited_ != 0 || (clock_.now() < due_ && !(is_directory && error_))) return std::nullopt;
  if (const Result<> written = write_probe(); !written) {
    note_error(written.error());
    if (!is_directory) remove_probe();
    return std::nullopt;
  }
  if (std::exchange(error_, std::nullopt)) {
    if (sharing_.state != Sharing::State::Missing) sharing_ = {Sharing::State::Checking};
    await_conclusion();
  }
  awaited_ = peers_.size();
  return round_probe_ = probe_;
}

void Prober::heard(RaftId peer, std::optional<PeerReport> report) {
  using Outcome = PeerReport::Outcome;
  RQ_ASSERT(awaited_ > 0);
  --awaited_;
  const bool is_current = probe_ == round_probe_ && !error_ && peers_.contains(peer);
  if (report && is_current && (report->outcome != Outcome::Missing || probe_exists())) {
    was_shared_ |= report->outcome == Outcome::Found;
    if (report->outcome != Outcome::Failing || !reports_.contains(peer)) reports_[peer] = *std::move(report);
  }
  if (probe_ != round_probe_ || error_ || peers_.empty()) return;
  const SharingFacts known = facts();
  if (is_conclusive(known) || (awaited_ == 0 && clock_.now() >= conclude_at_)) sharing_ = judge_sharing(known);
  if (awaited_ == 0) end_round();
}

PeerReport Prober::read_probe(std::uint64_t probe) {
  using Outcome = PeerReport::Outcome;
  const Result<> read = read_fully(storage_, name_of(probe));
  if (!read && probe_ != 0) probe_exists();  // the standing must be that of the present storage
  was_shared_ |= read.has_value();
  PeerReport report{.outcome = Outcome::Found, .location = options_.location, .standing = standing_of(facts())};
  report.complete = !peers_.empty() && (reports_.size() == peers_.size() || clock_.now() >= conclude_at_);
  const SteadyTime until = clock_.now() + 3 * interval_;
  if (read) read_works_until_ = until;
  if (read) return report;
  report.error = read.error().text();
  report.outcome = error_                                ? Outcome::Failing
                   : read.error().code == Errc::NotFound ? Outcome::Missing
                                                         : Outcome::Unreadable;
  if (report.outcome != Outcome::Unreadable) return report;
  read_error_ = report.error;
  read_fails_until_ = until;
  return report;
}

// A node that runs as root reads everything, so its reports do not show that this node has another UID.
Sharing Prober::sharing() const {
  const SteadyTime now = clock_.now();
  if (sharing_.state != Sharing::State::Shared || now >= read_fails_until_ || now < read_works_until_) return sharing_;
  return {Sharing::State::Failing, "it cannot read the files of the other nodes: " + read_error_};
}

std::string Prober::name_of(std::uint64_t probe) const { return options_.prefix + hex_text(probe); }

SharingFacts Prober::facts() const {
  SharingFacts out{.location = options_.location,
                   .was_shared = was_shared_,
                   .replaced = replaced_,
                   .production = options_.production,
                   .required = options_.required};
  if (options_.volume != nullptr)
    out.mount_depth = static_cast<std::uint32_t>(std::ranges::count(options_.volume->mount_point().value_or(""), '/'));
  for (const auto& [peer, id] : peers_) {
    const auto report = reports_.find(peer);
    out.peers.push_back({id, report == reports_.end() ? std::nullopt : std::optional(report->second)});
  }
  return out;
}

// A probe keeps its name while it cannot be removed, and while a node misses it: some mounts show new files late.
Result<> Prober::write_probe() {
  const auto misses = [](const auto& report) { return report.second.outcome == PeerReport::Outcome::Missing; };
  if (std::ranges::none_of(reports_, misses) && !error_) remove_probe();
  const std::uint64_t probe = probe_ != 0 ? probe_ : rng_.next() | 1;
  const std::string text = "rqlite++ tests whether all nodes reach this storage.\n";
  TextSource source(text);
  RQ_CHECK(storage_.upload(name_of(probe), text.size(), source));
  probe_ = probe;
  RQ_CHECK(read_fully(storage_, name_of(probe)));
  if (!std::exchange(cleaned_, true)) remove_abandoned_probes();
  return {};
}

void Prober::remove_probe() {
  if (probe_ != 0 && storage_.remove(name_of(probe_))) probe_ = 0;
}

// Best effort. The times are those of the storage's clock.
void Prober::remove_abandoned_probes() {
  const std::vector<StoredFile> files =
      storage_.list_prefix(options_.prefix, std::chrono::minutes(1)).value_or(std::vector<StoredFile>());
  const std::string own_id = hex_text(probe_);
  const auto own = std::ranges::find_if(files, [&](const StoredFile& file) { return file.name.ends_with(own_id); });
  if (own == files.end()) return;
  for (const StoredFile& file : files)
    if (file.modified != WallTime() && file.modified + kProbeAbandonedAfter < own->modified &&
        !storage_.remove(file.name))
      return;
}

// False: there is an error, or the storage is not the one that was known.
bool Prober::probe_exists() {
  RQ_ASSERT(probe_ != 0);
  const Result<std::optional<StoredFile>> file = storage_.find(name_of(probe_));
  if (!file) note_error(file.error());
  if (!file || *file) return file.has_value();
  probe_ = 0;
  reports_.clear();
  replaced_ |= std::exchange(was_shared_, false);
  if (sharing_.state != Sharing::State::Missing) sharing_ = {Sharing::State::Checking};
  await_conclusion();
  return false;
}

void Prober::await_conclusion() {
  retry_.reset();
  due_ = clock_.now();
  conclude_at_ = due_ + kConclusionTime;
}

void Prober::note_error(const Error& error) {
  error_ = error;
  due_ = clock_.now() + retry_.next();
  if (sharing_.state != Sharing::State::Missing)
    sharing_ = {Sharing::State::Failing, error.text(), error.code == Errc::Unauthorized};
}

void Prober::end_round() {
  if (options_.volume == nullptr) remove_probe();
  const SteadyTime now = clock_.now();
  if (now < conclude_at_ && !is_conclusive(facts())) {
    due_ = now + kAskAgain;
  } else if (sharing_.state == Sharing::State::Shared) {
    retry_.reset();
    due_ = now + interval_;
  } else {
    due_ = now + retry_.next();
  }
}

}  // namespace rq::archive
