// The contract of storage.h, for each kind of Storage with and without encryption.
//
// To test a real store, set RQ_TEST_HISTORY_CONFIG to the JSON of a configuration. Each test leaves some files there
// under a new prefix.
#include <gmock/gmock.h>

#include <barrier>
#include <set>
#include <thread>
#include <tuple>

#include "archive/encrypted_storage.h"
#include "archive/locations.h"
#include "archive/test_programs.h"
#include "archive/test_storage.h"
#include "base/go_text.h"

namespace rq::archive::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr const char* kRealStoreVariable = "RQ_TEST_HISTORY_CONFIG";

class StorageContract : public ::testing::TestWithParam<std::tuple<std::string, bool>> {
 protected:
  StorageContract() {
    if (kind_ == "real") {
      config_ = parse_history_config(std::getenv(kRealStoreVariable), std::getenv).value();
      config_.target.name += "/" + hex_text(SystemRng().next());
    } else if (kind_ != "memory" && kind_ != "directory") {
      config_ = server(kind_).config();
      config_.target.name += "/" + hex_text(SystemRng().next());
    }
    if (encrypted_) {
      scratch_.write("key", new_age_key());
      config_.key_file = scratch_ / "key";
    }
    storage_ = open();
  }

  static const FakeObjectStore& server(const std::string& type) {
    return servers.try_emplace(type, type).first->second;
  }
  static void TearDownTestSuite() { servers.clear(); }

  std::unique_ptr<Storage> open() {
    if (kind_ != "memory") return open_storage(config_, Use::Write).value();
    auto memory = std::make_unique<MemoryStorage>(files_, clock_);
    if (!encrypted_) return memory;
    return with_encryption(std::move(memory), read_age_keys(config_.key_file).value());
  }

  static inline std::map<std::string, FakeObjectStore> servers;
  const std::string kind_ = std::get<0>(GetParam());
  const bool encrypted_ = std::get<1>(GetParam());
  const ScratchDirectory scratch_;
  const SystemClock clock_;
  MemoryFiles files_;
  HistoryConfig config_ = directory_config(scratch_ / "root");
  std::unique_ptr<Storage> storage_;
};

