#include "archive/encrypted_storage.h"

#include <utility>

namespace rq::archive {
namespace {

class AgeStream {
 public:
  AgeStream(rq_age_stream* stream, std::string name) : stream_(stream, rq_age_stream_free), name_(std::move(name)) {}

  // The result is valid until the next call.
  Result<std::string_view> update(std::string_view input, bool last) {
    const char* output = nullptr;
    std::size_t size = 0;
    switch (rq_age_update(stream_.get(), input.data(), input.size(), last, &output, &size)) {
      case RQ_AGE_OK:
        return std::string_view(output, size);
      case RQ_AGE_NO_KEY:
        return fail(Errc::Unauthorized,
                    name_ + " was encrypted with another key, or its header is corrupt; add that key to key_file");
      case RQ_AGE_CORRUPT:
        return fail(Errc::Corrupt, name_ + " cannot be decrypted: the file is truncated or corrupt");
      default:
        return fail(Errc::Internal, name_ + ": internal error in the encryption library");
    }
  }

 private:
  const std::unique_ptr<rq_age_stream, void (*)(rq_age_stream*)> stream_;
  const std::string name_;
};

class EncryptingSource final : public backup::Source {
 public:
  EncryptingSource(backup::Source& plain, const AgeKeys& keys, const std::string& name)
      : plain_(plain), stream_(rq_age_encrypt(keys.get()), name) {}

  Result<Piece> next() override {
    RQ_TRY(Piece piece, plain_.next());
    RQ_TRY(piece.bytes, stream_.update(piece.bytes, piece.last));
    return piece;
  }
  void cancel() override { plain_.cancel(); }

 private:
  backup::Source& plain_;
  AgeStream stream_;
};

// Holds back the first bytes of a file until they show whether it is encrypted.
class FileReader {
 public:
  FileReader(const AgeKeys& keys, const std::string& name, const Storage::Sink& sink) : name_(name), sink_(sink) {
    if (keys) stream_.emplace(rq_age_decrypt(keys.get()), name);
  }

  Result<> add(std::string_view chunk, bool last) {
    if (checked_) return deliver(chunk, last);
    head_ += chunk;
    if (head_.size() < kAgeSignature.size() && !last) return {};
    checked_ = true;
    const bool encrypted = head_.starts_with(kAgeSignature);
    if (encrypted && !stream_)
      return fail(Errc::Unauthorized, name_ + " is encrypted; set key_file in the history configuration");
    // What is only a part of the signature is reported as truncated.
    if (!encrypted && stream_ && !kAgeSignature.starts_with(head_))
      return fail(Errc::Unauthorized, name_ +
                                          " is not encrypted, but key_file is set; remove key_file to read this "
                                          "archive, or use a new location for an encrypted one");
    return deliver(std::exchange(head_, {}), last);
  }

 private:
  Result<> deliver(std::string_view chunk, bool last) {
    if (stream_) {
      RQ_TRY(chunk, stream_->update(chunk, last));
    }
    return chunk.empty() ? Result<>() : sink_(chunk);
  }

  const std::string& name_;
  const Storage::Sink& sink_;
  std::optional<AgeStream> stream_;
  std::string head_;
  bool checked_ = false;
};

class EncryptedStorage final : public Storage {
 public:
  EncryptedStorage(std::unique_ptr<Storage> inner, AgeKeys keys) : inner_(std::move(inner)), keys_(std::move(keys)) {}

  Result<> create(const std::string& name, std::string_view bytes) override {
    if (!keys_) return inner_->create(name, bytes);
    AgeStream stream(rq_age_encrypt(keys_.get()), name);
    RQ_TRY(const std::string_view encrypted, stream.update(bytes, true));
    return inner_->create(name, encrypted);
  }
  Result<> put(const std::string& name, const Metadata& metadata, std::uint64_t bytes_max, backup::Source& source,
               const Check& before_commit) override {
    if (!keys_) return inner_->put(name, metadata, bytes_max, source, before_commit);
    EncryptingSource encrypting(source, keys_, name);
    // A header, and a tag of 16 bytes for each 64 KiB.
    return inner_->put(name, metadata, bytes_max + 1024 + bytes_max / 4096, encrypting, before_commit);
  }
  Result<> copy(const std::string& from, const std::string& to, const Check& before_commit) override {
    return inner_->copy(from, to, before_commit);
  }
  Result<> get(const std::string& name, Timeout timeout, const Found& found, const Sink& sink) override {
    FileReader reader(keys_, name, sink);
    RQ_CHECK(inner_->get(name, timeout, found, [&reader](std::string_view chunk) { return reader.add(chunk, false); }));
    return reader.add({}, true);
  }
  Result<StoredFile> head(const std::string& name, Timeout timeout) override { return inner_->head(name, timeout); }
  Result<std::vector<StoredFile>> list_prefix(const std::string& prefix, Timeout timeout) override {
    return inner_->list_prefix(prefix, timeout);
  }
  Result<> remove(const std::string& name) override { return inner_->remove(name); }
  void cancel() override { inner_->cancel(); }

 private:
  const std::unique_ptr<Storage> inner_;
  const AgeKeys keys_;
};

}  // namespace

std::unique_ptr<Storage> with_encryption(std::unique_ptr<Storage> inner, AgeKeys keys) {
  return std::make_unique<EncryptedStorage>(std::move(inner), std::move(keys));
}

}  // namespace rq::archive
