// Invariants
//   1. Nothing in front of end_ is ever written again while readers can see it.
//   2. Each piece's checksum goes on from the piece before it, over the borders of files: what a try that was given up
//      left behind never fits to what was written later, but for a record that was complete. One that was taken back is
//      cut off durably before anything takes its place (dirty_end_).
//   3. A file is noted as unsynced after the write, and before the write is told of: sync() covers what was told.
#include "journal/files.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdio>

#include "base/assert.h"
#include "base/log.h"
#include "journal/file_reader.h"

namespace rq::journal {
namespace {

constexpr std::uint64_t kShareOfFree = 10;
constexpr std::uint64_t kSegmentsAtLeast = 8;  // in a journal of full size
constexpr std::uint64_t kSegmentBytesMin = 64u << 10;
constexpr std::size_t kNameDigits = 20;
constexpr Index kEmptyDatabase{1};  // the first entry has index 2

// Where the disk can't give back what it has.
std::uint64_t readable_until(const io::File& file, std::uint64_t begin, std::uint64_t end) {
  constexpr std::uint64_t kPiece = 64u << 10;
  for (; begin < end; begin += kPiece)
    if (!file.read_at(begin, std::min(kPiece, end - begin))) return begin;
  return end;
}

Error stopped_error() { return {Errc::Io, "the change log is not writable after a failed sync"}; }

}  // namespace

Files::Files(FilesOptions options) : options_(std::move(options)), bytes_max_(options_.bytes_max) {}
Files::~Files() { close(); }

// --- readers

// Their records are the database's whole history if none went and it was empty when they began.
Index Files::after_locked() const {
  if (segments_.empty()) return newest_;
  const Index first = segments_.front()->after;
  return missing_ == Index{} && first <= kEmptyDatabase ? Index{} : std::max(missing_, first);
}

Held Files::held() const {
  const std::lock_guard lock(mutex_);
  return {.on = on_,
          .after = after_locked(),
          .newest = newest_,
          .delivered = delivered_.index,
          .delivered_history = delivered_.history,
          .split = delivered_.split,
          .bytes = bytes_,
          .dropped = dropped_};
}

std::unique_ptr<Reader> Files::read(Index after) { return std::make_unique<FileReader>(*this, after); }

void Files::close() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
  changed_.notify_all();
}

// --- files

std::string Files::path_of(Index after) const {
  char name[kNameDigits + 1];
  std::snprintf(name, sizeof name, "%020llu", static_cast<unsigned long long>(after.value));
  return options_.dir + "/" + name;
}

Result<std::vector<Index>> Files::names() const {
  std::vector<Index> out;
  const auto names = options_.disk->list(options_.dir);
  if (!names && names.error().code == Errc::NotFound) return out;
  if (!names) return fail(names.error());
  for (const std::string& name : *names) {
    Index after;
    const auto read = std::from_chars(name.data(), name.data() + name.size(), after.value);
    if (name.size() == kNameDigits && read.ec == std::errc() && read.ptr == name.data() + name.size())
      out.push_back(after);
  }
  return out;
}

Result<std::shared_ptr<Segment>> Files::open_segment(Index after, SegmentHeader& header) const {
  auto segment = std::make_shared<Segment>();
  segment->path = path_of(after);
  RQ_TRY(segment->file, options_.disk->open(segment->path, io::OpenMode::ReadWrite));
  const auto bytes = segment->file->read_at(0, kSegmentHeaderBytes);
  if (!bytes) return fail(Errc::Corrupt, bytes.error().text());
  RQ_TRY(header, decode_segment_header(*bytes, segment->chain));
  if (header.after != after)
    return fail(Errc::Corrupt, segment->path + " has a header that does not match its file name");
  segment->after = after;
  segment->previous = header.previous;
  RQ_TRY(segment->bytes, segment->file->size());
  return segment;
}

// Null: there is none that can be gone on from. Damage is no error, nor is what the disk can't give back.
Result<std::shared_ptr<Segment>> Files::find_segment(Index after, SegmentHeader& header) const {
  auto opened = open_segment(after, header);
  if (opened) return opened;
  const Errc code = opened.error().code;
  if (code != Errc::Corrupt && code != Errc::Unsupported && code != Errc::NotFound) return opened;
  if (code == Errc::Unsupported) log::warn("journal", path_of(after) + ": " + opened.error().text());
  return std::shared_ptr<Segment>();
}

