#include "changes/chunk.h"

#include <algorithm>
#include <cstdio>

namespace rq::changes {
namespace {

constexpr std::size_t kHeadRoom = 18;  // 16 digits and CRLF

// Puts the size before the body, and what ends a chunk behind it.
void frame(Chunk& chunk) {
  char head[kHeadRoom + 1];
  chunk.end = chunk.bytes.size();
  chunk.begin = kHeadRoom;
  const int size = std::snprintf(head, sizeof head, "%zx\r\n", chunk.end - chunk.begin);
  chunk.frame = kHeadRoom - static_cast<std::size_t>(size);
  chunk.bytes.replace(chunk.frame, static_cast<std::size_t>(size), head, static_cast<std::size_t>(size));
  chunk.bytes += "\r\n";
}

}  // namespace

std::string id_suffix(std::uint32_t history, journal::Stamp stamp) {
  const std::uint64_t number = static_cast<std::uint64_t>(stamp) << 32 | history;
  return number == 0 ? std::string() : "-" + std::to_string(number);
}

ChunkWriter::ChunkWriter(bool lines, std::string id_end, Position from)
    : lines_(lines), id_end_(std::move(id_end)), chunk_(std::make_shared<Chunk>()) {
  chunk_->from = from;
  chunk_->bytes.assign(kHeadRoom, ' ');
}

std::size_t ChunkWriter::size() const { return chunk_->bytes.size() - kHeadRoom; }

void ChunkWriter::begin(Position at, const std::string& id, bool reset) {
  std::string& out = chunk_->bytes;
  chunk_->marks.emplace_back(at, size());
  if (lines_) return;
  if (reset) out += "event: reset\n";
  if (!id.empty()) out.append("id: ").append(id) += '\n';
  out += "data: ";
}

bool ChunkWriter::add(const journal::Piece& piece, const RenderOptions& options, bool even_empty) {
  const std::size_t before = chunk_->bytes.size();
  const std::string id = piece.last ? id_of(piece.index) : std::string();
  begin(position_of(piece), id, !reset_of(piece, options).empty());
  if (append_element(chunk_->bytes, piece, options, lines_ ? id : std::string_view()) || even_empty) {
    chunk_->bytes += lines_ ? "\n" : "\n\n";
    return true;
  }
  chunk_->bytes.resize(before);
  chunk_->marks.pop_back();
  return false;
}

void ChunkWriter::add_id(Index index) {
  chunk_->marks.emplace_back(Position{index}, size());
  if (lines_)
    chunk_->bytes.append(R"({"id":")").append(id_of(index)).append(R"(","index":)" + std::to_string(index.value));
  else
    chunk_->bytes.append("id: ").append(id_of(index));
  chunk_->bytes += lines_ ? ",\"events\":[]}\n" : "\n\n";
}

void ChunkWriter::add_retry(int ms) {
  if (!lines_) chunk_->bytes.append("retry: ").append(std::to_string(ms)) += '\n';
}

std::shared_ptr<const Chunk> ChunkWriter::finish(Position to) {
  chunk_->to = to;
  frame(*chunk_);
  return std::move(chunk_);
}

std::shared_ptr<const Chunk> rest_of(const std::shared_ptr<const Chunk>& chunk, Position known) {
  if (known <= chunk->from) return chunk;
  const auto next = std::ranges::upper_bound(chunk->marks, known, {}, &std::pair<Position, std::size_t>::first);
  if (next == chunk->marks.end()) return nullptr;
  if (next == chunk->marks.begin()) return chunk;
  const auto rest = std::make_shared<Chunk>();
  rest->from = known;
  rest->to = chunk->to;
  rest->bytes.assign(kHeadRoom, ' ');
  rest->bytes += chunk->body().substr(next->second);
  frame(*rest);
  return rest;
}

}  // namespace rq::changes
