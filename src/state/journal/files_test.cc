#include "journal/files.h"

#include <gtest/gtest.h>

#include <limits>
#include <thread>

#include "journal/test_rows.h"

namespace rq::journal {
namespace {

using rq::test::MemoryDisk;
using rq::test::SeededRng;
using std::chrono::milliseconds;
using test::Scribe;

constexpr milliseconds kNow{0}, kLong{20'000};

// What a reader gets of a piece, as text.
std::string text(const Value& value) {
  if (std::holds_alternative<std::monostate>(value)) return "null";
  if (const auto* number = std::get_if<std::int64_t>(&value)) return std::to_string(*number);
  if (const auto* real = std::get_if<double>(&value)) return std::to_string(*real);
  if (const auto* string = std::get_if<std::string_view>(&value)) return "'" + std::string(*string) + "'";
  return "x'" + std::string(std::get<Blob>(value).bytes) + "'";
}
std::string text(const Piece& piece) {
  std::string out = std::to_string(piece.index.value) + "." + std::to_string(piece.number) + (piece.last ? "" : "+");
  if (piece.schema_changed) out += " schema";
  if (!piece.reset.empty()) out += " reset " + piece.reset;
  for (const Row& row : piece.rows) {
    const Table& table = piece.tables[row.table];
    out += " " + std::string(1, " IUD"[static_cast<int>(row.op)]) + std::string(table.name);
    if (row.old_row_id) out += "-" + std::to_string(*row.old_row_id);
    if (row.new_row_id) out += "+" + std::to_string(*row.new_row_id);
    for (std::size_t i = 0; i < row.before.size(); ++i)
      out += " " + std::string(table.columns[i]) + ":" + text(row.before[i]);
    out += ">";
    for (std::size_t i = 0; i < row.after.size(); ++i)
      out += " " + std::string(table.columns[i]) + ":" + text(row.after[i]);
  }
  return out;
}
std::string next(Reader& reader) {
  auto piece = reader.next(kNow);
  return piece ? text(*piece) : "(" + std::to_string(static_cast<int>(piece.error().code)) + ")";
}
std::string failure(Errc code) { return "(" + std::to_string(static_cast<int>(code)) + ")"; }
std::vector<std::string> rest(Reader& reader) {
  std::vector<std::string> out;
  for (auto piece = reader.next(kNow); piece; piece = reader.next(kNow)) out.push_back(text(*piece));
  return out;
}

TEST(JournalTest, GivesBackWhatWasWritten) {
  Scribe scribe;
  scribe.entry(Index{2}, [&] {
    scribe.insert("t", 7, {{"a", std::int64_t{-5}}, {"b", "x\n"}});
    scribe.update("t", 7, {{"a", std::int64_t{-5}}, {"b", "x"}}, {{"a", Value{}}, {"b", Blob{"yz"}}});
    scribe.insert("u", INT64_MIN, {{"r", std::numeric_limits<double>::infinity()}});
    scribe.remove("t", 7, {{"a", INT64_MAX}, {"b", 0.5}});
  });
  scribe.entry(Index{3});
  const auto reader = scribe.journal().read(Index{});
  EXPECT_EQ(next(*reader),
            "2.0 It+7> a:-5 b:'x\n' Ut-7+7 a:-5 b:'x'> a:null b:x'yz' Iu+-9223372036854775808> r:inf Dt-7 "
            "a:9223372036854775807 b:0.500000>");
  EXPECT_EQ(next(*reader), "3.0");
  EXPECT_EQ(next(*reader), failure(Errc::DeadlineExceeded));
  scribe.entry(Index{5});
  EXPECT_EQ(next(*reader), "5.0");
  EXPECT_EQ(next(*scribe.journal().read(Index{2})), "3.0");
  EXPECT_EQ(scribe.journal().held().after, Index{});
  EXPECT_EQ(scribe.journal().held().newest, Index{5});
}

TEST(JournalTest, ShowsARecordOnlyOnceItsEntryIsCommitted) {
  Scribe scribe;
  const auto reader = scribe.journal().read(Index{1});
  scribe.files().open_record(Index{2}, 0);
  scribe.insert("t", 1, {{"a", "given up"}});
  ASSERT_TRUE(scribe.files().write());
  EXPECT_EQ(next(*reader), failure(Errc::DeadlineExceeded));
  scribe.entry(Index{2}, [&] { scribe.insert("t", 1, {{"a", "kept"}}); });
  EXPECT_EQ(next(*reader), "2.0 It+1> a:'kept'");
}

// Where a large record is cut into pieces depends on the rows that are left alone.
TEST(JournalTest, ForgetsUndoneRowsWithoutATrace) {
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    SeededRng rng(seed);
    Scribe tried({.piece_weight = 600}), clean({.piece_weight = 600});
    std::vector<std::int64_t> kept;
    const auto add = [](Scribe& scribe, std::int64_t id) {
      const std::string pad(static_cast<std::size_t>(id % 150), 'x');
      scribe.insert(id % 3 == 0 ? "t" : "other", id, {{"id", id}, {"pad", pad}});
    };
    tried.entry(Index{2}, [&] {
      std::vector<std::pair<Files::Mark, std::size_t>> marks;
      for (std::int64_t id = 1; id < 60; ++id) {
        if (rng.below(4) == 0) marks.emplace_back(tried.files().mark(), kept.size());
        add(tried, id);
        kept.push_back(id);
        if (rng.below(6) != 0 || marks.empty()) continue;
        marks.resize(1 + rng.below(marks.size()));
        tried.files().cut_back(marks.back().first);
        kept.resize(marks.back().second);
      }
    });
    clean.entry(Index{2}, [&] {
      for (const std::int64_t id : kept) add(clean, id);
    });
    const auto pieces = rest(*tried.journal().read(Index{}));
    ASSERT_EQ(pieces, rest(*clean.journal().read(Index{})));
    const auto bytes = [](Scribe& scribe) {  // behind them may lie what was undone
      return scribe.disk().contents("/data/journal/00000000000000000001").substr(0, scribe.journal().held().bytes);
    };
    ASSERT_EQ(bytes(tried), bytes(clean));
  }
}

// However a file ends, and whatever byte is damaged: the records before it are there, those behind it aren't.
TEST(JournalTest, EndsWhereTheFirstDamageIs) {
  const std::string path = "/data/journal/00000000000000000001";
  Scribe scribe({.piece_weight = 300});
  std::vector<std::size_t> ends{scribe.disk().contents(path).size()};
  for (std::uint64_t index = 2; index < 7; ++index) {
    scribe.entry(Index{index}, [&] {
      for (std::uint64_t i = 0; i < index % 4 * 3; ++i) scribe.insert("t", 1, {{"a", "some text"}});
    });
    ends.push_back(scribe.disk().contents(path).size());
  }
  const std::string whole = scribe.disk().contents(path);
  const auto newest = [&](const std::string& bytes) {
    scribe.disk().overwrite(path, bytes);
    Files files({.disk = &scribe.disk(), .dir = "/data/journal"});
    EXPECT_TRUE(files.look(Index{1}, Index{1}));
    std::uint64_t reached = 0;
    for (std::uint64_t index = 1; index < 9; ++index)
      if (files.reaches(Index{index})) reached = index;
    return reached;
  };
  const auto whole_until = [&](std::size_t size) {
    std::uint64_t index = 0;
    for (const std::size_t end : ends) index += end <= size ? 1 : 0;
    return index;
  };
  for (std::size_t size = 0; size <= whole.size(); ++size) {
    ASSERT_EQ(newest(whole.substr(0, size)), whole_until(size)) << "cut at " << size;
    if (size == whole.size()) break;
    std::string damaged = whole;
    damaged[size] = static_cast<char>(damaged[size] ^ 0x20);
    ASSERT_EQ(newest(damaged), whole_until(size)) << "byte " << size;
  }
}

TEST(JournalTest, GoesOnBehindTheStateThatWasChosen) {
  Scribe scribe({.segment_bytes = 64u << 10});
  const std::string pad(10'000, 'p');
  for (std::uint64_t index = 2; index <= 40; ++index)
    scribe.entry(Index{index}, [&] { scribe.insert("t", 1, {{"a", pad}}); });
  ASSERT_GT(scribe.disk().list("/data/journal")->size(), 3u);
  Files files({.disk = &scribe.disk(), .dir = "/data/journal"});
  ASSERT_TRUE(files.look(Index{20}, Index{20}));
  EXPECT_FALSE(files.reaches(Index{19}));
  EXPECT_TRUE(files.reaches(Index{40}));
  ASSERT_TRUE(files.stand_at(Index{23}));
  EXPECT_EQ(files.held().newest, Index{23});
  EXPECT_EQ(files.held().after, Index{});
  files.open_record(Index{24}, 0);
  files.note_reset("another database");
  ASSERT_TRUE(files.write());
  files.publish();
  const auto reader = files.read(Index{});
  EXPECT_EQ(rest(*reader).size(), 23u);
  EXPECT_EQ(next(*files.read(Index{23})), "24.0 reset another database");
  // A state that the files don't reach: they begin anew.
  ASSERT_TRUE(files.look(Index{30}, Index{30}));
  ASSERT_TRUE(files.stand_at(Index{30}));
  EXPECT_EQ(files.held().after, Index{30});
  EXPECT_EQ(scribe.disk().list("/data/journal")->size(), 1u);
  EXPECT_EQ(next(*reader), failure(Errc::NotFound));
  EXPECT_EQ(next(*files.read(Index{30})), failure(Errc::DeadlineExceeded));
}

TEST(JournalTest, LetsTheOldestGo) {
  Scribe scribe({.bytes_max = 1u << 20, .segment_bytes = 64u << 10});
  const std::string pad(10'000, 'p');
  const auto early = scribe.journal().read(Index{});
  EXPECT_EQ(next(*early), failure(Errc::DeadlineExceeded));
  std::uint64_t index = 2;
  for (; index <= 300; ++index) scribe.entry(Index{index}, [&] { scribe.insert("t", 1, {{"a", pad}}); });
  const Held held = scribe.journal().held();
  EXPECT_LE(held.bytes, 1u << 20);
  EXPECT_GT(held.bytes, 700u << 10);
  EXPECT_EQ(held.dropped, held.after.value - 1);
  EXPECT_EQ(next(*scribe.journal().read(Index{held.after.value - 1})), failure(Errc::NotFound));
  EXPECT_EQ(rest(*scribe.journal().read(held.after)).size(), 300 - held.after.value);
  // A file that is being read stays until it is done.
  EXPECT_TRUE(next(*early).starts_with("2.0 It"));
  EXPECT_GT(rest(*early).size(), 1u);
  EXPECT_EQ(next(*early), failure(Errc::NotFound));
  // States that a power loss may go back to stay.
  for (int i = 0; i < 300; ++i) {
    scribe.files().open_record(Index{index++}, 0);
    scribe.insert("t", 1, {{"a", pad}});
    ASSERT_TRUE(scribe.files().write());
    scribe.files().publish();
  }
  EXPECT_LE(scribe.journal().held().after, Index{300});
}

TEST(JournalTest, DoesNotKeepWhatIsMuchTooLarge) {
  Scribe scribe({.bytes_max = 1u << 20, .piece_weight = 64u << 10});
  const std::string pad(10'000, 'p');
  scribe.entry(Index{2});
  scribe.entry(Index{3}, [&] {
    for (int i = 0; i < 100; ++i) scribe.insert("t", 1, {{"a", pad}});
  });
  scribe.entry(Index{4});
  EXPECT_EQ(scribe.journal().held().after, Index{3});
  EXPECT_EQ(next(*scribe.journal().read(Index{2})), failure(Errc::NotFound));
  EXPECT_EQ(next(*scribe.journal().read(Index{3})), "4.0");
  Files files({.disk = &scribe.disk(), .dir = "/data/journal"});
  ASSERT_TRUE(files.look(Index{2}, Index{2}));
  ASSERT_TRUE(files.stand_at(Index{4}));
  EXPECT_EQ(files.held().after, Index{3});
}

TEST(JournalTest, RemembersWhatWasDelivered) {
  Scribe scribe;
  scribe.entry(Index{2});
  scribe.entry(Index{3}, [&] { scribe.files().note_delivered({Index{2}, 77}); });
  scribe.entry(Index{4});
  EXPECT_EQ(scribe.journal().held().delivered, Index{2});
  Files files({.disk = &scribe.disk(), .dir = "/data/journal"});
  ASSERT_TRUE(files.look(Index{1}, Index{1}));
  ASSERT_TRUE(files.stand_at(Index{4}));
  EXPECT_EQ(files.held().delivered, Index{2});
  EXPECT_EQ(files.held().delivered_history, 77u);
}

// Starts a new file, fails to sync it, and returns the durable index.
Index leave_header_in_page_cache(Scribe& scribe, bool is_first_file) {
  scribe.entry(Index{2}, [&] { scribe.insert("t", 1, {{"a", std::string(70'000, 'x')}}); });
  EXPECT_TRUE(scribe.files().sync());
  if (is_first_file) {
    EXPECT_TRUE(scribe.files().end());
  } else {
    scribe.entry(Index{3});
  }
  scribe.disk().fail_syncs(Errc::Io);
  EXPECT_FALSE(is_first_file ? scribe.files().begin(Index{2}, false) : scribe.files().sync());
  scribe.disk().heal();
  EXPECT_FALSE(scribe.disk().contents("/data/journal/00000000000000000002").empty());
  return Index{2};
}

TEST(JournalTest, KeepsLaterRecordsIfAnUnsyncedHeaderIsEvictedDuringRecovery) {
  for (const auto& [is_first_file, from] : {std::pair(true, Index{2}), {false, Index{1}}, {false, Index{2}}}) {
    for (std::uint64_t call = 1; call <= 40; ++call) {
      SCOPED_TRACE(::testing::Message() << "first " << is_first_file << ", from " << from.value << ", call " << call);
      Scribe scribe({.segment_bytes = 64u << 10});
      const Index durable = leave_header_in_page_cache(scribe, is_first_file);
      scribe.disk().drop_lost_pages_at(call);
      Files files({.disk = &scribe.disk(), .dir = "/data/journal"});
      ASSERT_TRUE(files.look(from, durable));
      ASSERT_TRUE(files.stand_at(files.reaches(Index{3}) ? Index{3} : durable));
      files.open_record(Index{4}, 0);
      ASSERT_TRUE(files.write());
      files.publish();
      ASSERT_TRUE(files.sync());

      SeededRng rng(call);
      scribe.disk().lose_power(rng, MemoryDisk::Loss::All);
      Files restarted({.disk = &scribe.disk(), .dir = "/data/journal"});
      ASSERT_TRUE(restarted.look(Index{4}, Index{4}));
      EXPECT_TRUE(restarted.reaches(Index{4}));
    }
  }
}

TEST(JournalTest, ServesReadersWhileItIsWritten) {
  Scribe scribe({.segment_bytes = 64u << 10, .piece_weight = 2000});
  constexpr std::uint64_t kLast = 3000;
  std::vector<std::thread> threads;
  for (int i = 0; i < 3; ++i) {
    threads.emplace_back([&scribe] {
      const auto reader = scribe.journal().read(Index{});
      for (std::uint64_t index = 2; index <= kLast; ++index) {
        std::size_t rows = 0;
        for (bool last = false; !last;) {
          auto piece = reader->next(kLong);
          ASSERT_TRUE(piece) << piece.error().text();
          ASSERT_EQ(piece->index, Index{index});
          rows += piece->rows.size();
          last = piece->last;
        }
        ASSERT_EQ(rows, index % 50);
      }
    });
  }
  std::thread canceled([&scribe] {
    const auto reader = scribe.journal().read(Index{kLast});
    std::thread other([&reader] { reader->cancel(); });
    EXPECT_EQ(reader->next(kLong).error().code, Errc::Canceled);
    other.join();
  });
  for (std::uint64_t index = 2; index <= kLast; ++index) {
    scribe.entry(Index{index}, [&] {
      for (std::uint64_t i = 0; i < index % 50; ++i) scribe.insert("t", 1, {{"a", "text"}});
    });
    if (index % 100 == 0) {
      ASSERT_TRUE(scribe.files().sync());
    }
  }
  for (std::thread& thread : threads) thread.join();
  canceled.join();
}

}  // namespace
}  // namespace rq::journal
