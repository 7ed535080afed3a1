// Replay, search and verify, on an archive that the real Writer made of the entries of a real Executor.
#include "history/replay.h"

#include <gtest/gtest.h>

#include "archive/test_storage.h"
#include "archive/test_storage_helpers.h"
#include "executor/image_digest.h"
#include "executor/test_rig.h"
#include "history/base_file.h"
#include "history/search.h"
#include "history/test_entries.h"
#include "history/verify.h"
#include "history/write_states.h"
#include "io/posix_disk.h"
#include "replica/hold_entry.h"

namespace rq::history {
namespace {

using archive::testing::error_code;
using archive::testing::error_text;
using executor::test::Rig;
using fixture::request_of;
using Verdict = Verified::Verdict;

class GivenStops final : public raft::Supervisor {
 public:
  std::optional<raft::Stops> begin(raft::Run& /*run*/, raft::Run::Kind /*kind*/, Index /*index*/,
                                   Term /*term*/) override {
    return stops;
  }
  bool abandoned() override { return false; }
  Verdict finish() override { return Verdict::Commit; }
  void wait() override {}
  void end() override {}

  raft::Stops stops;
};

std::string dump_of(const std::string& path) {
  sqlite3* db = nullptr;
  EXPECT_EQ(sqlite3_open_v2(path.c_str(), &db, SQLITE_OPEN_READWRITE, nullptr), SQLITE_OK);
  EXPECT_EQ(Rig::rows(db, "PRAGMA integrity_check"), "ok\n");
  std::string dump = Rig::dump(db);
  sqlite3_close(db);
  return dump;
}

class HistoryReplay : public ::testing::Test {
 protected:
  void SetUp() override {
    cluster_.open();
    writer_.emplace(storage_, log_, rng_, Writer::Options{.engine = cluster_.executor().status().engine});
    log_.append_payload("");
    write("CREATE TABLE t(id INTEGER PRIMARY KEY, v)");
    archive();
  }

  std::uint64_t apply(const raft::Entry& entry) {
    executor::Executor& executor = cluster_.executor();
    const replica::GroupView group = replica::read_group(*entry.payload).value();
    const Result<> applied = group.seed.empty() ? executor.skip(entry.index, entry.term)
                                                : executor.apply({.index = entry.index,
                                                                  .term = entry.term,
                                                                  .wall_ms = group.wall_ms,
                                                                  .seed = group.seed,
                                                                  .proposals = group.proposals,
                                                                  .supervisor = &stops_});
    EXPECT_TRUE(applied) << error_text(applied);
    dumps_[entry.index] = cluster_.dump();
    return chains_known_ ? executor.status().chain : 0;
  }
  Index write(const std::string& sql) { return log_.append({request_of(sql)}); }
  Index insert() { return write("INSERT INTO t(v) VALUES(random())"); }
  // NOLINTBEGIN(bugprone-unchecked-optional-access): SetUp() creates both
  void archive() {
    while (writer_->step().value()) {
    }
  }
  const Timeline& written() const { return writer_->timeline().value(); }
  // NOLINTEND(bugprone-unchecked-optional-access)

  Base take_base(const std::function<void(Base&, std::string& image)>& tamper = nullptr) {
    const Index index = log_.append_marker().value();
    const raft::MachineSnapshot pinned = cluster_.executor().snapshot().value();
    executor::ImageDigest digest(cluster_.executor(), pinned);
    std::string image;
    while (digest.done() < digest.total()) image += digest.next(1U << 16).value();
    cluster_.executor().release(pinned.id);
    Base base{.name = {written().id, {index, log_.time_ms}, written().tail.number + 1, rng_.next()},
              .position = ledger::decode(pinned.data.substr(0, ledger::kLineBytes)).value().position,
              .seed = std::string(replica::read_group(*log_.at(index).payload).value().seed),
              .bytes = image.size(),
              .digest = digest.value(),
              .release = "v0.1",
              .agreed = true};
    if (tamper) tamper(base, image);
    archive::testing::ChunkedSource source(image);
    EXPECT_TRUE(upload_image(storage_, base, source));
    archive();
    EXPECT_TRUE(publish(storage_, base));
    return base;
  }

