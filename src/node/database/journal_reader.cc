#include "database/journal_reader.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "cluster/peer_call.h"
#include "journal/rows.h"

namespace rq::database {
namespace {

using std::chrono::milliseconds;

constexpr auto kCallTime = std::chrono::seconds(5);
constexpr auto kPatience = std::chrono::seconds(10);  // with members that don't answer
constexpr auto kNextRound = milliseconds(500);
constexpr auto kLookAgain = milliseconds(100);  // whether the node stops, or capture is on again

std::string text(Index index) { return std::to_string(index.value); }

}  // namespace

Result<journal::Piece> JournalReader::next(milliseconds patience) {
  const SteadyTime deadline = clock_.now() + patience;
  for (;;) {
    if (!fetched_.empty()) {
      journal::Piece piece = std::move(fetched_.front());
      fetched_.pop_front();
      return pass(std::move(piece));
    }
    if (!search_) {
      Result<journal::Piece> piece = next_here(deadline);
      if (piece) {
        source_.reset();
        return pass(*std::move(piece));
      }
      const Errc code = piece.error().code;
      if (code == Errc::DeadlineExceeded || code == Errc::Canceled) return piece;
      if (!own_.held().on) {  // or the database is being exchanged
        RQ_CHECK(wait(deadline, [this, again = clock_.now() + kLookAgain] { return clock_.now() >= again; }));
        continue;
      }
      begin_search(piece.error());
    }
    RQ_TRY(std::optional<journal::Piece> piece, next_elsewhere(deadline));
    if (piece) return pass(*std::move(piece));
  }
}

void JournalReader::cancel() {
  const std::lock_guard lock(shared_->mutex);
  shared_->canceled = true;
  if (shared_->own) shared_->own->cancel();
  shared_->changed.notify_all();
}

journal::Piece JournalReader::pass(journal::Piece&& piece) {
  number_ = piece.last ? 0 : piece.number + 1;
  if (piece.last) after_ = piece.index;
  return std::move(piece);
}

Result<journal::Piece> JournalReader::next_here(SteadyTime deadline) {
  journal::Reader* own = nullptr;
  {
    const std::lock_guard lock(shared_->mutex);
    if (shared_->canceled) return fail(Errc::Canceled);
    if (!shared_->own) shared_->own = own_.read(after_);
    own = shared_->own.get();
  }
  for (;;) {
    Result<journal::Piece> piece = own->next(
        std::max(milliseconds(0), std::chrono::duration_cast<milliseconds>(deadline - clock_.now())));
    if (piece && piece->number < number_) continue;  // another member had the beginning of this record
    if (piece || piece.error().code == Errc::DeadlineExceeded) return piece;
    const std::lock_guard lock(shared_->mutex);
    shared_->own.reset();
    return piece;
  }
}

// ---- what this member lacks

void JournalReader::begin_search(const Error& why) {
  search_ = Search{};
  search_->why = why;
  search_->give_up = clock_.now() + kPatience;
  begin_round();
}

void JournalReader::begin_round() {
  search_->again.reset();
  search_->in_doubt = false;
  const journal::Held held = own_.held();
  search_->goes_on = held.after > after_ ? held.after : Index{};
  search_->left = view_.members();
  std::erase_if(search_->left, [this](const replica::Member& m) { return m.raft_id == view_.self().raft_id; });
  // the last one is asked first
  std::ranges::partition(search_->left, [this](const replica::Member& m) { return m.raft_id != source_; });
}

// None: what follows is in fetched_, or is to be looked for here again.
Result<std::optional<journal::Piece>> JournalReader::next_elsewhere(SteadyTime deadline) {
  for (;;) {
    if (search_->asked) {
      RQ_CHECK(wait(deadline, [this] { return shared_->answer.has_value(); }));
      heard();
      if (fetched_.empty()) continue;
      search_.reset();
      return std::nullopt;
    }
    if (!search_->left.empty()) {
      ask(search_->left.back());
      search_->left.pop_back();
    } else if (search_->in_doubt && clock_.now() < search_->give_up) {
      if (!search_->again) search_->again = clock_.now() + kNextRound;
      RQ_CHECK(wait(deadline, [this] { return clock_.now() >= *search_->again; }));
      begin_round();
    } else {
      return give_up();
    }
  }
}

void JournalReader::ask(const replica::Member& member) {
  const journal::Held held = own_.held();
  pb::ReadJournalRequest request;
  fill(*request.mutable_reader(), view_);
  request.set_after(after_.value);
  request.set_number(number_);
  request.set_stopped_entries(stopped_());
  request.set_offset(part_.size());
  request.set_until((held.after > after_ ? held.after : held.newest).value);
  std::uint64_t number = 0;
  {
    const std::lock_guard lock(shared_->mutex);
    number = ++shared_->asked;
    shared_->answer.reset();
  }
  search_->asked = member;
  transport_.call(member.raft_addr, transport::CallType::ReadJournal, request.SerializeAsString(),
                  clock_.now() + kCallTime, [shared = shared_, number](Result<std::string> answer) {
                    const std::lock_guard lock(shared->mutex);
                    if (shared->asked != number) return;
                    shared->answer = std::move(answer);
                    shared->changed.notify_all();
                  });
}

void JournalReader::heard() {
  const replica::Member member = *std::exchange(search_->asked, std::nullopt);
  const Result<std::string> answer = [this] {
    const std::lock_guard lock(shared_->mutex);
    return *std::exchange(shared_->answer, std::nullopt);
  }();
  pb::ReadJournalResponse response;
  if (!answer || !response.ParseFromString(*answer)) {
    search_->in_doubt |= !answer && answer.error().code != Errc::Unsupported;  // its version has no journal
    return;
  }
  if (!response.held()) {
    const Index behind{response.after()};
    if (behind > after_ && (!search_->goes_on || behind < search_->goes_on)) search_->goes_on = behind;
    return;
  }
  const std::size_t had = part_.size();
  take(response);
  if (fetched_.empty() && part_.size() > had) return search_->left.push_back(member);  // the next part
  if (fetched_.empty()) {
    search_->in_doubt = true;  // it hasn't applied that entry yet
    return;
  }
  if (source_ == member.raft_id) return;
  source_ = member.raft_id;
  log::info("journal", "changes after index " + text(after_) + " are read from node " + member.node_id + ": " +
                           search_->why.text());
}

// As much of it as can be read.
void JournalReader::take(const pb::ReadJournalResponse& response) {
  Index after = after_;
  std::uint32_t number = number_;
  for (const pb::JournalPiece& in : response.pieces()) {
    if (in.number() != number || in.index() <= after.value) return;
    part_ += in.rows();
    if (part_.size() < in.rows_size()) return;
    journal::Piece piece{.index = Index{in.index()},
                         .number = number,
                         .last = in.last(),
                         .committed = WallTime(milliseconds(in.wall_ms())),
                         .schema_changed = in.schema_changed(),
                         .reset = in.reset(),
                         .tables = {},
                         .rows = {},
                         .bytes = std::make_unique<const std::string>(std::exchange(part_, {}))};
    if (!journal::read_rows(*piece.bytes, piece)) return;
    number = piece.last ? 0 : number + 1;
    if (piece.last) after = piece.index;
    fetched_.push_back(std::move(piece));
  }
}

// Nobody has it.
Result<std::optional<journal::Piece>> JournalReader::give_up() {
  const Search search = *std::exchange(search_, std::nullopt);
  source_.reset();
  part_.clear();
  if (!search.goes_on) return fail(search.why);
  log::info("journal", "changes from index " + text(after_.next()) + " to " + text(search.goes_on) +
                           " are missing: no node retains them");
  number_ = 0;
  journal::Piece piece{.index = search.goes_on, .reset = "changes up to here are not held any more", .missing = true};
  return std::optional(std::move(piece));
}

// Until it is over, which is asked with the lock held.
Result<> JournalReader::wait(SteadyTime deadline, const std::function<bool()>& over) {
  std::unique_lock lock(shared_->mutex);
  for (;;) {
    if (shared_->canceled || view_.stopping()) return fail(Errc::Canceled);
    if (over()) return {};
    const SteadyTime time = clock_.now();
    if (time >= deadline) return fail(Errc::DeadlineExceeded);
    shared_->changed.wait_until(lock, std::min(deadline, time + kLookAgain));
  }
}

}  // namespace rq::database
