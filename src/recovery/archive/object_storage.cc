#include "archive/object_storage.h"

#include <span>
#include <utility>

#include "archive/objects_abi.h"
#include "archive/storage_errors.h"

namespace rq::archive {
namespace {

rq_text text_of(std::string_view text) { return {reinterpret_cast<const std::uint8_t*>(text.data()), text.size()}; }
std::string_view view(rq_text text) { return {reinterpret_cast<const char*>(text.data), text.size}; }

std::vector<rq_pair> pairs_of(const std::map<std::string, std::string>& map) {
  std::vector<rq_pair> out;
  out.reserve(map.size());
  for (const auto& [key, value] : map) out.push_back({text_of(key), text_of(value)});
  return out;
}

std::uint64_t ms_of(Storage::Timeout timeout) {
  return static_cast<std::uint64_t>(std::chrono::ceil<std::chrono::milliseconds>(timeout).count());
}

// As in rqlite ("x-amz-meta-x-rqlite-auto-backup-id"). Azure accepts only identifiers.
std::string metadata_prefix(const Target& target) {
  if (target.type == "azure") return "rqlite_auto_backup_";
  return target.type == "s3" ? "x-rqlite-auto-backup-" : "rqlite-auto-backup-";
}

std::string credentials_hint(const Target& target) {
  const auto key = target.options.find("access_key_id");
  if (target.type != "s3" || (key != target.options.end() && !key->second.empty())) return {};
  return " (access_key_id is empty, so credentials were looked up in the environment and the instance metadata)";
}

Errc errc_of(std::int32_t code) {
  switch (code) {
    case RQ_OBJECTS_NOT_FOUND:
      return Errc::NotFound;
    case RQ_OBJECTS_CANCELED:
      return Errc::Canceled;
    case RQ_OBJECTS_TIMEOUT:
      return Errc::Timeout;
    case RQ_OBJECTS_BAD_OPTIONS:
      return Errc::BadRequest;
    case RQ_OBJECTS_DENIED:
      return Errc::Unauthorized;
    case RQ_OBJECTS_EXISTS:
      return Errc::AlreadyExists;
    case RQ_OBJECTS_UNSUPPORTED:
      return Errc::Unsupported;
    default:
      return Errc::Io;
  }
}

// The context of the callbacks of one call.
struct Callbacks {
  std::function<Result<>(const rq_object&)> on_object = {};
  const Storage::Sink* sink = nullptr;
  backup::Source* source = nullptr;
  const Storage::Check* check = nullptr;
  Piece piece = {};                   // the last one of `source`, which the library borrows
  std::optional<Error> failure = {};  // why a callback has ended the call

  static std::int32_t object(void* context, const rq_object* object) {
    auto& self = *static_cast<Callbacks*>(context);
    return self.status(self.on_object(*object));
  }
  static std::int32_t chunk(void* context, rq_text chunk) {
    auto& self = *static_cast<Callbacks*>(context);
    return self.status((*self.sink)(view(chunk)));
  }
  static std::int32_t before_commit(void* context) {
    auto& self = *static_cast<Callbacks*>(context);
    return self.status((*self.check)());
  }
  // An empty chunk is the end.
  static std::int32_t next(void* context, rq_text* out) {
    auto& self = *static_cast<Callbacks*>(context);
    *out = {nullptr, 0};
    while (!self.piece.last && out->size == 0) {
      Result<Piece> piece = self.source->next();
      if (!piece) return self.status(fail(piece.error()));
      self.piece = *std::move(piece);
      *out = text_of(self.piece.bytes);
    }
    return 0;
  }
  std::int32_t status(const Result<>& result) {
    if (!result) failure = result.error();
    return result ? 0 : 1;
  }
};

class ObjectStorage final : public Storage {
 public:
  ObjectStorage(Target target, Content content, std::chrono::milliseconds stall_timeout)
      : target_(std::move(target)), content_(content), root_(content == Content::History ? target_.name + "/" : ""),
        metadata_prefix_(metadata_prefix(target_)), stall_timeout_(stall_timeout) {}

  Result<> open() {
    std::map<std::string, std::string> options = target_.options;
    if (stall_timeout_.count() != 0) options.emplace("stall_timeout_ms", std::to_string(stall_timeout_.count()));
    const std::vector<rq_pair> pairs = pairs_of(options);
    rq_objects* handle = nullptr;
    const std::int32_t code = rq_objects_open(pairs.data(), pairs.size(), &handle);
    handle_.reset(handle);
    return outcome(code, "open", target_.name);
  }

  Result<> create(const std::string& name, std::string_view bytes) override {
    RQ_TRY(const std::string key, key_of(name));
    return outcome(rq_objects_create(handle_.get(), text_of(key), text_of(bytes)), "create", key);
  }

  Result<> put(const std::string& name, const Metadata& metadata, std::uint64_t bytes_max, backup::Source& source,
               const Check& before_commit) override {
    RQ_TRY(const std::string key, key_of(name));
    Metadata prefixed;
    for (const auto& [label, value] : metadata) prefixed.emplace(metadata_prefix_ + label, value);
    const std::vector<rq_pair> pairs = pairs_of(prefixed);
    Callbacks callbacks{.source = &source, .check = &before_commit};
    const std::int32_t code = rq_objects_put(handle_.get(), text_of(key), pairs.data(), pairs.size(), bytes_max,
                                             Callbacks::next, Callbacks::before_commit, &callbacks);
    // What is missing is the bucket or the multipart upload.
    return outcome(code == RQ_OBJECTS_NOT_FOUND ? RQ_OBJECTS_FAILED : code, "upload", key, callbacks.failure);
  }