// After a failed sync, the header of a new file may be only in the page cache, which can evict it between two reads.
// So it counts only if it is still valid after it has been rewritten and synced.
Result<std::shared_ptr<Segment>> Files::find_durable_segment(Index after, Index durable, SegmentHeader& header) {
  RQ_TRY(auto segment, find_segment(after, header));
  if (!segment || after < durable) return segment;
  RQ_CHECK(io::write_again(*segment->file, 0, kSegmentHeaderBytes));
  return find_segment(after, header);
}

Result<std::shared_ptr<Segment>> Files::create_segment(const SegmentHeader& header) {
  auto segment = std::make_shared<Segment>();
  segment->path = path_of(header.after);
  // One that a crash left may have an old error to tell.
  RQ_CHECK(io::remove_if_present(*options_.disk, segment->path));
  RQ_TRY(segment->file, options_.disk->open(segment->path, io::OpenMode::CreateNew));
  const auto bytes = encode(header);
  RQ_CHECK(segment->file->write_at(0, {bytes.data(), bytes.size()}));
  RQ_CHECK(decode_segment_header({bytes.data(), bytes.size()}, segment->chain));
  segment->after = header.after;
  segment->previous = header.previous;
  segment->bytes = segment->visible = kSegmentHeaderBytes;
  return segment;
}

// --- a start

Result<> Files::look(Index from, Index durable) {
  found_.clear();
  ends_.clear();
  RQ_TRY(const std::vector<Index> there, names());
  // The newest file that has `from` and whose beginning is whole: one that was begun just before the crash may not be.
  // None: capture began behind it.
  const auto behind = std::upper_bound(there.begin(), there.end(), from);
  auto at = behind;
  SegmentHeader header;
  std::shared_ptr<Segment> segment;
  while (at != there.begin() && !segment) {
    RQ_TRY(segment, find_durable_segment(*--at, durable, header));
  }
  for (auto later = behind; later != there.end() && !segment; ++later) {
    at = later;
    RQ_TRY(segment, find_durable_segment(*at, durable, header));
  }
  if (!segment) return {};
  End end{header.after, 0, kSegmentHeaderBytes, segment->chain, header.delivered, header.missing};
  for (;;) {
    found_.push_back(segment);
    end.segment = found_.size() - 1;
    if (end.index >= from && (ends_.empty() || ends_.back().index < end.index)) ends_.push_back(end);
    RQ_CHECK(look_into(segment, end, from, durable));
    if (!ends_.empty() && ends_.back().segment == end.segment) end = ends_.back();
    if (++at == there.end() || *at != end.index) break;
    const std::uint32_t chain = end.chain;
    RQ_TRY(auto next, find_durable_segment(*at, durable, header));
    if (!next || header.chain != chain || header.previous != segment->after) break;
    segment = std::move(next);
    end.at = kSegmentHeaderBytes;
    end.chain = segment->chain;
  }
  return find_older();
}

// Reads the pieces behind `end`. What isn't known to be durable is written again before it is judged: behind a failed
// sync the page cache may show bytes that never got to the disk.
Result<> Files::look_into(const std::shared_ptr<Segment>& segment, End end, Index from, Index durable) {
  std::uint64_t readable = segment->bytes;  // up to there
  const auto write_again = [&](std::uint64_t from_there) -> Result<> {
    readable = readable_until(*segment->file, from_there, segment->bytes);
    return io::write_again(*segment->file, from_there, readable);
  };
  bool again = end.index >= durable;
  if (again) RQ_CHECK(write_again(0));
  std::uint64_t at = end.at;
  std::uint32_t number = 0;
  while (at + kPieceHeaderBytes <= readable) {
    const auto head = segment->file->read_at(at, kPieceHeaderBytes);
    if (!head) return {};
    const PieceHeader piece = decode_piece_header(*head);
    if (piece.index <= end.index || piece.number != number || at + kPieceHeaderBytes + piece.bytes > readable)
      return {};
    const auto payload = segment->file->read_at(at + kPieceHeaderBytes, piece.bytes);
    if (!payload || !is_whole(*head, *payload, end.chain)) return {};
    at += kPieceHeaderBytes + piece.bytes;
    end.chain = piece.checksum;
    ++number;
    if ((piece.flags & flag::kLast) == 0) continue;
    number = 0;
    end.at = at;
    end.index = piece.index;
    if ((piece.flags & flag::kDelivered) != 0) end.delivered = decode_delivered(*payload);
    if ((piece.flags & flag::kNotKept) != 0) end.missing = piece.index;
    if (end.index >= from) ends_.push_back(end);
    if (again || end.index < durable) continue;
    RQ_CHECK(write_again(at));
    again = true;
  }
  return {};
}

