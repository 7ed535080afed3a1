// Encryption and key files. Debian's `age`, an independent implementation, judges the format.
#include "archive/encrypted_storage.h"

#include <gmock/gmock.h>

#include "archive/locations.h"
#include "archive/test_programs.h"
#include "archive/test_storage.h"

namespace rq::archive::testing {
namespace {

using ::testing::AnyOf;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr std::size_t kAgeChunk = 65536;
constexpr std::size_t kAgeTag = 16;

// Delivers the file `stored` in chunks of one size.
class ChunkedStorage final : public Storage {
 public:
  ChunkedStorage(std::string stored, std::size_t chunk) : stored_(std::move(stored)), chunk_(chunk) {}
  Result<> get(const std::string&, Timeout, const Found&, const Sink& sink) override {
    for (std::size_t at = 0; at < stored_.size(); at += chunk_) RQ_CHECK(sink(stored_.substr(at, chunk_)));
    return {};
  }
  Result<> create(const std::string&, std::string_view) override { return fail(Errc::Unsupported); }
  Result<> put(const std::string&, const Metadata&, std::uint64_t, backup::Source&, const Check&) override {
    return fail(Errc::Unsupported);
  }
  Result<> copy(const std::string&, const std::string&, const Check&) override { return fail(Errc::Unsupported); }
  Result<StoredFile> head(const std::string&, Timeout) override { return fail(Errc::Unsupported); }
  Result<std::vector<StoredFile>> list_prefix(const std::string&, Timeout) override { return fail(Errc::Unsupported); }
  Result<> remove(const std::string&) override { return fail(Errc::Unsupported); }
  void cancel() override {}

 private:
  const std::string stored_;
  const std::size_t chunk_;
};

class EncryptedStorageTest : public ::testing::Test {
 protected:
  Result<AgeKeys> load(const std::string& key_text) const {
    scratch_.write("other.key", key_text);
    return read_age_keys(scratch_ / "other.key");
  }
  static std::string encrypt(const AgeKeys& keys, const std::string& plain) {
    MemoryFiles files;
    const SystemClock clock;
    EXPECT_TRUE(with_encryption(std::make_unique<MemoryStorage>(files, clock), keys)->create("f", plain));
    return files["f"].bytes;
  }
  static Result<std::string> decrypt(const AgeKeys& keys, const std::string& stored, std::size_t chunk = 30'000) {
    return read_all(*with_encryption(std::make_unique<ChunkedStorage>(stored, chunk), keys), "d/f");
  }
  void expect_rejected(const std::string& damaged, std::size_t position) const {
    EXPECT_THAT(error_code(decrypt(keys_, damaged)), AnyOf(Errc::Corrupt, Errc::Unauthorized)) << position;
  }

