// Power loss and failing devices at any point: nothing is applied twice, nothing that was durable is lost.
#include <gtest/gtest.h>

#include <map>

#include "executor/test_rig.h"

namespace rq::executor {
namespace {

using rq::test::MemoryDisk;
using rq::test::SeededRng;

// A disk that takes all syncs of the journal for done.
class CarelessDisk final : public io::Disk {
 public:
  explicit CarelessDisk(io::Disk& disk) : disk_(disk) {}
  Result<std::unique_ptr<io::File>> open(const std::string& path, io::OpenMode mode) override {
    RQ_TRY(auto file, disk_.open(path, mode));
    if (path.find("/journal/") == std::string::npos) return file;
    return std::unique_ptr<io::File>(std::make_unique<CarelessFile>(std::move(file)));
  }
  Result<> remove(const std::string& path) override { return disk_.remove(path); }
  Result<> remove_dir(const std::string& path) override { return disk_.remove_dir(path); }
  Result<> rename(const std::string& from, const std::string& to) override { return disk_.rename(from, to); }
  Result<std::vector<std::string>> list(const std::string& dir) override { return disk_.list(dir); }
  Result<bool> exists(const std::string& path) override { return disk_.exists(path); }
  Result<> make_dirs(const std::string& dir) override { return disk_.make_dirs(dir); }
  Result<> sync_dir(const std::string& dir) override { return disk_.sync_dir(dir); }
  Result<std::uint64_t> free_bytes(const std::string& dir) override { return disk_.free_bytes(dir); }

 private:
  class CarelessFile final : public io::File {
   public:
    explicit CarelessFile(std::unique_ptr<io::File> file) : file_(std::move(file)) {}
    Result<std::string> read_at(std::uint64_t at, std::size_t size) const override { return file_->read_at(at, size); }
    Result<std::size_t> read_into(std::uint64_t at, std::span<char> out) const override {
      return file_->read_into(at, out);
    }
    Result<> write_at(std::uint64_t at, std::string_view bytes) override { return file_->write_at(at, bytes); }
    Result<> write_pieces_at(std::uint64_t at, std::span<const std::string_view> pieces) override {
      return file_->write_pieces_at(at, pieces);
    }
    Result<> truncate(std::uint64_t size) override { return file_->truncate(size); }
    Result<> extend_with_zeros(std::uint64_t size) override { return file_->extend_with_zeros(size); }
    Result<> sync() override { return {}; }
    Result<std::uint64_t> size() const override { return file_->size(); }

   private:
    std::unique_ptr<io::File> file_;
  };

  io::Disk& disk_;
};

// A log that never forgets (another node has it), an executor that is cut off again and again.
class PowerLoss {
 public:
  enum class Journal : std::uint8_t { None, Kept, NeverSynced };
  explicit PowerLoss(std::uint64_t seed, Journal journal = Journal::None) : rng_(seed), journal_(journal) {}
  // What is wrong with the journal; empty: nothing.
  const std::string& problem() const { return problem_; }

  void run() {
    open();
    for (int life = 0; life < 6; ++life) {
      disk_->fail_call(1 + rng_.below(260), rng_.below(4) == 0 ? Errc::NoSpace : Errc::Io, rng_.below(3) != 0);
      live();
      rig_->close();
      const MemoryDisk::Loss losses[] = {MemoryDisk::Loss::All, MemoryDisk::Loss::Suffix, MemoryDisk::Loss::Sectors};
      killed_ = rng_.below(4) == 0;  // kill -9: the page cache lives on
      if (!killed_) disk_->lose_power(rng_, losses[rng_.below(3)]);
      disk_->heal();
      open();
      if (::testing::Test::HasFailure() || !problem_.empty()) return;
    }
    while (rig_->executor().applied_index() < Index{120}) {
      const auto applied = rig_->apply_entry(entry(rig_->next().value));
      ASSERT_TRUE(applied) << applied.error().text();
    }
    check(120);
  }

 private:
  void make_rig() {
    rig_ = std::make_unique<test::Rig>(disk_);
    rig_->options().wal_bytes_soft = 24 << 10;
    rig_->options().capture = journal_ != Journal::None;
    if (journal_ == Journal::NeverSynced) rig_->options().disk = &careless_;
  }
  void open() {
    make_rig();
    // Starting may be cut off, too.
    if (rng_.below(3) == 0) {
      disk_->fail_call(1 + rng_.below(30), Errc::Io, true);
      if (!rig_->try_open()) {
        rig_->close();
        killed_ = false;
        disk_->lose_power(rng_, MemoryDisk::Loss::Suffix);
      } else {
        rig_->close();
      }
      disk_->heal();
      make_rig();
    }
    (void)disk_->remove("/data/apply.attempt");  // dying thrice at one entry is poison: not here
    auto opened = rig_->try_open();
    ASSERT_TRUE(opened) << opened.error().text();
    const std::uint64_t applied = rig_->executor().applied_index().value;
    ASSERT_GE(applied, durable_.value);
    ASSERT_TRUE(!killed_ || applied >= written_.value);
    killed_ = false;
    check(applied);
    written_ = Index{applied};
  }