// The files before the one that look() began with: all of them are durable.
Result<> Files::find_older() {
  std::size_t older = 0;
  while (found_.front()->previous != found_.front()->after) {
    SegmentHeader header;
    RQ_TRY(auto older_one, find_segment(found_.front()->previous, header));
    if (!older_one || older_one->after > found_.front()->after) break;
    older_one->sealed = true;
    older_one->visible = older_one->bytes;
    found_.push_front(std::move(older_one));
    ++older;
  }
  for (End& end : ends_) end.segment += older;
  return {};
}

bool Files::reaches(Index state) const {
  return std::any_of(ends_.begin(), ends_.end(), [state](const End& end) { return end.index == state; });
}

Result<> Files::stand_at(Index state) {
  const auto end = std::find_if(ends_.begin(), ends_.end(), [state](const End& e) { return e.index == state; });
  if (end == ends_.end()) {
    log::info("journal", "starting a new change log after index " + std::to_string(state.value));
    return begin(state, false);
  }
  found_.resize(end->segment + 1);
  for (const auto& segment : found_) {
    segment->sealed = segment != found_.back();
    segment->visible = segment->bytes;
  }
  Segment& last = *found_.back();
  if (last.bytes != end->at) RQ_CHECK(last.file->truncate(end->at));
  last.bytes = last.visible = end->at;
  RQ_CHECK(io::write_again(*last.file, end->at, end->at));
  RQ_CHECK(remove_others());
  stand(*end);
  return {};
}

// Removes the files that aren't among found_, durably.
Result<> Files::remove_others() {
  RQ_TRY(const std::vector<Index> there, names());
  for (const Index after : there) {
    if (std::any_of(found_.begin(), found_.end(), [after](const auto& segment) { return segment->after == after; }))
      continue;
    RQ_CHECK(options_.disk->remove(path_of(after)));
  }
  return there.empty() ? Result<>() : options_.disk->sync_dir(options_.dir);
}

Result<> Files::begin(Index after, bool whole) {
  found_.clear();
  RQ_CHECK(remove_others());
  RQ_CHECK(options_.disk->make_dirs(options_.dir));
  const SegmentHeader header{.after = after,
                             .previous = after,
                             .chain = 0,
                             .delivered = std::exchange(inherited_delivered_, {}),
                             .missing = whole ? Index{} : after};
  RQ_TRY(auto segment, create_segment(header));
  RQ_CHECK(segment->file->sync());
  RQ_CHECK(options_.disk->sync_dir(options_.dir));
  RQ_CHECK(options_.disk->sync_dir(options_.dir.substr(0, options_.dir.rfind('/'))));
  found_.push_back(segment);
  stand({after, 0, kSegmentHeaderBytes, segment->chain, header.delivered, header.missing});
  return {};
}

Result<> Files::end() {
  suspend();
  found_.clear();
  return remove_others();
}

void Files::suspend() {
  on_ = false;
  const std::lock_guard lock(mutex_);
  segments_.clear();
  unsynced_.clear();
  ++generation_;
  bytes_ = 0;
  changed_.notify_all();
}

void Files::stand(const End& end) {
  {
    const std::lock_guard lock(mutex_);
    segments_.swap(found_);
    unsynced_.clear();
    name_unsynced_ = false;
    newest_ = end.index;
    delivered_ = end.delivered;
    missing_ = end.missing;
    bytes_ = 0;
    for (const auto& segment : segments_) bytes_ += segment->bytes;
    ++generation_;
    on_ = true;
    changed_.notify_all();
  }
  found_.clear();
  ends_.clear();
  end_ = end.at;
  chain_ = end.chain;
  open_ = written_ = dirty_end_ = stopped_ = false;
  measure_space();
}

// --- the record under way