  const ScratchDirectory scratch_;
  const std::string key_text_ = new_age_key();
  const std::string secret_ = key_text_.substr(key_text_.find("AGE-SECRET-KEY-1"), 74);
  const AgeKeys keys_ = load(key_text_).value();
};

TEST_F(EncryptedStorageTest, AgeReadsOurFilesAndWeReadItsFiles) {
  scratch_.write("key", key_text_);
  const auto storage = open_storage(directory_config(scratch_ / "", scratch_ / "key"), Use::Write).value();
  for (const std::size_t size : {std::size_t{0}, std::size_t{1}, kAgeChunk - 1, kAgeChunk, kAgeChunk + 1,
                                 2 * kAgeChunk - 1, 2 * kAgeChunk, 2 * kAgeChunk + 1, 9 * kAgeChunk + 5}) {
    SCOPED_TRACE(size);
    const std::string plain = seeded_bytes(size);
    ChunkedSource source(plain, kAgeChunk / 2);
    ASSERT_TRUE(storage->remove("created") && storage->create("created", plain));
    ASSERT_TRUE(storage->upload("uploaded", size, source));
    for (const char* name : {"created", "uploaded"}) {
      scratch_.write("out", "");  // age writes no file for empty content
      run_program({"age", "-d", "-i", scratch_ / "key", "-o", scratch_ / "out", scratch_ / name});
      EXPECT_TRUE(scratch_.read("out") == plain);
    }
    scratch_.write("plain", plain);
    run_program({"age", "-e", "-i", scratch_ / "key", "-o", scratch_ / "theirs", scratch_ / "plain"});
    EXPECT_TRUE(read_all(*storage, "theirs") == plain);
    for (const std::size_t chunk : {std::size_t{7}, kAgeChunk, kAgeChunk + kAgeTag, std::size_t{1} << 20})
      EXPECT_TRUE(decrypt(keys_, scratch_.read("theirs"), chunk) == plain) << chunk;
  }
}

TEST_F(EncryptedStorageTest, EveryTruncationAndBitFlipOfASmallFileIsAnError) {
  const std::string stored = encrypt(keys_, "a small segment");
  for (std::size_t at = 0; at < stored.size(); ++at) {
    EXPECT_EQ(error_code(decrypt(keys_, stored.substr(0, at))), Errc::Corrupt) << at;
    for (int bit = 0; bit < 8; ++bit) {
      std::string flipped = stored;
      flipped[at] = static_cast<char>(flipped[at] ^ (1 << bit));
      expect_rejected(flipped, at);
    }
  }
}

TEST_F(EncryptedStorageTest, DamageAtChunkBoundariesIsAnError) {
  constexpr std::size_t kSealed = kAgeChunk + kAgeTag;
  const std::string stored = encrypt(keys_, seeded_bytes(3 * kAgeChunk));
  const std::size_t payload = stored.size() - 3 * kSealed;
  for (std::size_t boundary = payload; boundary <= stored.size(); boundary += kSealed) {
    for (std::size_t at = boundary - 17; at <= boundary + 17 && at < stored.size(); ++at) {
      expect_rejected(stored.substr(0, at), at);
      std::string flipped = stored;
      flipped[at] ^= 1;
      expect_rejected(flipped, at);
    }
  }
  expect_rejected(stored + "x", stored.size());
  expect_rejected(stored + stored, stored.size());
  expect_rejected(stored.substr(0, payload) + stored.substr(payload + kSealed), payload);
}

TEST_F(EncryptedStorageTest, TheFirstKeyEncryptsAndAllDecrypt) {
  const std::string newer_text = new_age_key();
  const AgeKeys newer = load(newer_text).value();
  const AgeKeys both = load(newer_text + key_text_).value();
  EXPECT_EQ(decrypt(both, encrypt(keys_, "old")), "old");
  EXPECT_EQ(decrypt(newer, encrypt(both, "new")), "new");
  const Result<std::string> wrong = decrypt(keys_, encrypt(both, "new"));
  EXPECT_EQ(error_code(wrong), Errc::Unauthorized);
  EXPECT_THAT(error_text(wrong), HasSubstr("d/f was encrypted with another key"));
}

TEST_F(EncryptedStorageTest, EncryptedAndPlainFilesDoNotMix) {
  for (const std::size_t chunk : {1U, 1000U}) {
    EXPECT_THAT(error_text(decrypt(nullptr, encrypt(keys_, "x"), chunk)), HasSubstr("d/f is encrypted; set key_file"));
    for (const std::string& plain : {std::string("{}"), seeded_bytes(100)}) {
      EXPECT_THAT(error_text(decrypt(keys_, plain, chunk)), HasSubstr("d/f is not encrypted"));
      EXPECT_EQ(decrypt(nullptr, plain, chunk), plain);
    }
  }
}

TEST_F(EncryptedStorageTest, AcceptsKeyFilesAsEditorsSaveThem) {
  std::string utf16 = "\xFF\xFE";
  for (const char c : key_text_) (utf16 += c) += '\0';
  const std::string stored = encrypt(keys_, "x");
  for (const std::string& text : {secret_, "\xEF\xBB\xBF" + secret_ + "\r\n", "# a\r\n\r\n  " + secret_ + "\t\r\n",
                                  "# Schl\xFCssel\n" + secret_, "# a\r" + secret_, utf16})
    EXPECT_EQ(decrypt(load(text).value(), stored), "x");
}

TEST_F(EncryptedStorageTest, SaysWhatIsWrongWithAKeyFileWithoutQuotingIt) {
  const std::string public_key = key_text_.substr(key_text_.find("age1"), 62);
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"", "contains no secret key"},
      {"# only a comment\n", "contains no secret key"},
      {public_key, "line 1: this is a public key"},
      {encrypt(keys_, key_text_), "passphrase"},
      {"-----BEGIN AGE ENCRYPTED FILE-----\n", "passphrase"},
      {"-----BEGIN OPENSSH PRIVATE KEY-----\n", "not supported"},
      {"AGE-SECRET-KEY-PQ-1QQQ\n", "not supported"},
      {secret_ + "\r\n" + secret_.substr(0, 73), "line 2: the key is incomplete"},
      {"KEY=" + secret_, "expected a key"}};
  for (const auto& [text, expected] : cases) {
    const std::string error = error_text(load(text));
    EXPECT_THAT(error, HasSubstr(expected));
    EXPECT_THAT(error, Not(HasSubstr(secret_.substr(16, 8))));
  }
  const auto missing = open_storage(directory_config(scratch_ / "root", scratch_ / "none"), Use::Write);
  EXPECT_THAT(error_text(missing), HasSubstr("none cannot be read: No such file"));
  EXPECT_THAT(error_text(read_age_keys(scratch_ / "")), HasSubstr("Is a directory"));
}

}  // namespace
}  // namespace rq::archive::testing