TEST_P(StorageContract, CreatesAFileOnlyOnce) {
  for (const std::size_t size : {0U, 1U, 300'000U}) {
    const std::string name = "t/log/" + std::to_string(size);
    ASSERT_EQ(error_text(storage_->create(name, seeded_bytes(size))), "no error");
    EXPECT_EQ(error_code(storage_->create(name, std::string(size + 1, 'x'))), Errc::AlreadyExists);
    EXPECT_TRUE(read_all(*storage_, name) == seeded_bytes(size)) << size;
    EXPECT_TRUE(storage_->find(name).value());
  }
}

TEST_P(StorageContract, ARemovedFileIsMissingAndItsNameIsFree) {
  ASSERT_TRUE(storage_->create("d/a", "first"));
  for (int time = 0; time < 2; ++time) EXPECT_EQ(error_text(storage_->remove("d/a")), "no error");
  EXPECT_FALSE(storage_->find("d/a").value());
  EXPECT_EQ(error_code(read_all(*storage_, "d/a")), Errc::NotFound);
  EXPECT_THAT(error_text(read_all(*storage_, "d/a")), HasSubstr("d/a"));
  EXPECT_THAT(listed_names(*storage_, "d"), IsEmpty());
  ASSERT_TRUE(storage_->create("d/a", "second"));
  EXPECT_EQ(read_all(*storage_, "d/a"), "second");
}

TEST_P(StorageContract, ListsOneDirectoryInOrderWithSizesAndTimes) {
  for (const char* name : {"d/2", "d/1.pack", "d/10", "d/1", "d/3", "d/sub/4", "d2/5"})
    ASSERT_TRUE(storage_->create(name, name));
  EXPECT_THAT(listed_names(*storage_, "d"), ElementsAre("d/1", "d/1.pack", "d/10", "d/2", "d/3"));
  EXPECT_THAT(listed_names(*storage_, "none/at/all"), IsEmpty());
  const StoredFile listed = storage_->list("d/sub").value().at(0);
  const StoredFile found = storage_->find("d/sub/4").value().value_or(StoredFile());
  EXPECT_EQ(found.bytes, listed.bytes);
  for (const StoredFile& file : {listed, found}) {
    EXPECT_EQ(file.name, "d/sub/4");
    EXPECT_TRUE(encrypted_ ? file.bytes > 100 : file.bytes == 7) << file.bytes;
    EXPECT_LT(std::chrono::abs(clock_.wall() - file.modified), std::chrono::minutes(10));
  }
}

TEST_P(StorageContract, AnUploadAppearsCompleteOrNotAtAll) {
  for (const std::size_t size : {0U, 100'000U, 9U << 20}) {  // the last one takes two parts
    const std::string bytes = seeded_bytes(size);
    ChunkedSource failing(bytes, 50'000, Error{Errc::Corrupt, "of the source"});
    EXPECT_EQ(error_text(storage_->upload("base/a", size, failing)), "of the source");
    EXPECT_THAT(listed_names(*storage_, "base"), IsEmpty());
    ChunkedSource source(bytes);
    ASSERT_EQ(error_text(storage_->upload("base/a", size, source)), "no error");
    EXPECT_TRUE(read_all(*storage_, "base/a") == bytes) << size;
    ASSERT_TRUE(storage_->remove("base/a"));
  }
}

TEST_P(StorageContract, AnErrorOfTheSinkEndsARead) {
  ASSERT_TRUE(storage_->create("d/a", seeded_bytes(600'000)));
  int calls = 0;
  const Result<> read = storage_->read("d/a", [&calls](std::string_view) -> Result<> {
    ++calls;
    return fail(Errc::NoSpace, "of the sink");
  });
  ASSERT_FALSE(read);
  EXPECT_EQ(read.error(), (Error{Errc::NoSpace, "of the sink"}));
  EXPECT_EQ(calls, 1);
  EXPECT_TRUE(read_all(*storage_, "d/a"));
}

// MemoryStorage is for one thread, has no subdirectories and ignores cancel().
class SharedStorageContract : public StorageContract {};

TEST_P(SharedStorageContract, OnlyAListingByPrefixShowsSubdirectories) {
  for (const char* const name : {"d/ab", "d/ac/file", "d/b"}) ASSERT_TRUE(storage_->create(name, "x"));
  const std::vector<StoredFile> entries = storage_->list_prefix("d/a", {}).value();
  std::set<std::string> names;
  for (const StoredFile& entry : entries) names.insert(entry.name);
  EXPECT_EQ(names, (std::set<std::string>{"d/ab", "d/ac/"}));
  EXPECT_EQ(storage_->list("d").value().size(), 2U);
}

TEST_P(SharedStorageContract, ExactlyOneOfConcurrentCreatorsWins) {
  constexpr std::size_t kWriters = 4;
  constexpr std::size_t kRounds = 10;
  const auto name = [](std::size_t round) { return "t/" + std::to_string(round) + "/segment"; };
  const auto content = [](std::size_t writer) { return seeded_bytes(1000 + writer); };
  std::array<std::array<std::optional<Errc>, kWriters>, kRounds> outcomes{};
  std::barrier start(kWriters);
  {
    std::vector<std::jthread> writers;
    writers.reserve(kWriters);
    for (std::size_t writer = 0; writer < kWriters; ++writer) {
      writers.emplace_back([&, writer, storage = open()] {
        for (std::size_t round = 0; round < kRounds; ++round) {
          start.arrive_and_wait();
          outcomes[round][writer] = error_code(storage->create(name(round), content(writer)));
        }
      });
    }
  }
  for (std::size_t round = 0; round < kRounds; ++round) {
    const auto& codes = outcomes[round];
    ASSERT_EQ(std::ranges::count(codes, std::optional<Errc>()), 1);
    EXPECT_EQ(std::ranges::count(codes, std::optional(Errc::AlreadyExists)), kWriters - 1);
    const auto winner = static_cast<std::size_t>(std::ranges::find(codes, std::optional<Errc>()) - codes.begin());
    EXPECT_TRUE(read_all(*storage_, name(round)) == content(winner));
  }
}

TEST_P(SharedStorageContract, CancelEndsTheRunningCallAndAllLaterOnes) {
  ASSERT_TRUE(storage_->create("d/a", seeded_bytes(2'000'000)));
  const Result<> read = storage_->read("d/a", [this](std::string_view) {
    storage_->cancel();
    return Result<>();
  });
  EXPECT_EQ(error_code(read), Errc::Canceled);
  ChunkedSource source("b");
  EXPECT_EQ(error_code(storage_->create("d/b", "b")), Errc::Canceled);
  EXPECT_EQ(error_code(storage_->upload("d/b", 1, source)), Errc::Canceled);
  EXPECT_EQ(error_code(storage_->find("d/a")), Errc::Canceled);
  EXPECT_EQ(error_code(storage_->list("d")), Errc::Canceled);
  EXPECT_EQ(error_code(storage_->remove("d/a")), Errc::Canceled);
  EXPECT_THAT(listed_names(*open(), "d"), ElementsAre("d/a"));
}

auto storage_variants(std::vector<std::string> kinds) {
  kinds.insert(kinds.end(), {"directory", "s3", "gcs", "azure"});
  if (std::getenv(kRealStoreVariable) != nullptr) kinds.emplace_back("real");
  return ::testing::Combine(::testing::ValuesIn(kinds), ::testing::Bool());
}

std::string variant_name(const ::testing::TestParamInfo<StorageContract::ParamType>& variant) {
  return std::get<0>(variant.param) + (std::get<1>(variant.param) ? "_encrypted" : "");
}

INSTANTIATE_TEST_SUITE_P(All, StorageContract, storage_variants({"memory"}), variant_name);
INSTANTIATE_TEST_SUITE_P(All, SharedStorageContract, storage_variants({}), variant_name);

}  // namespace
}  // namespace rq::archive::testing