  Result<> copy(const std::string& from, const std::string& to, const Check& before_commit) override {
    RQ_TRY(const std::string from_key, key_of(from));
    RQ_TRY(const std::string to_key, key_of(to));
    Callbacks callbacks{.check = &before_commit};
    const std::int32_t code = rq_objects_copy(handle_.get(), text_of(from_key), text_of(to_key),
                                              Callbacks::before_commit, &callbacks);
    return outcome(code, "copy", from_key, callbacks.failure);
  }

  Result<> get(const std::string& name, Timeout timeout, const Found& found, const Sink& sink) override {
    return download(name, timeout, found, &sink);
  }

  Result<StoredFile> head(const std::string& name, Timeout timeout) override {
    StoredFile file;
    const Found keep = [&file](const StoredFile& found) { return file = found, Result<>(); };
    RQ_CHECK(download(name, timeout, keep, nullptr));
    return file;
  }

  Result<std::vector<StoredFile>> list_prefix(const std::string& prefix, Timeout timeout) override {
    RQ_CHECK(key_of(prefix + "any"));
    const std::string key = root_ + prefix;
    std::vector<StoredFile> files;
    Callbacks callbacks{
        .on_object = [&](const rq_object& found) { return files.push_back(stored(found)), Result<>(); }};
    const std::int32_t code = rq_objects_list(handle_.get(), text_of(key), ms_of(timeout), Callbacks::object,
                                              &callbacks);
    RQ_CHECK(outcome(code, "list", key));
    return files;
  }

  Result<> remove(const std::string& name) override {
    RQ_TRY(const std::string key, key_of(name));
    return outcome(rq_objects_delete(handle_.get(), text_of(key)), "remove", key);
  }

  void cancel() override { rq_objects_cancel(handle_.get()); }

 private:
  Result<std::string> key_of(const std::string& name) const {
    if (content_ == Content::History) RQ_CHECK(check_storage_name(name));
    return root_ + name;
  }

  StoredFile stored(const rq_object& object) const {
    StoredFile file{.name = std::string(view(object.name)).erase(0, root_.size()),
                    .bytes = object.size,
                    .modified = WallTime(std::chrono::milliseconds(object.modified_ms))};
    for (const rq_pair& pair : std::span(object.metadata, object.metadata_size))
      if (const std::string_view key = view(pair.key); key.starts_with(metadata_prefix_))
        file.metadata.emplace(key.substr(metadata_prefix_.size()), view(pair.value));
    return file;
  }

  // Without a sink the content is not requested.
  Result<> download(const std::string& name, Timeout timeout, const Found& found, const Sink* sink) {
    RQ_TRY(const std::string key, key_of(name));
    Callbacks callbacks{.on_object = [&](const rq_object& object) { return found(stored(object)); }, .sink = sink};
    const std::int32_t code = rq_objects_get(handle_.get(), text_of(key), ms_of(timeout), Callbacks::object,
                                             sink != nullptr ? Callbacks::chunk : nullptr, &callbacks);
    if (code == RQ_OBJECTS_NOT_FOUND) return fail(Errc::NotFound, target_.shown(key) + " does not exist");
    Result<> result = outcome(code, "read", key, callbacks.failure);
    if (code == RQ_OBJECTS_DENIED && content_ == Content::History && target_.type == "s3" &&
        last_error().starts_with("AccessDenied"))
      result.error().detail += "; allow s3:GetObject, and s3:ListBucket, without which S3 also denies missing files";
    return result;
  }

  std::string_view last_error() const { return view(rq_objects_error(handle_.get())); }

  Result<> outcome(std::int32_t code, const char* action, const std::string& key,
                   const std::optional<Error>& of_callback = std::nullopt) const {
    if (code == RQ_OBJECTS_OK) return {};
    if (of_callback) return fail(*of_callback);
    std::string cause(last_error());
    if (code == RQ_OBJECTS_TIMEOUT && stall_timeout_.count() != 0) cause = stall_text(stall_timeout_);
    if (code == RQ_OBJECTS_UNSUPPORTED) cause = "the store does not support conditional writes (" + cause + ")";
    if (code == RQ_OBJECTS_FAILED || code == RQ_OBJECTS_DENIED) cause += credentials_hint(target_);
    if (content_ == Content::Backups) return fail(errc_of(code), cause);  // their callers name the file as rqlite does
    return fail(errc_of(code), std::string("cannot ") + action + " " + target_.shown(key) + ": " + cause);
  }

  const Target target_;
  const Content content_;
  const std::string root_;  // empty, or ends with "/"
  const std::string metadata_prefix_;
  const std::chrono::milliseconds stall_timeout_;
  std::unique_ptr<rq_objects, void (*)(rq_objects*)> handle_{nullptr, rq_objects_close};
};

}  // namespace

Result<std::unique_ptr<Storage>> open_object_storage(const Target& target, Content content,
                                                     std::chrono::milliseconds stall_timeout) {
  auto storage = std::make_unique<ObjectStorage>(target, content, stall_timeout);
  RQ_CHECK(storage->open());
  return std::unique_ptr<Storage>(std::move(storage));
}

}  // namespace rq::archive
