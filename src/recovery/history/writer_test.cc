// Particular histories of a Writer, maintenance and a Reader: damaged files, and schedules that are too rare for
// model_test.cc to find with its usual number of seeds.
#include "history/writer.h"

#include <gtest/gtest.h>

#include "archive/checksum.h"
#include "archive/test_storage.h"
#include "archive/test_storage_helpers.h"
#include "history/base_file.h"
#include "history/inventory.h"
#include "history/maintenance.h"
#include "history/reader.h"
#include "history/rules.h"
#include "history/test_entries.h"

namespace rq::history {
namespace {

using archive::testing::error_code;
using archive::testing::MemoryStorage;
using Call = MemoryStorage::Call;
using namespace std::chrono_literals;

class HistoryWriter : public ::testing::Test {
 protected:
  HistoryWriter() {
    log_.append_payload("");
    EXPECT_TRUE(writer_.step());
    id_ = timeline().id;
    EXPECT_TRUE(publish(storage_, upload_base(timeline().tail.number + 1)));
  }

  const Timeline& timeline() const { return writer_.timeline().value(); }  // NOLINT(bugprone-unchecked-optional-access)
  Timeline read_timeline() { return Reader(storage_).timeline(id_).value(); }
  void write(std::uint64_t segments) {
    for (; segments > 0; --segments) {
      log_.append({fixture::request_of("write")});
      ASSERT_TRUE(writer_.step());
    }
  }
  Base upload_base(std::uint64_t segment) {
    const Index index = log_.append_marker().value();
    Base base{.name = {id_, {index, log_.time_ms}, segment, rng_.next()},
              .position = {.index = index},
              .seed = std::string(16, 's'),
              .bytes = 5,
              .keep = 1h,
              .agreed = true};
    archive::testing::ChunkedSource source("image");
    EXPECT_TRUE(upload_image(storage_, base, source));
    writer_.refresh();
    EXPECT_TRUE(writer_.step());
    writer_.refresh();
    return base;
  }
  void expire_later() {
    const WallTime later = clock_.wall() + 10h;
    EXPECT_TRUE(expire(storage_, id_, {later, later}));
  }
  // The timeline that a new leader with this log writes.
  TimelineId continued_by(fixture::VectorLog log, std::uint64_t cluster = 1) {
    archive::testing::MemoryFiles copy = files_;
    MemoryStorage storage(copy, clock_);
    log.term = log.term.next();
    log.append_payload("");
    Writer writer(storage, log, rng_, {.cluster = cluster});
    EXPECT_TRUE(writer.step());
    return writer.timeline().value_or(Timeline()).id;
  }
  // A storage that calls `action` once, before the first call of this kind whose name contains `part`.
  MemoryStorage interrupted(Call kind, const std::string& part, const std::function<void()>& action) {
    return {files_, clock_, [=, done = false](Call call, const std::string& name) mutable {
              if (call == kind && name.find(part) != std::string::npos && !std::exchange(done, true)) action();
              return MemoryStorage::Fault();
            }};
  }

