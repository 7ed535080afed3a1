// Chunk: what many listeners of the stream of changes are sent at the same time, ready for their sockets: server-sent
// events or lines of JSON, framed as a chunk of HTTP/1.1. Pure; immutable once it is made.
//
//   id: 7                                              {"id":"7","index":7,"seq":0,...}
//   data: {"index":7,"seq":0,...}
//
// The id stands with the last piece of an index only: who comes back with it gets whole transactions.
#pragma once

#include <compare>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "changes/render.h"
#include "journal/journal.h"
#include "journal/retractions.h"

namespace rq::changes {

// How far somebody is: all pieces up to this one are known.
struct Position {
  static constexpr std::uint32_t kWhole = UINT32_MAX;  // all pieces of the index
  Index index;
  std::uint32_t number = kWhole;
  auto operator<=>(const Position&) const = default;

  Index whole() const {
    return number == kWhole ? index : Index{index.value - 1};
  }  // the newest index known as a whole
};
inline Position position_of(const journal::Piece& piece) {
  return {piece.index, piece.last ? Position::kWhole : piece.number};
}

struct Chunk {
  std::string_view body() const { return std::string_view(bytes).substr(begin, end - begin); }
  std::string_view framed() const { return std::string_view(bytes).substr(frame); }

  Position from, to;  // has all behind `from` up to `to`
  bool only_id = false;
  std::vector<std::pair<Position, std::size_t>> marks;  // where in the body each piece begins
  std::string bytes;
  std::size_t frame = 0, begin = 0, end = 0;
};

// What follows the index in an event ID: "-N" with the history in the low 32 bits of N and the stamp in the high ones,
// or nothing if both are 0. An earlier release takes an ID with a stamp for one of another cluster, which is safe.
std::string id_suffix(std::uint32_t history, journal::Stamp stamp);

class ChunkWriter {
 public:
  // `id_end` follows the index in each id.
  ChunkWriter(bool lines, std::string id_end, Position from);

  // Whether there was anything to tell of the piece; `even_empty`: there is.
  bool add(const journal::Piece& piece, const RenderOptions& options, bool even_empty = false);
  void add_id(Index index);  // without changes
  void add_retry(int ms);    // how soon a browser comes back
  std::size_t size() const;  // of the body so far
  bool empty() const { return size() == 0; }
  std::shared_ptr<const Chunk> finish(Position to);

 private:
  std::string id_of(Index index) const { return std::to_string(index.value) + id_end_; }
  void begin(Position at, const std::string& id, bool reset);

  const bool lines_;
  const std::string id_end_;
  std::shared_ptr<Chunk> chunk_;
};

// What of a chunk is behind `known`; null: nothing.
std::shared_ptr<const Chunk> rest_of(const std::shared_ptr<const Chunk>& chunk, Position known);

}  // namespace rq::changes
