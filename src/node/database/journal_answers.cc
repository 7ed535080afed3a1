#include "database/journal_answers.h"

#include <algorithm>

namespace rq::database {
namespace {

constexpr std::size_t kPlacesMax = 16;
constexpr std::size_t kAnswerBytes = 1u << 20;
constexpr std::size_t kPieceCosts = 32;  // without its rows
constexpr auto kPlaceIdle = std::chrono::seconds(30);
constexpr std::chrono::milliseconds kNoWait{0};

// The rows from `offset` on, as far as there is room for them.
std::size_t add(const journal::Piece& piece, std::uint64_t offset, std::size_t room, pb::ReadJournalResponse& out) {
  pb::JournalPiece& to = *out.add_pieces();
  to.set_index(piece.index.value);
  to.set_number(piece.number);
  to.set_last(piece.last);
  to.set_wall_ms(unix_ms(piece.committed));
  to.set_schema_changed(piece.schema_changed);
  to.set_reset(piece.reset);
  if (!piece.bytes) return 0;
  to.set_rows_size(piece.bytes->size());
  to.set_rows(piece.bytes->substr(std::min<std::size_t>(offset, piece.bytes->size()), room));
  return to.rows().size();
}

}  // namespace

std::string JournalAnswers::to(const pb::ReadJournalRequest& request) {
  pb::ReadJournalResponse out;
  // This member lags, or has applied a write that was stopped and does not know it yet. The reader will ask again.
  if (static_cast<std::int16_t>(stopped_() - request.stopped_entries()) < 0) {
    out.set_held(true);
    return out.SerializeAsString();
  }
  Place place = take_place(request);
  out.set_held(fill(place, request.offset(), Index{request.until()}, out));
  out.set_after(journal_.held().after.value);
  if (out.held()) {
    place.used = clock_.now();
    places_.push_back(std::move(place));
  }
  return out.SerializeAsString();
}

JournalAnswers::Place JournalAnswers::take_place(const pb::ReadJournalRequest& request) {
  const SteadyTime now = clock_.now();
  std::erase_if(places_, [now](const Place& place) { return now - place.used > kPlaceIdle; });
  const RaftId who{request.reader().raft_id()};
  const Index after{request.after()};
  const auto known = std::ranges::find_if(places_, [&](const Place& place) {
    return place.who == who && place.after == after && place.number == request.number();
  });
  if (known != places_.end()) {
    Place place = std::move(*known);
    places_.erase(known);
    return place;
  }
  if (places_.size() >= kPlacesMax) places_.erase(std::ranges::min_element(places_, {}, &Place::used));
  Place place{.who = who, .after = after, .number = request.number(), .reader = journal_.read(after), .piece = {}};
  for (std::uint32_t i = 0; i < place.number; ++i)
    if (!place.reader->next(kNoWait)) break;  // then the next one fails as well
  return place;
}

// False: the first one isn't held.
bool JournalAnswers::fill(Place& place, std::uint64_t offset, Index until, pb::ReadJournalResponse& out) {
  std::size_t room = kAnswerBytes;
  while (place.after < until && room > 0) {
    if (!place.piece) {
      auto piece = place.reader->next(kNoWait);
      if (!piece) return out.pieces_size() > 0 || piece.error().code == Errc::DeadlineExceeded;
      place.piece = *std::move(piece);
    }
    const std::size_t size = place.piece->bytes ? place.piece->bytes->size() : 0;
    const std::size_t left = size - std::min<std::size_t>(offset, size);
    if (left > room && out.pieces_size() > 0) break;
    room -= std::min(room, add(*place.piece, offset, room, out) + kPieceCosts);
    if (left > kAnswerBytes) break;  // the rest of it is asked for next
    offset = 0;
    place.number = place.piece->last ? 0 : place.number + 1;
    if (place.piece->last) place.after = place.piece->index;
    place.piece.reset();
  }
  return true;
}

}  // namespace rq::database