void Files::open_record(Index index, std::int64_t wall_ms) {
  if (!on_) return;
  RQ_ASSERT(index > newest_);
  if (open_ && written_) dirty_end_ = true;
  open_ = true;
  written_ = schema_changed_ = not_kept_ = false;
  index_ = index;
  wall_ms_ = wall_ms;
  rows_.clear();
  pieces_.clear();
  next_at_ = end_;
  next_chain_ = chain_;
  reset_.clear();
  invalidated_.clear();
  new_delivered_ = {};
  error_.reset();
}

void Files::add_row(Op op, const TableShape& table, std::optional<std::int64_t> old_row_id,
                    std::optional<std::int64_t> new_row_id) {
  // A full piece stays open until a row follows: so where it ends doesn't depend on rows that were undone.
  if (rows_.weight() >= options_.piece_weight) spill();
  if (!not_kept_) rows_.begin(op, table, old_row_id, new_row_id);
}

void Files::invalidate(Invalidation table) {
  // One statement can write to a BLOB any number of times.
  const bool repeated = table.cause == Invalidation::Cause::BlobWritten &&
                        std::ranges::find(invalidated_, table) != invalidated_.end();
  if (!repeated) invalidated_.push_back(std::move(table));
}

void Files::spill() {
  Result<> done = make_ready();
  const Spilled piece{next_at_, static_cast<std::uint32_t>(rows_.bytes().size()), next_chain_, rows_.tables()};
  if (done) done = write_piece(0, rows_.bytes());
  if (!done) error_ = done.error();
  pieces_.push_back(piece);
  rows_.clear();
  if (done && next_at_ - end_ <= bytes_max_ / 2) return;
  not_kept_ = true;
  pieces_.clear();
  next_at_ = end_;
  next_chain_ = chain_;
}

void Files::cut_back(const Mark& to) {
  RQ_ASSERT(to.invalidated <= invalidated_.size());
  invalidated_.resize(to.invalidated);
  if (not_kept_) return;
  if (to.pieces == pieces_.size()) return rows_.cut_back(to.rows);
  RQ_ASSERT(to.pieces < pieces_.size());
  Spilled& piece = pieces_[to.pieces];
  auto bytes = segments_.back()->file->read_at(piece.at + kPieceHeaderBytes, piece.bytes);
  if (!bytes || bytes->size() != piece.bytes) {
    error_ = bytes ? Error{Errc::Io, "the change log is truncated"} : bytes.error();
    not_kept_ = true;
    return;
  }
  rows_.resume(std::move(*bytes), std::move(piece.tables), to.rows);
  next_at_ = piece.at;
  next_chain_ = piece.chain_before;
  pieces_.resize(to.pieces);
}

Result<> Files::write() {
  if (!on_ || written_) return {};
  RQ_ASSERT(open_);
  // A consumer that reads a table again must not apply older rows afterwards, so these get a piece of their own.
  const std::string invalidated = encode(invalidated_);
  if ((!invalidated.empty() || !reset_.empty()) && !rows_.empty()) spill();
  if (error_) return fail(*error_);
  RQ_CHECK(make_ready());
  std::uint32_t flags = flag::kLast | (schema_changed_ ? flag::kSchemaChanged : 0);
  std::string_view payload = rows_.bytes();
  std::array<char, kDeliveredBytes> delivered;
  if (not_kept_) {
    flags |= flag::kNotKept;
    payload = {};
  } else if (!reset_.empty()) {
    flags |= flag::kReset;
    payload = reset_;
  } else if (!invalidated.empty()) {
    payload = invalidated;
  } else if (new_delivered_.index) {
    flags |= flag::kDelivered;
    delivered = encode(new_delivered_);
    payload = {delivered.data(), delivered.size()};
  }
  RQ_CHECK(write_piece(flags, payload));
  written_ = true;
  return {};
}

// Before the first byte of a record.
Result<> Files::make_ready() {
  if (stopped_) return fail(stopped_error());
  if (!pieces_.empty()) return {};
  if (dirty_end_) {
    io::File& file = *segments_.back()->file;
    RQ_CHECK(file.truncate(end_));
    if (auto synced = file.sync(); !synced) {
      stopped_ = true;
      return synced;
    }
    dirty_end_ = false;
  }
  if (segments_.back()->after < end_before_ && end_before_ <= newest_) return next_segment();
  return end_ < std::clamp(bytes_max_ / kSegmentsAtLeast, kSegmentBytesMin, options_.segment_bytes) ? Result<>()
                                                                                                    : next_segment();
}