  archive::testing::MemoryFiles files_;
  fixture::ManualClock clock_;
  MemoryStorage storage_{files_, clock_};
  test::SeededRng rng_{1};
  fixture::VectorLog log_{2};
  Writer writer_{storage_, log_, rng_, {.cluster = 1}};
  TimelineId id_;
};

TEST_F(HistoryWriter, ContinuesOnlyItsOwnLog) {
  fixture::VectorLog clone = log_;
  clone.reseed(3);
  clone.append({fixture::request_of("write")});
  write(1);
  EXPECT_EQ(continued_by(log_), id_);
  EXPECT_NE(continued_by(clone), id_);
  fixture::VectorLog diverged = log_;
  diverged.chains[log_.last()] = 2;
  EXPECT_NE(continued_by(diverged), id_);
}

TEST_F(HistoryWriter, ContinuesAfterASnapshotIfTheChainsAreEqual) {
  fixture::VectorLog joined = log_;
  joined.first_index = log_.last().next();
  EXPECT_EQ(continued_by(joined), id_);
  EXPECT_NE(continued_by(joined, 2), id_);
  joined.chains.clear();  // it was restarted
  EXPECT_EQ(continued_by(joined), id_);
  for (const std::uint64_t chain : {0U, 2U}) {
    joined.chain_of_all = chain;
    EXPECT_NE(continued_by(joined), id_);
  }
  fixture::VectorLog too_late = log_;
  too_late.first_index = too_late.append_marker().value().next();
  EXPECT_NE(continued_by(too_late), id_);
}

TEST_F(HistoryWriter, AReelectedLeaderContinuesTheSuccessorOfItsTimeline) {
  write(1);
  log_.term = log_.term.next();
  log_.append_payload("");
  log_.first_index = log_.append({fixture::request_of("write")});
  Writer other(storage_, log_, rng_, {.cluster = 1});
  ASSERT_TRUE(other.step());
  log_.first_index = Index{2};
  log_.term = log_.term.next();
  log_.append_payload("");
  write(2);
  EXPECT_NE(timeline().id, id_);
  EXPECT_EQ(timeline().predecessor, id_);
  EXPECT_EQ(timeline().tail.end.index, log_.last());
}

TEST_F(HistoryWriter, AFormerLeaderFinishesItsTermUnlessASuccessorIsFurther) {
  write(1);
  log_.append({fixture::request_of("acknowledged")});
  log_.leads = false;
  writer_.refresh();
  ASSERT_TRUE(writer_.step());
  EXPECT_EQ(read_timeline().tail.end.index, log_.last());

  log_.append({fixture::request_of("acknowledged")});
  fixture::VectorLog later = log_;
  later.leads = true;
  later.term = later.term.next();
  later.first_index = later.append_payload("");
  ASSERT_TRUE(Writer(storage_, later, rng_, {.cluster = 1}).step());
  writer_.refresh();
  EXPECT_EQ(error_code(writer_.step()), Errc::NotLeader);
}

TEST_F(HistoryWriter, DoesNotContinueATimelineThatIsBeingForgotten) {
  MemoryStorage forgetting = interrupted(Call::Remove, "/log/", [this] {
    write(1);
    EXPECT_NE(timeline().id, id_);
  });
  EXPECT_EQ(error_code(forget(forgetting, id_, clock_.wall() - 1ms)), Errc::Busy);
  EXPECT_TRUE(forget(forgetting, id_, clock_.wall()));
  for (const auto& [name, file] : files_) EXPECT_EQ(name.find(id_text(id_)), std::string::npos) << name;
  EXPECT_EQ(error_code(forget(storage_, id_, clock_.wall())), Errc::NotFound);
}

TEST_F(HistoryWriter, APackOverridesASegmentThatADelayedCloneCreated) {
  write(1);
  fixture::VectorLog clone = log_;
  clone.reseed(3);
  clone.append({fixture::request_of("another write")});
  const std::uint64_t number = timeline().tail.number + 1;
  std::string genuine;
  MemoryStorage delayed = interrupted(Call::Create, "/log/", [&] {
    write(kPackSegments);
    genuine = files_.at(segment_file(id_, number)).bytes;
    for (int pass = 0; pass < 2; ++pass) EXPECT_TRUE(pack(storage_, timeline(), 0, {.remove_before = WallTime::max()}));
  });
  EXPECT_EQ(error_code(Writer(delayed, clone, rng_, {.cluster = 1}).step()), Errc::AlreadyExists);
  ASSERT_NE(files_.at(segment_file(id_, number)).bytes, genuine);
  EXPECT_EQ(Reader(storage_).segment(id_, number).value().sha256, archive::sha256_of(genuine));
}

TEST_F(HistoryWriter, RetentionNeedsBothClocks) {
  ASSERT_TRUE(publish(storage_, upload_base(timeline().tail.number + 1)));
  const WallTime now = clock_.wall(), later = now + 10h;
  EXPECT_EQ(expire(storage_, id_, {now, later}).value(), 0U);
  EXPECT_EQ(expire(storage_, id_, {later, now}).value(), 0U);
  EXPECT_EQ(expire(storage_, id_, {later, later, 11h}).value(), 0U);
  EXPECT_EQ(expire(storage_, id_, {later, later}).value(), 1U);
}

TEST_F(HistoryWriter, RetentionKeepsTheSegmentsThatALaterBaseNames) {
  const std::uint64_t stale = timeline().tail.number + 1;
  write(3);
  const Base kept = upload_base(timeline().tail.number + 1), later = upload_base(stale);
  MemoryStorage publishing = interrupted(Call::Create, ".json", [&] {
    EXPECT_TRUE(publish(storage_, kept));
    expire_later();
  });
  EXPECT_TRUE(publish(publishing, later));
  EXPECT_EQ(read_timeline().bases, (std::vector{kept.name, later.name}));
  write(1);
  EXPECT_TRUE(Reader(storage_).resolve(read_timeline(), Point::at(log_.last())));
  EXPECT_EQ(error_code(publish(storage_, upload_base(stale))), Errc::Canceled);
}

TEST_F(HistoryWriter, ABaseThatExpiredBeforeItWasPublishedIsNotListed) {
  const Base late = upload_base(timeline().tail.number + 1), kept = upload_base(timeline().tail.number + 1);
  MemoryStorage publishing = interrupted(Call::Create, ".json", [&] {
    EXPECT_TRUE(publish(storage_, kept));
    expire_later();
  });
  EXPECT_TRUE(publish(publishing, late));
  EXPECT_EQ(read_timeline().bases, std::vector{kept.name});
  expire_later();
  EXPECT_FALSE(files_.contains(late.name.manifest_file()));
}

TEST_F(HistoryWriter, ADamagedLastSegmentEndsTheTimeline) {
  write(3);
  files_.at(segment_file(id_, timeline().tail.number)).bytes.pop_back();
  const Timeline damaged = read_timeline();
  Reader reader(storage_);
  EXPECT_EQ(damaged.tail.end.index.next(), log_.last());
  EXPECT_TRUE(reader.resolve(damaged, Point::at(damaged.tail.end.index)));
  EXPECT_EQ(error_code(reader.resolve(damaged, Point())), Errc::NotFound);
  EXPECT_EQ(error_code(reader.resolve(damaged, Point::at_time(log_.time_ms), log_.time_ms)), Errc::NotFound);
  EXPECT_NE(continued_by(log_), id_);
}

TEST_F(HistoryWriter, AChangeOfExtensionsEndsARange) {
  pb::Proposal change;
  change.set_extensions(5);
  const Index before = log_.last(), changed = log_.append({change});
  write(1);
  const Timeline read = read_timeline();
  EXPECT_EQ(ranges(read).back().to.index, before);
  for (const Point& point : {Point(), Point::at(changed), Point::at_time(log_.time_ms)})
    EXPECT_NE(archive::testing::error_text(Reader(storage_).resolve(read, point)).find("extensions changed"),
              std::string::npos);
}

TEST_F(HistoryWriter, OnlyASearchReportsItsSegments) {
  write(2);
  const Timeline read = read_timeline();
  Reader reader(storage_);
  std::string reported;
  reader.observe_searches([&](std::uint64_t done, std::uint64_t total) {
    reported += std::to_string(done) + "/" + std::to_string(total) + " ";
  });
  EXPECT_TRUE(Cursor(reader, read, 0).next());
  EXPECT_TRUE(reader.resolve(read, Point::at(log_.last())));
  EXPECT_EQ(reported, "0/3 1/3 2/3 ");
}

TEST_F(HistoryWriter, TheInventoryNamesMissingFiles) {
  write(kPackSegments + 20);
  const Base base = upload_base(timeline().tail.number + 1);
  ASSERT_TRUE(publish(storage_, base));
  for (int pass = 0; pass < 2; ++pass)
    ASSERT_TRUE(pack(storage_, timeline(), 0, {.remove_before = clock_.wall() + 1h}));
  ASSERT_FALSE(files_.contains(segment_file(id_, 50)));
  std::uint64_t bytes = 0;
  for (const auto& [name, file] : files_) bytes += file.bytes.size();
  const Timeline whole = read_timeline();
  EXPECT_EQ(inventory(storage_, whole).value().bytes, bytes);
  EXPECT_EQ(inventory(storage_, whole).value().missing, 0U);
  const std::vector<std::string> lost = {segment_file(id_, 105), base.name.image_file()};
  for (const std::string& name : lost) files_.erase(name);
  EXPECT_EQ(inventory(storage_, whole).value().first_missing, lost);
  files_.erase(pack_file(id_, 0));
  EXPECT_EQ(inventory(storage_, whole).value().missing, 2 + kPackSegments - whole.bases.front().segment);
  EXPECT_LT(inventory(storage_, whole).value().first_missing.size(), 10U);
}

TEST_F(HistoryWriter, AMissingFileEndsARangeAndMakesABaseDue) {
  write(2);
  const Mark before = timeline().tail.end;
  const std::string lost = segment_file(id_, timeline().tail.number + 1);
  write(3);
  files_.erase(lost);
  const auto inspected = [this](Scope scope) {
    Timeline read = read_timeline();
    read.damage = inventory(storage_, read, scope).value().damage;
    return read;
  };
  const Mark first = timeline().bases.front().mark;
  EXPECT_EQ(ranges(inspected(Scope::FromLastBase)), (std::vector<Range>{{first, before}}));
  EXPECT_EQ(base_due(inspected(Scope::FromLastBase), {}), lost + " is missing");

  const Base healing = upload_base(timeline().tail.number + 1);
  ASSERT_TRUE(publish(storage_, healing));
  write(1);
  EXPECT_TRUE(inspected(Scope::FromLastBase).damage.empty());
  EXPECT_EQ(ranges(inspected(Scope::All)),
            (std::vector<Range>{{first, before}, {healing.name.mark, timeline().tail.end}}));

  files_.erase(healing.name.image_file());
  EXPECT_EQ(ranges(inspected(Scope::All)), (std::vector<Range>{{first, before}}));
  EXPECT_EQ(base_due(inspected(Scope::All), {}), healing.name.image_file() + " is missing");
}

TEST_F(HistoryWriter, ArchivesToAStoreThatRemovesNothing) {
  MemoryStorage guarded(files_, clock_, [](Call call, const std::string& /*name*/) {
    return call == Call::Remove ? MemoryStorage::Fault{Errc::Unauthorized} : MemoryStorage::Fault();
  });
  write(kPackSegments);
  ASSERT_TRUE(publish(storage_, upload_base(timeline().tail.number + 1)));
  EXPECT_TRUE(Writer(guarded, log_, rng_, {.cluster = 1}).step());
  const WallTime later = clock_.wall() + 10h;
  for (int pass = 0; pass < 2; ++pass) EXPECT_TRUE(pack(guarded, read_timeline(), 0, {.remove_before = later}));
  EXPECT_EQ(error_code(expire(guarded, id_, {later, later})), kRemovalRefused);
}

TEST_F(HistoryWriter, RefusesAStoreThatOverwrites) {
  MemoryStorage overwriting(files_, clock_, [this](Call call, const std::string& name) {
    if (call == Call::Create) files_.erase(name);
    return MemoryStorage::Fault();
  });
  const std::size_t files = files_.size();
  log_.append({fixture::request_of("write")});
  EXPECT_EQ(error_code(Writer(overwriting, log_, rng_, {}).step()), Errc::Unsupported);
  EXPECT_EQ(files_.size(), files);
}

}  // namespace
}  // namespace rq::history
