#include "journal/retractions.h"

#include <algorithm>
#include <sstream>

#include "base/log.h"

namespace rq::journal {
namespace {

constexpr std::uint32_t kHasCount = 1U << 16U;
constexpr unsigned kResynchronizationsShift = 17;
constexpr std::uint16_t kResynchronizationsMax = 0x7fff;
constexpr std::size_t kRetractionFileBytesMax = 64U << 10U;

// The count wraps around.
bool is_lower(std::uint16_t count, std::uint16_t other) { return static_cast<std::int16_t>(count - other) < 0; }

}  // namespace

Stamp Retractions::stamp(Index position) const {
  std::uint32_t bits = stops_.empty() ? 0 : kHasCount | stopped_entries_;
  if (position <= resynchronized_at_) bits |= std::uint32_t{resynchronizations_} << kResynchronizationsShift;
  return Stamp{bits};
}

Retractions::Verdict Retractions::check(Index position, Stamp stamp) const {
  if (position > applied_) return Verdict::Unknown;
  const auto bits = static_cast<std::uint32_t>(stamp);
  const bool missed_a_stop = std::ranges::any_of(stops_, [&](const Stop& stop) {
    return stop.first <= position && position < stop.end &&
           ((bits & kHasCount) == 0 || is_lower(static_cast<std::uint16_t>(bits), stop.stopped_entries));
  });
  // A reset at the subscriber's own index would look like a duplicate. The release is certain to follow.
  if (missed_a_stop) return position == applied_ ? Verdict::Unknown : Verdict::StoppedWrite;
  if (resynchronizations_ != 0 && position <= resynchronized_at_ &&
      bits >> kResynchronizationsShift != resynchronizations_)
    return Verdict::Resynchronized;
  return Verdict::Valid;
}

void Retractions::add_stop(std::uint16_t stopped_entries, Index first, Index end) {
  // After a crash, the same entries are applied again.
  std::erase_if(stops_, [&](const Stop& stop) { return !is_lower(stop.stopped_entries, stopped_entries); });
  stops_.push_back({first, end, stopped_entries});
  stopped_entries_ = stopped_entries;
  if (stops_.size() <= kStopsMax) return;
  stops_[1].first = std::min(stops_[0].first, stops_[1].first);
  stops_[1].end = std::max(stops_[0].end, stops_[1].end);
  stops_.erase(stops_.begin());
}

void Retractions::add_resynchronization() {
  resynchronizations_ = static_cast<std::uint16_t>(resynchronizations_ % kResynchronizationsMax + 1);
  resynchronized_at_ = std::max(resynchronized_at_, applied_);
}

std::string Retractions::encode() const {
  std::ostringstream out;
  out << resynchronizations_ << ' ' << resynchronized_at_.value << ' ' << stops_.size() << '\n';
  for (const Stop& stop : stops_)
    out << stop.first.value << ' ' << stop.end.value << ' ' << stop.stopped_entries << '\n';
  return out.str();
}

bool Retractions::restore(std::string_view text) {
  Retractions read(applied_, stopped_entries_);
  std::istringstream in{std::string(text)};
  std::size_t count = 0;
  in >> read.resynchronizations_ >> read.resynchronized_at_.value >> count;
  if (count > kStopsMax || read.resynchronizations_ > kResynchronizationsMax) return false;
  read.stops_.resize(count);
  for (Stop& stop : read.stops_) in >> stop.first.value >> stop.end.value >> stop.stopped_entries;
  if (read.encode() != text) return false;
  *this = std::move(read);
  // The process ended between a stopped entry and its record here.
  if (!stops_.empty() && is_lower(stops_.back().stopped_entries, stopped_entries_))
    add_stop(stopped_entries_, Index{}, applied_.next());
  return true;
}

RetractionLog::RetractionLog(io::Disk& disk, const std::string& dir, Index applied, std::uint16_t stopped_entries)
    : disk_(disk), path_(dir + "/retractions"), state_(applied, stopped_entries) {
  const Result<std::string> text = io::read_file(disk_, path_, kRetractionFileBytesMax);
  if (text ? state_.restore(*text) : text.error().code == Errc::NotFound) return;
  log::warn("journal", "cannot read " + path_ + ", so subscribers that resume on this node get a reset: " +
                           (text ? "the file is corrupt" : text.error().text()));
  if (stopped_entries != 0) state_.add_stop(stopped_entries, Index{}, applied.next());
  state_.add_resynchronization();
  save();
}

Retractions RetractionLog::current() const {
  const std::lock_guard lock(mutex_);
  return state_;
}

void RetractionLog::applied(Index index, std::uint16_t stopped_entries, Index log_end) {
  const bool stopped = is_new(stopped_entries);
  {
    const std::lock_guard lock(mutex_);
    if (stopped) state_.add_stop(stopped_entries, index, std::max(log_end, index.next()));
    state_.advance(index);
  }
  if (stopped) save();
}

void RetractionLog::replaced(Index index, std::uint16_t stopped_entries, Index log_end, bool diverged) {
  const bool stopped = is_new(stopped_entries);
  {
    const std::lock_guard lock(mutex_);
    // A snapshot does not say which entries were stopped, and this node may have applied one of them.
    if (stopped) state_.add_stop(stopped_entries, Index{}, std::max(log_end, index.next()));
    if (diverged) state_.add_resynchronization();
    state_.advance(index);
  }
  if (stopped || diverged) save();
}

void RetractionLog::save() const {
  if (const Result<> written = io::write_file_atomically(disk_, path_, state_.encode()); !written)
    log::warn("journal", "cannot write " + path_ +
                             ", so after a restart this node may resume a subscriber that needs a reset: " +
                             written.error().text());
}

}  // namespace rq::journal