  // Each use has a new directory and a new view of the archive.
  struct Use {
    explicit Use(HistoryReplay& test)
        : reader(test.storage_), timeline(reader.timeline(test.written().id).value()),
          context{reader,
                  test.disk_,
                  test.clock_,
                  scratch / "work",
                  test.allow_unproven_,
                  test.canceled_,
                  [](const Progress&) {},
                  [&test](const std::string& text) { test.warnings_.push_back(text); }} {
      EXPECT_TRUE(test.disk_.make_dirs(context.dir));
    }
    archive::testing::ScratchDirectory scratch;
    Reader reader;
    Timeline timeline;
    ReplayContext context;
  };

  // Compares the restored file with the cluster's database, and returns why it is not proven.
  Result<std::string> restore(Index index) {
    const Use use(*this);
    const std::string path = use.context.dir + "/out.sqlite";
    RQ_TRY(const std::unique_ptr<Replay> replay, Replay::at(use.context, use.timeline, index));
    EXPECT_EQ(replay->mark().index, index);
    RQ_TRY(std::string doubt, replay->save(path));
    EXPECT_EQ(dump_of(path), dumps_.at(index)) << "index " << index.value;
    return doubt;
  }
  std::string restored(Index index) {
    const Result<std::string> doubt = restore(index);
    return !doubt ? doubt.error().text() : doubt->empty() ? "proven" : *doubt;
  }
  Result<std::optional<Found>> search(Index from, const std::string& query, bool each_entry = false) {
    const Use use(*this);
    return find(use.context, use.timeline, {from, log_.last(), query, each_entry});
  }
  std::vector<Verdict> verdicts() {
    const Use use(*this);
    std::vector<Verdict> out;
    EXPECT_TRUE(verify(use.context, use.timeline, Index(), [&](const Verified& one) { out.push_back(one.verdict); }));
    return out;
  }