Result<> Files::next_segment() {
  measure_space();
  const Index previous = segments_.back()->after;
  RQ_TRY(auto segment, create_segment({newest_, previous, chain_, delivered_, missing_}));
  const std::lock_guard lock(mutex_);
  end_ = next_at_ = kSegmentHeaderBytes;
  chain_ = next_chain_ = segment->chain;
  segments_.back()->sealed = true;
  segments_.push_back(segment);
  unsynced_.push_back(segment);
  name_unsynced_ = true;
  bytes_ += kSegmentHeaderBytes;
  return {};
}

Result<> Files::write_piece(std::uint32_t flags, std::string_view payload) {
  PieceHeader header{.index = index_,
                     .wall_ms = wall_ms_,
                     .number = static_cast<std::uint32_t>(pieces_.size()),
                     .flags = flags};
  const auto head = encode(header, payload, next_chain_);
  const std::string_view both[] = {{head.data(), head.size()}, payload};
  const std::shared_ptr<Segment>& segment = segments_.back();
  if (auto done = segment->file->write_pieces_at(next_at_, both); !done) {
    dirty_end_ = true;  // all of it may be there
    return done;
  }
  next_at_ += head.size() + payload.size();
  next_chain_ = header.checksum;
  const std::lock_guard lock(mutex_);
  if (unsynced_.empty() || unsynced_.back() != segment) unsynced_.push_back(segment);
  return {};
}

void Files::publish() {
  if (!on_ || !open_) return;
  RQ_ASSERT(written_);
  open_ = written_ = false;
  {
    const std::lock_guard lock(mutex_);
    Segment& segment = *segments_.back();
    bytes_ += next_at_ - segment.bytes;
    segment.bytes = segment.visible = next_at_;
    newest_ = index_;
    if (new_delivered_.index) delivered_ = new_delivered_;
    if (not_kept_) missing_ = index_;
    if (waiting_ != 0) changed_.notify_all();
  }
  if (not_kept_)
    log::warn("journal", "the changes of entry " + std::to_string(index_.value) +
                             " are too large for the change log and were not recorded");
  end_ = next_at_;
  chain_ = next_chain_;
  if (bytes_ > bytes_max_) limit_size();
}

// Only the apply thread changes segments_, so it reads them without the lock.
void Files::limit_size() {
  measure_space();
  while (bytes_ > bytes_max_ && segments_.size() > 1 && segments_[1]->after.value <= settled_) {
    if (auto removed = remove_oldest(); !removed) {
      log::warn("journal", "cannot remove the oldest changes from the change log: " + removed.error().text());
      return;
    }
  }
}

Result<> Files::remove_oldest() {
  const std::shared_ptr<Segment> oldest = segments_.front();
  RQ_CHECK(options_.disk->remove(oldest->path));
  const std::lock_guard lock(mutex_);
  segments_.pop_front();
  bytes_ -= oldest->bytes;
  dropped_ += segments_.front()->after.value - oldest->after.value;
  return {};
}

// The file ends with the next record, so its readers have time to leave it before a later call removes it.
Result<> Files::erase_through(Index index, Undelivered undelivered) {
  if (!on_) return {};
  end_before_ = index;
  while (segments_.front()->after < index) {
    if (segments_.size() == 1 || segments_[1]->after.value >= settled_)
      return fail(Errc::Busy, "the change log waits for another write");
    if (undelivered == Undelivered::Keep && delivered_.index < segments_[1]->after)
      return fail(Errc::Busy, "CDC has not delivered recent changes");
    RQ_CHECK(remove_oldest());
  }
  return options_.disk->sync_dir(options_.dir);
}

void Files::measure_space() {
  const auto free = options_.disk->free_bytes(options_.dir);
  if (free) bytes_max_ = std::min(options_.bytes_max, (*free + bytes_) / kShareOfFree);
}

// --- durability

Result<> Files::sync() {
  const std::lock_guard one(sync_mutex_);
  std::vector<std::shared_ptr<Segment>> files;
  bool name = false;
  {
    const std::lock_guard lock(mutex_);
    files.swap(unsynced_);
    name = std::exchange(name_unsynced_, false);
  }
  if (stopped_) return fail(stopped_error());
  Result<> done;
  for (const auto& segment : files)
    if (done) done = segment->file->sync();
  if (done && name) done = options_.disk->sync_dir(options_.dir);
  if (!done) stopped_ = true;
  return done;
}

}  // namespace rq::journal
