// A Storage in an object store that misbehaves.
#include "archive/object_storage.h"

#include <gmock/gmock.h>

#include "archive/locations.h"
#include "archive/test_programs.h"

namespace rq::archive::testing {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

class ObjectStorageTest : public ::testing::TestWithParam<std::string> {
 protected:
  std::unique_ptr<Storage> open(std::chrono::milliseconds stall_timeout) const {
    return open_object_storage(store_.config().target, Content::History, stall_timeout).value();
  }

  const FakeObjectStore store_{GetParam()};
  const std::unique_ptr<Storage> storage_ = open(60s);
};

TEST_P(ObjectStorageTest, ALostResponseDoesNotOverwrite) {
  for (const std::size_t size : {10U, 100'000U}) {  // large requests use another HTTP client
    const std::string name = "d/" + std::to_string(size);
    store_.set(R"({"lose_responses":1})");
    EXPECT_EQ(error_code(storage_->create(name, seeded_bytes(size))), Errc::AlreadyExists);
    EXPECT_TRUE(read_all(*storage_, name) == seeded_bytes(size));
  }
}

TEST_P(ObjectStorageTest, AStoreWithoutConditionalWritesCanBeDetected) {
  store_.set(R"({"conditions":"ignore"})");
  EXPECT_TRUE(storage_->create("d/a", "1") && storage_->create("d/a", "2"));
  store_.set(R"({"conditions":"refuse"})");
  EXPECT_EQ(error_code(storage_->create("d/b", "1")), Errc::Unsupported);
}

TEST_P(ObjectStorageTest, AMissingBucketOrPermissionIsNotAMissingFile) {
  store_.set(R"({"may_list":false})");
  EXPECT_EQ(error_code(storage_->find("d/a")), Errc::Unauthorized);
  EXPECT_EQ(error_code(storage_->list("d")), Errc::Unauthorized);
  EXPECT_THAT(error_text(read_all(*storage_, "d/a")), HasSubstr(GetParam() == "s3" ? "s3:ListBucket" : "AccessDenied"));

  store_.set(R"({"buckets":[]})");
  ChunkedSource source("a");
  EXPECT_EQ(error_code(storage_->create("d/a", "a")), Errc::Io);
  EXPECT_EQ(error_code(storage_->upload("d/a", 1, source)), Errc::Io);
  EXPECT_EQ(error_code(read_all(*storage_, "d/a")), Errc::Io);
  EXPECT_EQ(error_code(storage_->find("d/a")), Errc::Io);
  EXPECT_EQ(error_code(storage_->list("d")), Errc::Io);
  EXPECT_EQ(error_code(storage_->remove("d/a")), Errc::Io);
}

// The second request, which tells a missing file from a missing bucket, would fail here.
TEST_P(ObjectStorageTest, AMissingFileTakesOneRequestOnceTheBucketIsKnown) {
  ASSERT_FALSE(storage_->find("d/a").value());
  store_.set(R"({"buckets":[]})");
  EXPECT_FALSE(storage_->find("d/a").value());
}

TEST_P(ObjectStorageTest, EveryCallGivesUpOnAStoreThatHangs) {
  const auto storage = open(50ms);
  store_.set(R"({"hang":true})");
  ChunkedSource source(std::string(9U << 20, 'x'));
  EXPECT_EQ(error_code(storage->create("d/a", "a")), Errc::Timeout);
  EXPECT_EQ(error_code(storage->create("d/a", std::string(8U << 20, 'x'))), Errc::Timeout);
  EXPECT_EQ(error_code(storage->upload("d/a", 9U << 20, source)), Errc::Timeout);
  EXPECT_EQ(error_code(storage->find("d/a")), Errc::Timeout);
  EXPECT_EQ(error_code(storage->list("d")), Errc::Timeout);
  EXPECT_EQ(error_code(storage->remove("d/a")), Errc::Timeout);
  EXPECT_THAT(error_text(read_all(*storage, "d/a")), HasSubstr("history/d/a: timeout: no progress"));
}

INSTANTIATE_TEST_SUITE_P(All, ObjectStorageTest, ::testing::Values("s3", "gcs", "azure"),
                         [](const auto& type) { return type.param; });

// Each transfer takes longer than the timeout. The socket buffers, which hide progress, hold a small part of it.
TEST(ObjectStorage, ASlowTransferIsNotAStall) {
  const FakeObjectStore store("azure");
  const auto storage = open_object_storage(store.config().target, Content::History, 2s).value();
  std::string bytes;
  bytes.resize(50'000'000, 'x');
  store.set(R"({"bytes_per_second":20000000})");
  ASSERT_EQ(error_text(storage->create("d/a", bytes)), "no error");
  EXPECT_TRUE(read_all(*storage, "d/a") == bytes);
}

TEST(ObjectStorage, ATruncatedDownloadIsAnError) {
  const FakeObjectStore store("s3");
  const auto storage = open_storage(store.config(), Use::Write).value();
  ASSERT_TRUE(storage->create("d/a", seeded_bytes(1000)));
  store.set(R"({"cut_downloads":true})");
  EXPECT_EQ(error_code(read_all(*storage, "d/a")), Errc::Io);
}

}  // namespace
}  // namespace rq::archive::testing
