#include "archive/object_storage.h"

#include <algorithm>
#include <utility>

#include "archive/objects_calls.h"
#include "archive/storage_errors.h"

namespace rq::archive {
namespace {

// The callbacks of a download or a listing.
struct Receiver {
  const Storage::Sink* sink = nullptr;
  std::vector<StoredFile> files;  // with the names that they have in the bucket
  std::optional<Error> failure;

  static std::int32_t object(void* context, const rq_object* object) {
    static_cast<Receiver*>(context)->files.push_back(
        {.name = std::string(objects::view(object->name)),
         .bytes = object->size,
         .modified = WallTime(std::chrono::milliseconds(object->modified_ms))});
    return 0;
  }
  static std::int32_t chunk(void* context, rq_text chunk) {
    auto& self = *static_cast<Receiver*>(context);
    if (self.sink == nullptr) return 1;
    const Result<> taken = (*self.sink)(objects::view(chunk));
    if (!taken) self.failure = taken.error();
    return taken ? 0 : 1;
  }
};

class ObjectStorage final : public Storage {
 public:
  ObjectStorage(Target target, std::chrono::milliseconds stall_timeout)
      : target_(std::move(target)), stall_timeout_(stall_timeout) {}

  Result<> open() {
    std::map<std::string, std::string> options = target_.options;
    options.emplace("stall_timeout_ms", std::to_string(stall_timeout_.count()));
    const std::vector<rq_pair> pairs = objects::pairs_of(options);
    rq_objects* handle = nullptr;
    const std::int32_t code = rq_objects_open(pairs.data(), pairs.size(), &handle);
    handle_.reset(handle);
    return outcome(code, "open", target_.name);
  }

  Result<> create(const std::string& name, std::string_view bytes) override {
    RQ_TRY(const std::string key, key_of(name));
    return outcome(rq_objects_create(handle_.get(), objects::text_of(key), objects::text_of(bytes)), "create", key);
  }

  Result<> upload(const std::string& name, std::uint64_t bytes_max, backup::Source& source) override {
    RQ_TRY(const std::string key, key_of(name));
    const Place::Check no_check = [] { return Result<>(); };
    objects::Giving giving{&source, no_check};
    const std::int32_t code = rq_objects_put(handle_.get(), objects::text_of(key), nullptr, 0, bytes_max,
                                             objects::Giving::next, objects::Giving::before_commit, &giving);
    if (giving.failure) return fail(*giving.failure);
    // What is missing is the bucket or the multipart upload.
    return outcome(code == RQ_OBJECTS_NOT_FOUND ? RQ_OBJECTS_FAILED : code, "upload", key);
  }

  Result<> read(const std::string& name, const Sink& sink) override {
    Receiver receiver{.sink = &sink};
    return download(name, receiver);
  }

  // Abandons a GET request after its headers: the response to HEAD does not tell a missing file from a missing bucket.
  Result<std::optional<StoredFile>> find(const std::string& name) override {
    Receiver receiver;
    const Result<> started = download(name, receiver);
    if (!receiver.files.empty()) {
      receiver.files.front().name = name;
      return std::optional(std::move(receiver.files.front()));
    }
    if (!started && started.error().code != Errc::NotFound) return fail(started.error());
    return std::optional<StoredFile>();
  }

  Result<std::vector<StoredFile>> list(const std::string& directory) override {
    RQ_TRY(const std::string key, key_of(directory));
    const std::string prefix = key + "/";
    Receiver receiver;
    RQ_CHECK(
        outcome(rq_objects_list(handle_.get(), objects::text_of(prefix), 0, Receiver::object, &receiver), "list", key));
    // Consoles and copy tools add an empty object that is named like the directory.
    std::erase_if(receiver.files, [&prefix](const StoredFile& file) {
      return !file.name.starts_with(prefix) || file.name[prefix.size()] == '.';
    });
    for (StoredFile& file : receiver.files) file.name.erase(0, target_.name.size() + 1);
    std::ranges::sort(receiver.files, {}, &StoredFile::name);
    return std::move(receiver.files);
  }

  Result<> remove(const std::string& name) override {
    RQ_TRY(const std::string key, key_of(name));
    return outcome(rq_objects_delete(handle_.get(), objects::text_of(key)), "remove", key);
  }

  void cancel() override { rq_objects_cancel(handle_.get()); }

 private:
  Result<std::string> key_of(const std::string& name) const {
    RQ_CHECK(check_storage_name(name));
    return target_.name + "/" + name;
  }

  Result<> download(const std::string& name, Receiver& receiver) {
    RQ_TRY(const std::string key, key_of(name));
    const std::int32_t code = rq_objects_get(handle_.get(), objects::text_of(key), 0, Receiver::object, Receiver::chunk,
                                             &receiver);
    if (receiver.failure) return fail(*receiver.failure);
    if (code == RQ_OBJECTS_NOT_FOUND) return fail(Errc::NotFound, target_.shown(key) + " does not exist");
    Result<> result = outcome(code, "read", key);
    if (code == RQ_OBJECTS_DENIED && target_.type == "s3" &&
        objects::view(rq_objects_error(handle_.get())).starts_with("AccessDenied"))
      result.error().detail += "; allow s3:GetObject, and s3:ListBucket, without which S3 also denies missing files";
    return result;
  }

  Result<> outcome(std::int32_t code, const char* action, const std::string& key) const {
    if (code == RQ_OBJECTS_OK) return {};
    std::string cause(objects::view(rq_objects_error(handle_.get())));
    if (code == RQ_OBJECTS_TIMEOUT) cause = stall_text(stall_timeout_);
    if (code == RQ_OBJECTS_UNSUPPORTED) cause = "the store does not support conditional writes (" + cause + ")";
    if (code == RQ_OBJECTS_FAILED || code == RQ_OBJECTS_DENIED) cause += objects::credentials_hint(target_.options);
    return fail(objects::errc_of(code), std::string("cannot ") + action + " " + target_.shown(key) + ": " + cause);
  }

  const Target target_;
  const std::chrono::milliseconds stall_timeout_;
  std::unique_ptr<rq_objects, void (*)(rq_objects*)> handle_{nullptr, rq_objects_close};
};

}  // namespace

Result<std::unique_ptr<Storage>> open_object_storage(const Target& target, std::chrono::milliseconds stall_timeout) {
  auto storage = std::make_unique<ObjectStorage>(target, stall_timeout);
  RQ_CHECK(storage->open());
  return std::unique_ptr<Storage>(std::move(storage));
}

}  // namespace rq::archive