  Rig cluster_;
  GivenStops stops_;
  std::map<Index, std::string> dumps_;
  bool chains_known_ = true, allow_unproven_ = false;
  std::atomic<bool> canceled_{false};
  std::vector<std::string> warnings_;
  io::PosixDisk disk_;
  archive::testing::MemoryFiles files_;
  fixture::ManualClock clock_;
  archive::testing::MemoryStorage storage_{files_, clock_};
  rq::test::SeededRng rng_{1};
  fixture::VectorLog log_{2, [this](const raft::Entry& entry) { return apply(entry); }};
  std::optional<Writer> writer_;
};

TEST_F(HistoryReplay, RestoresAroundAWriteWhileTheArchiveGrows) {
  take_base();
  const Index before = insert(), index = insert();
  archive();
  for (const bool later_base : {false, true}) {
    const Use first(*this);
    if (later_base) take_base();
    const Index present = insert();
    archive();
    const Use second(*this);
    const auto all = [](const auto&...) { return true; };
    const auto ignore = [](const RunBoundary&) { return Result<>(); };
    const auto states = restore_around(first.context,
                                       {first.timeline, index, index, second.timeline, present, all, ignore});
    ASSERT_TRUE(states) << error_text(states);
    EXPECT_FALSE(states->has_gap);
    EXPECT_EQ(dump_of(states->before), dumps_.at(before));
    EXPECT_EQ(dump_of(states->after), dumps_.at(index));
    EXPECT_EQ(dump_of(states->present), dumps_.at(present));
  }
}

struct RowEvents final : sql::RowObserver {
  void changing(const Change& change) override {
    if (change.table == nullptr || std::string_view(change.table) == "t")
      text += change.table == nullptr ? "*" : std::to_string(change.new_rowid);
  }
  std::string text;
};

TEST_F(HistoryReplay, AnObserverSeesEachLaterChangeOnceAndChangesNoPage) {
  take_base();
  const auto request = request_of("INSERT INTO t(v) VALUES(randomblob(3000 + last_insert_rowid()))");
  const Index first = log_.append({request, request, request, request}),
              last = log_.append({request, request, request});
  write("ANALYZE; ANALYZE");
  write("DELETE FROM t");
  archive();
  take_base();
  const Index present = insert();
  archive();
  Use use(*this);
  RowEvents events;
  use.context.row_observer = &events;
  const auto odd = [](const Mark&, const std::vector<Write>&, std::size_t which) { return which % 2 == 1; };
  const auto reached = [&](const RunBoundary& boundary) {
    events.text += boundary.is_start ? "(" : ")";
    return Result<>();
  };
  const auto compare = [&](const std::string& forked, const std::string& proven) {
    events.text += dump_of(forked) == dump_of(proven) ? "=" : "!";
    return Result<>();
  };
  const auto states = restore_around(use.context,
                                     {use.timeline, first, last, use.timeline, present, odd, reached, compare});
  ASSERT_TRUE(states) << error_text(states);
  EXPECT_EQ(events.text, "1(2)3(4)5(6)7=**1");
  EXPECT_FALSE(states->has_gap) << ::testing::PrintToString(warnings_);
}

TEST_F(HistoryReplay, RestoresEveryIndex) {
  write("PRAGMA foreign_keys=ON");
  write("CREATE TABLE c(id INTEGER PRIMARY KEY, t REFERENCES t ON DELETE CASCADE, v)");
  insert();
  const Index first = take_base().name.mark.index;
  write("INSERT INTO c(t, v) VALUES(last_insert_rowid(), total_changes())");
  log_.append({request_of("SELECT random()", true), request_of("INSERT INTO t(v) VALUES(randomblob(9000))"),
               request_of("INSERT INTO t VALUES(1, 'fails')"), request_of("INSERT INTO t(v) VALUES(datetime('now'))")});
  archive();
  log_.term = log_.term.next();
  log_.append_payload("");
  stops_.stops = {{.statement = {0, 0}, .reason = raft::Stop::Reason::Timeout}};
  const Index stopped = log_.append(
      {request_of("DELETE FROM t"), request_of("INSERT INTO t(v) VALUES('not stopped')")});
  const raft::Stops stops = std::exchange(stops_.stops, {});
  ASSERT_NE(dumps_.at(stopped).find("\n3,"), std::string::npos);
  log_.append_payload(replica::encode({.index = stopped}));
  log_.append_payload(replica::encode({.index = stopped, .release = true, .stops = stops}));
  write("DELETE FROM t WHERE id <= 2");
  take_base();
  write("INSERT INTO t(v) VALUES(zeroblob(9000))");
  write("VACUUM");
  insert();
  archive();
  for (Index index = first; index <= log_.last(); index = index.next()) EXPECT_EQ(restored(index), "proven");
  EXPECT_EQ(error_code(restore(Index{first.value - 1})), Errc::NotFound);
  EXPECT_EQ(error_code(restore(log_.last().next())), Errc::NotFound);
  EXPECT_EQ(verdicts(), (std::vector{Verdict::Ok, Verdict::Ok}));
  EXPECT_TRUE(warnings_.empty());
  canceled_ = true;
  EXPECT_EQ(error_code(restore(log_.last())), Errc::Canceled);
}

TEST_F(HistoryReplay, ALaterChainProvesAStateWithoutOne) {
  take_base();
  chains_known_ = false;
  const Index index = insert();
  insert();
  archive();
  EXPECT_EQ(error_code(restore(index)), Errc::Unproven);
  EXPECT_EQ(verdicts(), std::vector{Verdict::Unproven});
  allow_unproven_ = true;
  EXPECT_EQ(restored(index), "the archive has no checksum for it from this version of SQLite");
  allow_unproven_ = false;
  chains_known_ = true;
  insert();
  archive();
  EXPECT_EQ(restored(index), "proven");
}

TEST_F(HistoryReplay, AnotherChainIsAnError) {
  take_base();
  const Index good = insert(), bad = insert();
  ++log_.chains[bad];
  archive();
  allow_unproven_ = true;
  EXPECT_EQ(restored(good), "proven");
  EXPECT_EQ(error_code(restore(bad)), Errc::Corrupt);
  EXPECT_EQ(verdicts(), std::vector{Verdict::Failed});
}

TEST_F(HistoryReplay, AnotherEngineProvesOnlyItsBases) {
  const Index base = take_base([](Base& one, std::string&) { ++one.position.engine; }).name.mark.index;
  const Index index = insert();
  archive();
  EXPECT_EQ(restored(base), "proven");
  EXPECT_EQ(error_code(restore(index)), Errc::Unproven);
  EXPECT_NE(restored(index).find("choose a base, which is always exact: index " + std::to_string(base.value)),
            std::string::npos);
  EXPECT_EQ(verdicts(), std::vector{Verdict::Unproven});
  allow_unproven_ = true;
  EXPECT_TRUE(restored(index).starts_with("it was written by v0.1")) << restored(index);
}

TEST_F(HistoryReplay, ADamagedBaseIsReplacedByTheOneBeforeIt) {
  const Base first = take_base();
  insert();
  const Base second = take_base();
  const Index index = insert();
  archive();
  for (const std::string& name : {second.name.image_file(), second.name.manifest_file()}) {
    const std::string intact = std::exchange(files_.at(name).bytes, "damaged");
    warnings_.clear();
    EXPECT_EQ(restored(index), "proven");
    ASSERT_EQ(warnings_.size(), 1U);
    EXPECT_NE(warnings_[0].find(name), std::string::npos);
    EXPECT_EQ(verdicts().back(), Verdict::Failed);
    files_.at(name).bytes = intact;
  }
  files_.at(first.name.image_file()).bytes.pop_back();
  files_.at(second.name.image_file()).bytes.pop_back();
  EXPECT_EQ(error_code(restore(index)), Errc::Corrupt);
}

TEST_F(HistoryReplay, AMissingSegmentLeavesAHoleUpToTheNextBase) {
  take_base();
  insert();
  archive();
  const std::string lost = segment_file(written().id, written().tail.number);
  const Index in_hole = insert();
  archive();
  take_base();
  insert();
  archive();
  files_.erase(lost);
  EXPECT_EQ(error_code(restore(in_hole)), Errc::Corrupt);
  EXPECT_EQ(restored(log_.last()), "proven");
  EXPECT_EQ(verdicts(), (std::vector{Verdict::Failed, Verdict::Ok}));
}

TEST_F(HistoryReplay, VerifyMissesTheOldestImage) {
  const Base oldest = take_base();
  insert();
  take_base();
  files_.erase(oldest.name.image_file());
  EXPECT_EQ(verdicts(), (std::vector{Verdict::Ok, Verdict::Failed}));
}

TEST_F(HistoryReplay, VerifyReportsAMissingImageOnce) {
  take_base();
  insert();
  const Base newest = take_base();
  files_.erase(newest.name.image_file());
  EXPECT_EQ(verdicts(), (std::vector{Verdict::Ok, Verdict::Failed}));
}

TEST_F(HistoryReplay, VerifyReportsAMissingSegmentOnce) {
  const Base oldest = take_base();
  for (int i = 0; i < 3; ++i) {
    insert();
    archive();
  }
  take_base();
  ASSERT_EQ(files_.erase(segment_file(Use(*this).timeline.id, oldest.name.segment + 1)), 1U);
  EXPECT_EQ(verdicts(), (std::vector{Verdict::Failed, Verdict::Ok}));
}

TEST_F(HistoryReplay, VerifyIgnoresABaseThatExpiresMeanwhile) {
  take_base();
  insert();
  const Base expiring = take_base();
  insert();
  take_base();
  const Use use(*this);
  std::vector<Verdict> verdicts;
  ASSERT_TRUE(verify(use.context, use.timeline, Index(), [&](const Verified& one) {
    verdicts.push_back(one.verdict);
    files_.erase(expiring.name.manifest_file());
    files_.erase(expiring.name.image_file());
  }));
  EXPECT_EQ(verdicts, (std::vector{Verdict::Ok, Verdict::Ok}));
  EXPECT_EQ(warnings_.size(), 1U);
}

TEST_F(HistoryReplay, FailsIfItsBaseExpiresMeanwhile) {
  const Base base = take_base();
  const Index index = insert();
  archive();
  const Use use(*this);
  const std::unique_ptr<Replay> replay = Replay::at(use.context, use.timeline, index).value();
  files_.erase(base.name.manifest_file());
  EXPECT_EQ(error_code(replay->prove()), Errc::NotFound);
}

TEST_F(HistoryReplay, ABaseOfAnotherLogIsRefused) {
  take_base([](Base& base, std::string&) { base.seed[0] ^= 1; });
  insert();
  archive();
  EXPECT_EQ(error_code(restore(log_.last())), Errc::Corrupt);
}

// The chain does not cover pages that no entry writes.
TEST_F(HistoryReplay, VerifyFindsAPlantedDifference) {
  write("CREATE TABLE cold AS SELECT 'original' AS v");
  take_base([](Base&, std::string& image) { image.replace(image.rfind("original"), 8, "tampered"); });
  insert();
  take_base();
  EXPECT_EQ(verdicts(), (std::vector{Verdict::Failed, Verdict::Ok}));
}

TEST_F(HistoryReplay, FindsTheEntryThatMakesAQueryTrue) {
  insert();
  const Index from = take_base().name.mark.index;
  insert();
  take_base();
  insert();
  const Index deleted = log_.append({request_of("SELECT 1", true), request_of("DELETE FROM t WHERE id <= 2")});
  insert();
  const Index dropped = write("DROP TABLE t");
  archive();
  const Found found = search(from, "SELECT NOT EXISTS(SELECT * FROM t WHERE id = 1)").value().value_or(Found());
  EXPECT_EQ(found.mark.index, deleted);
  ASSERT_EQ(found.writes.size(), 1U);
  EXPECT_EQ(found.writes[0].request.statements(0).sql(), "DELETE FROM t WHERE id <= 2");
  EXPECT_NE(found.results.at(1).results.find(R"("rows_affected":2)"), std::string::npos);
  const Found failing = search(from, "SELECT count(*) > 100 FROM t").value().value_or(Found());
  EXPECT_EQ(failing.mark.index, dropped);
  EXPECT_NE(failing.error.find("no such table"), std::string::npos);
  EXPECT_FALSE(search(from, "SELECT NULL").value());
  for (const char* const query : {"SELECT 1", "SELECT 'no'", "SELECT 0, 0", "SELECT 0; SELECT 0", "DELETE FROM t", "",
                                  "SELECT 0 UNION ALL SELECT 0", "SELECT * FROM absent"})
    EXPECT_EQ(error_code(search(from, query)), Errc::BadRequest) << query;
}

TEST_F(HistoryReplay, FindsAConditionWithinASegmentOnlyEntryByEntry) {
  const Index from = take_base().name.mark.index, inserted = insert();
  write("DELETE FROM t");
  archive();
  EXPECT_FALSE(search(from, "SELECT count(*) FROM t").value());
  EXPECT_EQ(search(from, "SELECT count(*) FROM t", true).value().value_or(Found()).mark.index, inserted);
}

}  // namespace
}  // namespace rq::history