  // Entry 2 makes the table, every third writes nothing (though every sixth changes rows), nor do those of a long row;
  // all others count.
  static bool writes(std::uint64_t index) { return index % 3 != 0 && (index < 40 || index > 58); }
  static test::Entry entry(std::uint64_t index) {
    if (index == 2)
      return test::entry_of(Index{2}, {test::execute({"CREATE TABLE c(n, pad)", "INSERT INTO c VALUES(0,'')"})});
    if (!writes(index) && index % 2 == 0)
      return test::entry_of(Index{index}, {test::execute({"UPDATE c SET n=n"})});
    if (!writes(index))
      return test::entry_of(Index{index}, {test::execute({"UPDATE c SET n=n+1 WHERE n<0", "SELECT 1"})});
    if (index % 50 == 1) return test::entry_of(Index{index}, {test::execute({"VACUUM"})});
    return test::entry_of(Index{index}, {test::execute({"UPDATE c SET n=n+1, pad=zeroblob((n*397)%9000)"}),
                                         test::execute({"INSERT INTO nope VALUES(1)"})});
  }
  static std::uint64_t count_at(std::uint64_t index) {
    std::uint64_t n = 0;
    for (std::uint64_t i = 3; i <= index; ++i) n += writes(i) && i % 50 != 1 ? 1 : 0;
    return n;
  }
  void check(std::uint64_t index) {
    if (index < 2) return;
    EXPECT_EQ(rig_->rows("SELECT n FROM c"), std::to_string(count_at(index)) + "\n") << "at index " << index;
    EXPECT_EQ(rig_->rows("PRAGMA integrity_check"), "ok\n");
    if (journal_ != Journal::None) check_journal(index);
  }
  // Each entry up to `index` has its record, with the rows that it changed, and no other has one.
  void check_journal(std::uint64_t index) {
    const auto problem = [this](std::uint64_t at, const std::string& what) {
      if (problem_.empty()) problem_ = "index " + std::to_string(at) + ": " + what;
    };
    const auto reader = rig_->executor().journal().read(Index{});
    for (std::uint64_t at = 2; at <= index; ++at) {
      const auto piece = reader->next(std::chrono::milliseconds(0));
      if (!piece) return problem(at, piece.error().text());
      if (piece->index != Index{at}) return problem(at, "another record");
      const bool vacuum = writes(at) && at % 50 == 1;
      const std::size_t rows = at == 2 || (!vacuum && (writes(at) || at % 2 == 0)) ? 1 : 0;
      if (piece->rows.size() != rows) return problem(at, "other rows");
      if (rows == 1 && piece->rows[0].after[0] != journal::Value(static_cast<std::int64_t>(count_at(at))))
        return problem(at, "another value");
    }
    if (reader->next(std::chrono::milliseconds(0)).error().code != Errc::DeadlineExceeded) problem(index, "too many");
  }

  bool step() {
    const std::uint64_t index = rig_->executor().applied_index().value + 1;
    const bool done = rig_->apply_entry(entry(index), rng_.below(2) == 0).has_value();
    if (journal_ != Journal::None && rig_->executor().journal().held().newest != Index{done ? index : index - 1})
      problem_ = "the journal shows what isn't committed";
    if (done && writes(index)) written_ = Index{index};
    return done;
  }
  void live() {
    for (int i = 0; i < 60 && rig_->executor().applied_index() < Index{119}; ++i) {
      if (!step()) {
        if (rng_.below(3) == 0 || !problem_.empty()) return;
        continue;  // again, as the engine would
      }
      const auto what = rng_.below(12);
      if (what < 3) rig_->executor().idle();
      if (what == 4) (void)rig_->executor().sync();
      if (what == 5) (void)rig_->executor().checkpoint();
      if (what == 6) (void)rig_->executor().settle();
      if (what == 7) (void)rig_->executor().shrink();
      durable_ = std::max(durable_, rig_->executor().durable_index());
    }
  }

  SeededRng rng_;
  const Journal journal_;
  std::string problem_;
  std::shared_ptr<MemoryDisk> disk_ = std::make_shared<MemoryDisk>();
  CarelessDisk careless_{*disk_};
  std::unique_ptr<test::Rig> rig_;
  Index durable_;
  Index written_;  // the newest entry that wrote pages: known without any sync, if only the process dies
  bool killed_ = false;
};

TEST(PowerLossTest, NeverAppliesTwiceAndNeverLosesWhatWasDurable) {
  for (std::uint64_t seed = 1; seed <= 1000; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    PowerLoss(seed).run();
    if (::testing::Test::HasFailure()) return;
  }
}

// No committed change is missing in the journal, and none is there that wasn't committed.
TEST(PowerLossTest, LeavesAJournalThatFitsTheDatabase) {
  for (std::uint64_t seed = 1; seed <= 400; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    PowerLoss loss(seed, PowerLoss::Journal::Kept);
    loss.run();
    ASSERT_EQ(loss.problem(), "");
    if (::testing::Test::HasFailure()) return;
  }
}

TEST(PowerLossTest, WouldFindAJournalThatIsNotSyncedInTime) {
  int found = 0;
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    PowerLoss loss(seed, PowerLoss::Journal::NeverSynced);
    loss.run();
    found += loss.problem().empty() ? 0 : 1;
    if (::testing::Test::HasFailure()) return;
  }
  EXPECT_GT(found, 10);
}

}  // namespace
}  // namespace rq::executor
