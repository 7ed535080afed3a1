#include "changes/delivery_rules.h"

#include <algorithm>
#include <utility>

#include "base/go_text.h"
#include "base/log.h"

namespace rq::changes {
namespace {

using std::chrono::milliseconds;

constexpr const char* kModule = "cdc-service";
constexpr std::size_t kBatchBytes = 4u << 20;
constexpr int kPiecesLookedAt = 4096;  // for one batch: then the position is looked at
constexpr auto kLook = milliseconds(100);
constexpr std::uint64_t kNoteAnyway = 100'000;  // entries without changes; the journal drops them some day
// Rows are held fast while they are sent, and SQLite's WAL grows meanwhile: not for a sink that takes nothing.
constexpr auto kRowsWait = std::chrono::minutes(1);
constexpr auto kRefusalKept = std::chrono::minutes(1);  // then larger requests are tried again

bool tells_something(const journal::Piece& piece) {
  return !piece.rows.empty() || !piece.reset.empty() || !piece.invalidated.empty() || piece.schema_changed;
}

// What the reader can't give now, it never will.
bool is_lost(Errc code) { return code == Errc::NotFound || code == Errc::Corrupt || code == Errc::Io; }

}  // namespace

DeliveryRules::Step DeliveryRules::begin(const journal::Held& held, std::uint32_t history) {
  if (!held.on) return End{};  // whoever switches it on tells what is in the way
  // What this node delivered since it noted the position holds only if no other has noted one. Of kUnfinished nobody
  // can tell who noted it last.
  if (held.delivered != noted_ || noted_ == kUnfinished) delivered_ = held.delivered.value;
  noted_ = held.delivered;
  history_ = history;
  split_ = held.split ? held.delivered.next() : Index{};
  noting_split_ = false;
  gap_.reset();
  const Index from = delivered();
  log::info(kModule, "delivering changes after index " + std::to_string(from.value) + " to " + config_.to.shown);
  if (from == kUnfinished) return begin_anew("the previous snapshot was not sent completely");
  if (from == Index{} && config_.snapshot) return begin_anew("an initial snapshot follows");
  read_behind(from);
  return next_batch();
}

// ---- changes

void DeliveryRules::read_behind(Index index) {
  part_ = Part::Changes;
  behind_ = read_ = index;
  sent_part_ = false;
  reset_.clear();
}

DeliveryRules::Step DeliveryRules::next_batch() {
  batch_.emplace(form_, history_);
  lost_.reset();
  looked_at_ = 0;
  until_ = clock_.now() + kLook;
  return read_on();
}

// Until the batch is full, or its first element has waited long enough.
DeliveryRules::Step DeliveryRules::read_on() {
  if (++looked_at_ > kPiecesLookedAt || batch_is_full()) return send();
  const auto left = std::chrono::ceil<milliseconds>(until_ - clock_.now());
  return ReadJournal{std::exchange(behind_, std::nullopt), std::max(left, milliseconds(0))};
}

bool DeliveryRules::batch_is_full() const {
  return batch_->elements() >= config_.batch_max || batch_->bytes() >= std::min(kBatchBytes, request_bytes_max());
}

DeliveryRules::Step DeliveryRules::read(Result<journal::Piece> piece) {
  if (part_ == Part::Rows) return piece ? row_read(*std::move(piece)) : Step(End{piece.error()});
  if (piece) return change_read(*std::move(piece));
  if (piece.error().code != Errc::DeadlineExceeded) lost_ = piece.error();
  return send();
}

DeliveryRules::Step DeliveryRules::change_read(journal::Piece&& piece) {
  if (config_.snapshot || piece.missing) reset_ = reset_of(piece, form_.render);
  if (!reset_.empty()) return send();
  const std::uint64_t before = batch_->elements();
  batch_->add(piece, sent_part_ && piece.last);
  if (batch_->elements() > before) {
    if (before == 0) until_ = clock_.now() + config_.batch_delay;
    sent_part_ = true;
  }
  if (tells_something(piece)) worth_noting_ = true;
  if (piece.last) {
    sent_part_ = false;
    read_ = piece.index;
  }
  return read_on();
}

// The receiver has all that was read.
DeliveryRules::Step DeliveryRules::batch_done() {
  if (!gap_) delivered_ = std::max(delivered(), read_).value;
  if (lost_ && is_lost(lost_->code))
    return begin_anew("changes after index " + std::to_string(read_.value) + " are missing" +
                      (lost_->detail.empty() ? "" : ": " + lost_->detail));
  if (lost_) return End{std::exchange(lost_, std::nullopt)};
  if (!reset_.empty()) return begin_anew(std::exchange(reset_, {}));
  if (const std::optional<Note> note = position_due(false)) return *note;
  return next_batch();
}

// ---- sending

DeliveryRules::Step DeliveryRules::send() {
  if (gap_ && batch_->elements() == 0) batch_->add_first(*gap_);
  return next_request();
}

std::size_t DeliveryRules::request_bytes_max() const {
  const bool known = refused_request_.bytes != SIZE_MAX && clock_.now() - refused_request_.at < kRefusalKept;
  return std::min(config_.batch_bytes_max, known ? refused_request_.bytes / 2 : SIZE_MAX);
}

// The leading elements of the batch. The first one is split if it is known to be too large by itself.
DeliveryRules::Step DeliveryRules::next_request() {
  if (batch_->elements() == 0) return taken();
  failed_ = 0;
  first_try_ = clock_.now();
  for (;; batch_->split_first()) {
    request_ = batch_->request({.elements_max = config_.batch_max,
                                .bytes_max = request_bytes_max(),
                                .split = split_,
                                .reset = gap_ ? std::string_view(gap_->reset) : std::string_view()});
    const Index index = request_.last.index;
    const std::size_t bytes = request_.text.size();
    const bool too_large = bytes > config_.batch_bytes_max ||
                           (index == refused_element_.index && bytes >= refused_element_.bytes);
    if (request_.elements > 1 || !too_large || !batch_->can_split_first()) return paused();
    if (part_ == Part::Rows) split_ = index;  // a later leader starts the snapshot again, under another index
    if (split_ == index) continue;
    if (gap_) {  // the position must not pass it
      batch_->add_first(*gap_);
      request_ = batch_->request({.elements_max = 1});
      return paused();
    }
    noting_split_ = true;
    noting_ = Index{index.value - 1};
    return Note{noting_, true};
  }
}

DeliveryRules::Step DeliveryRules::paused() const {
  if (const SteadyTime now = clock_.now(); now < not_before_) return Pause{not_before_ - now};
  return Send{request_.elements, failed_, request_.elements > 1 || batch_->can_split_first()};
}

// A request is sent until the receiver has it, or it is dropped.
DeliveryRules::Step DeliveryRules::sent(const Result<>& result, std::chrono::nanoseconds retry_after) {
  if (result) {
    gap_.reset();
    batch_->remove(request_.elements);
    return next_request();
  }
  not_before_ = clock_.now() + retry_after;
  if (result.error().code != Errc::TooLarge || (request_.elements == 1 && !batch_->can_split_first())) return failed();
  refused_request_ = {request_.text.size(), request_.last.index, clock_.now()};
  if (request_.elements == 1) refused_element_ = refused_request_;
  return next_request();
}

DeliveryRules::Step DeliveryRules::failed() {
  ++failed_;
  // A snapshot with a part missing would be of no use.
  const bool may_drop = config_.retry.tries_max > 0 && (part_ == Part::Changes || !config_.snapshot);
  if (may_drop && failed_ >= config_.retry.tries_max) return drop();
  if (part_ == Part::Rows && clock_.now() - first_try_ > kRowsWait)
    return End{
        {{Errc::Timeout, "the snapshot was open for too long; it restarts when the receiver accepts a request"}}};
  return Pause{config_.retry.pause(failed_)};
}

// The reset is attached to the next element. If there is none it is sent alone, with the position of the last one that
// was dropped: a receiver that ignores it as a duplicate did get that element.
DeliveryRules::Step DeliveryRules::drop() {
  if (gap_ && gap_->index == request_.last.index && gap_->seq == request_.last.seq) {
    not_before_ = std::max(not_before_, clock_.now() + config_.retry.pause(failed_));
  } else {
    dropped_.add();
    const std::string upto = std::to_string(request_.last.index.value);
    log::error(kModule, "dropped " + std::to_string(request_.elements) + " changes up to index " + upto + ", which " +
                            config_.to.shown + " did not accept in " + std::to_string(failed_) + " attempts");
    const std::string why = "changes up to index " + upto + " were dropped after transmit_max_retries attempts";
    if (config_.snapshot) return begin_anew(why);
    gap_ = request_.last;
    gap_->reset = why;
  }
  batch_->remove(request_.elements);
  return next_request();
}

DeliveryRules::Step DeliveryRules::taken() {
  request_ = {};
  if (part_ == Part::Changes) return batch_done();
  if (part_ == Part::Reset) {
    if (!config_.snapshot) return all_sent_anew(rows_index_);
    part_ = Part::Rows;
    last_row_ = false;
    rows_begun_ = clock_.now();
    rows_committed_ = clock_.wall();
    batch_.emplace(form_, history_, true);
    return ReadRows{.anew = true};
  }
  if (last_row_) {
    log::info(kModule, "the snapshot at index " + std::to_string(rows_index_.value) + " was sent in " +
                           go_duration_text(clock_.now() - rows_begun_));
    return all_sent_anew(rows_index_);
  }
  batch_.emplace(form_, history_, true);
  return ReadRows{};
}

// ---- all from the beginning

DeliveryRules::Step DeliveryRules::begin_anew(const std::string& why) {
  log::warn(kModule, config_.to.shown + " is sent a reset event and must reload its tables: " + why);
  if (config_.snapshot) delivered_ = kUnfinished.value;
  part_ = Part::Reset;
  why_anew_ = why;
  return note_of(delivered());
}

DeliveryRules::Step DeliveryRules::row_read(journal::Piece&& piece) {
  piece.committed = rows_committed_;
  rows_index_ = piece.index;
  last_row_ = piece.last;
  batch_->add(piece, last_row_);
  if (last_row_ || batch_is_full()) return send();
  return ReadRows{};
}

DeliveryRules::Step DeliveryRules::all_sent_anew(Index behind) {
  if (!gap_) delivered_ = behind.value;
  worth_noting_ = true;
  read_behind(behind);
  if (const std::optional<Note> note = position_due(true)) return *note;
  return next_batch();
}

// ---- the position

std::optional<DeliveryRules::Note> DeliveryRules::position_due(bool now) {
  const Index position = delivered();
  if (const Index wanted{wanted_}; noted_ < wanted && wanted <= position && clock_.now() >= hurry_again_) {
    hurry_again_ = clock_.now() + kLook;  // in case the note fails
    return note_of(position);
  }
  if (position <= noted_ || (!worth_noting_ && position.value - noted_.value < kNoteAnyway)) return std::nullopt;
  if (!now && clock_.now() < note_again_) return std::nullopt;
  note_again_ = clock_.now() + config_.position_interval;
  return note_of(position);
}

DeliveryRules::Note DeliveryRules::note_of(Index upto) {
  noting_ = upto;
  return {upto, upto.next() == split_};
}

DeliveryRules::Step DeliveryRules::noted(const Result<Index>& entry) {
  if (std::exchange(noting_split_, false)) {
    if (!entry) return failed();
    noted_ = noting_;
    delivered_ = noting_.value;
    split_ = noting_.next();
    return next_request();
  }
  if (part_ != Part::Reset) {
    if (entry) {  // else next time
      noted_ = noting_;
      worth_noting_ = false;
    }
    return next_batch();
  }
  if (!entry) return End{entry.error()};
  if (noting_ != Index{}) noted_ = noting_;
  rows_index_ = *entry;
  batch_.emplace(form_, history_);
  batch_->add({.index = *entry, .committed = clock_.wall(), .reset = why_anew_, .tables = {}, .rows = {}, .bytes = {}});
  return send();
}

}  // namespace rq::changes
