// The journal's files (docs/formats/journal.md) and how records come into them.
//
// Life of a record, on the apply thread: open_record(), rows; write() before anything says that the entry took effect
// (the ledger's line, then the commit frame); publish() once it did. A record that isn't published is taken back by the
// next open_record(). Nothing is synced but by sync(), which covers all records written before its call.
//
// A start: look() reads what may not have got to the disk, reaches() tells which states it allows, stand_at() names the
// one that was chosen (ledger/recovery.h). After power loss the journal holds every record up to a point, and none
// behind it.
//
// Threads: apply; sync(), settled() and stopped() from any, held() and read() as well. Errors: Errc::Io, NoSpace. After
// a failed sync all calls fail (nothing is known of what was written), until the next start.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "io/disk.h"
#include "journal/journal.h"
#include "journal/rows.h"
#include "journal/segment.h"

namespace rq::journal {

struct FilesOptions {
  io::Disk* disk = nullptr;  // outlives the journal
  std::string dir;           // made when it is needed; holds nothing else
  // The oldest records go when there is more, or more than a tenth of what the disk has free (with the journal's own).
  // An entry with more than half of that isn't kept.
  std::uint64_t bytes_max = 1u << 30;
  std::uint64_t segment_bytes = 16u << 20;
  std::uint64_t piece_weight = 4u << 20;  // RowWriter::weight(); equal on all members
};

class Files final : public Journal {
 public:
  explicit Files(FilesOptions options);
  ~Files() override;

  Held held() const override;
  std::unique_ptr<Reader> read(Index after) override;

  // --- a start. Nobody writes meanwhile.
  // Reads what is there from the state `from` on, the oldest that is asked for. Records up to `durable` are on the disk
  // for certain. What is wrong with the files is no error: they end there.
  Result<> look(Index from, Index durable);
  // Whether the journal has the record of every entry behind look()'s `from` up to `state`.
  bool reaches(Index state) const;
  // The database stands at `state`: later records are cut off, durably. A journal that doesn't reach there begins anew.
  Result<> stand_at(Index state);
  // Begins anew behind this index, durably. `whole`: the database is empty, nothing is missing.
  Result<> begin(Index after, bool whole);
  // Capture is off: nothing is held.
  Result<> end();
  // The same, but the files stay: a state that needs them may still come back.
  void suspend();
  // What Held::delivered is from the next begin() on: the state came from a member that knew it.
  void inherit_delivered(const Delivered& delivered) { inherited_delivered_ = delivered; }

  // --- the record of the entry under way
  struct Mark {
    std::size_t pieces = 0;
    RowWriter::Mark rows;
    std::size_t invalidated = 0;
  };
  bool on() const { return on_; }
  void open_record(Index index, std::int64_t wall_ms);
  void add_row(Op op, const TableShape& table, std::optional<std::int64_t> old_row_id,
               std::optional<std::int64_t> new_row_id);
  void add_value(const Value& value) {
    if (!not_kept_) rows_.add(value);
  }
  void invalidate(Invalidation table);
  Mark mark() const { return {pieces_.size(), rows_.mark(), invalidated_.size()}; }
  void cut_back(const Mark& to);  // rows behind the mark were undone
  void note_schema_change() { schema_changed_ = true; }
  void note_error(Error error) { error_ = std::move(error); }  // of a row: the entry can't be recorded
  // After the rows, if there are any: why all tables must be read again. Or the position that the entry carries.
  void note_reset(std::string why) { reset_ = std::move(why); }
  void note_delivered(const Delivered& delivered) { new_delivered_ = delivered; }
  // The record is complete and in the file. A second call does nothing. Errors that add_row() met are told here.
  Result<> write();
  void publish();
  // Between records: removes the files that have records up to `index`. Errc::Busy: call it again later.
  Result<> erase_through(Index index, Undelivered undelivered);

  // --- any thread
  Result<> sync();
  // States before this one are never gone back to: their records may go.
  void settled(Index durable) { settled_ = durable.value; }
  bool stopped() const { return stopped_; }
  void close();  // readers that wait end with Errc::Canceled, and so does whoever reads later

 private:
  friend class FileReader;
  struct Spilled {  // a piece of the record under way that is in the file
    std::uint64_t at;
    std::uint32_t bytes, chain_before;
    std::vector<const TableShape*> tables;
  };
  struct End {  // where a record ends
    Index index;
    std::size_t segment = 0;  // in found_
    std::uint64_t at = 0;
    std::uint32_t chain = 0;
    Delivered delivered;
    Index missing;
  };

  std::string path_of(Index after) const;
  Result<std::vector<Index>> names() const;
  Result<std::shared_ptr<Segment>> open_segment(Index after, SegmentHeader& header) const;
  Result<std::shared_ptr<Segment>> find_segment(Index after, SegmentHeader& header) const;
  Result<std::shared_ptr<Segment>> find_durable_segment(Index after, Index durable, SegmentHeader& header);
  Result<> look_into(const std::shared_ptr<Segment>& segment, End end, Index from, Index durable);
  Result<> find_older();
  Result<> remove_others();
  void stand(const End& end);

  Result<std::shared_ptr<Segment>> create_segment(const SegmentHeader& header);
  Result<> make_ready();
  Result<> next_segment();
  Result<> write_piece(std::uint32_t flags, std::string_view payload);
  void spill();
  Index after_locked() const;
  void limit_size();
  Result<> remove_oldest();
  void measure_space();

  const FilesOptions options_;

  mutable std::mutex mutex_;  // guards these, and visible and sealed of all segments
  std::condition_variable changed_;
  std::deque<std::shared_ptr<Segment>> segments_;  // oldest first; the last is written to
  std::uint64_t generation_ = 0;                   // changes when readers must look for their place anew
  Index newest_, missing_;
  Delivered delivered_;
  std::uint64_t bytes_ = 0, dropped_ = 0;
  int waiting_ = 0;
  bool closed_ = false;
  std::atomic<bool> on_ = false;

  std::mutex sync_mutex_;                           // held while files are synced
  std::vector<std::shared_ptr<Segment>> unsynced_;  // guarded by mutex_
  bool name_unsynced_ = false;                      // the same
  std::atomic<bool> stopped_ = false;
  std::atomic<std::uint64_t> settled_ = 0;

  // of the apply thread
  std::deque<std::shared_ptr<Segment>> found_;  // by look()
  std::vector<End> ends_;                       // the states that they allow
  std::uint64_t bytes_max_ = 0;
  std::uint64_t end_ = 0;    // of the newest published record, in the last segment
  std::uint32_t chain_ = 0;  // behind it
  bool dirty_end_ = false;   // a complete record that was taken back may be in the file behind it
  Index end_before_;         // a file that begins before this index gets no more records
  RowWriter rows_;
  std::vector<Spilled> pieces_;
  std::uint64_t next_at_ = 0;
  std::uint32_t next_chain_ = 0;
  Index index_;
  std::int64_t wall_ms_ = 0;
  bool open_ = false, written_ = false, schema_changed_ = false, not_kept_ = false;
  std::string reset_;
  std::vector<Invalidation> invalidated_;
  Delivered new_delivered_, inherited_delivered_;
  std::optional<Error> error_;
};

}  // namespace rq::journal
