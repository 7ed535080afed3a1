// Places in object stores: the C++ side of objects_abi.h.
#include <algorithm>
#include <optional>

#include "archive/objects_calls.h"
#include "archive/place.h"

namespace rq::archive {
namespace {

using objects::errc_of;
using objects::Giving;
using objects::pairs_of;
using objects::text_of;
using objects::view;

std::uint64_t ms_of(std::chrono::nanoseconds timeout) {
  return static_cast<std::uint64_t>(std::chrono::ceil<std::chrono::milliseconds>(timeout).count());
}

// How rqlite calls them ("x-amz-meta-x-rqlite-auto-backup-id"); Azure takes names of programming languages only.
std::string label_prefix(const std::string& type) {
  if (type == "azure") return "rqlite_auto_backup_";
  return type == "s3" ? "x-rqlite-auto-backup-" : "rqlite-auto-backup-";
}

Stored stored(const rq_object& object, const std::string& prefix) {
  Stored out{.name = std::string(view(object.name)), .bytes = object.size};
  if (object.modified_ms > 0) out.modified = WallTime(std::chrono::milliseconds(object.modified_ms));
  for (std::size_t i = 0; i < object.metadata_size; ++i) {
    const std::string_view key = view(object.metadata[i].key);
    if (key.starts_with(prefix)) out.metadata.emplace(key.substr(prefix.size()), view(object.metadata[i].value));
  }
  return out;
}

struct Taking {
  const std::string& prefix;
  const Place::Found& found;
  const Place::Sink& sink;
  std::optional<Error> failure = {};

  std::int32_t keep(const Result<>& result) {
    if (result) return 0;
    failure = result.error();
    return 1;
  }
  static std::int32_t object(void* context, const rq_object* object) {
    auto& self = *static_cast<Taking*>(context);
    return self.keep(self.found(stored(*object, self.prefix)));
  }
  static std::int32_t piece(void* context, rq_text piece) {
    auto& self = *static_cast<Taking*>(context);
    return self.keep(self.sink(view(piece)));
  }
};

class ObjectStore final : public Place {
 public:
  ObjectStore(rq_objects* objects, std::string prefix, std::string hint)
      : objects_(objects), prefix_(std::move(prefix)), hint_(std::move(hint)) {}
  ~ObjectStore() override { rq_objects_close(objects_); }

  Result<> put(const std::string& name, const Metadata& metadata, std::uint64_t bytes_max, backup::Source& source,
               const Check& before_commit) override {
    Giving giving{&source, before_commit};
    std::map<std::string, std::string> labels;
    for (const auto& [key, value] : metadata) labels.emplace(prefix_ + key, value);
    const std::vector<rq_pair> pairs = pairs_of(labels);
    return result(rq_objects_put(objects_, text_of(name), pairs.data(), pairs.size(), bytes_max, Giving::next,
                                 Giving::before_commit, &giving),
                  giving.failure);
  }
  Result<Stored> head(const std::string& name, std::chrono::nanoseconds timeout) override {
    Stored out;
    const Found found = [&out](const Stored& file) { return out = file, Result<>(); };
    Taking taking{prefix_, found, kNoSink};
    RQ_CHECK(result(rq_objects_get(objects_, text_of(name), ms_of(timeout), Taking::object, nullptr, &taking),
                    taking.failure));
    return out;
  }
  Result<> get(const std::string& name, std::chrono::nanoseconds timeout, const Found& found,
               const Sink& sink) override {
    Taking taking{prefix_, found, sink};
    return result(rq_objects_get(objects_, text_of(name), ms_of(timeout), Taking::object, Taking::piece, &taking),
                  taking.failure);
  }
  Result<std::vector<Stored>> list(const std::string& prefix, std::chrono::nanoseconds timeout) override {
    std::vector<Stored> out;
    const Found found = [&out](const Stored& file) { return out.push_back(file), Result<>(); };
    Taking taking{prefix_, found, kNoSink};
    RQ_CHECK(
        result(rq_objects_list(objects_, text_of(prefix), ms_of(timeout), Taking::object, &taking), taking.failure));
    return out;
  }
  Result<> copy(const std::string& from, const std::string& to, const Check& before_commit) override {
    Giving giving{nullptr, before_commit};
    return result(rq_objects_copy(objects_, text_of(from), text_of(to), Giving::before_commit, &giving),
                  giving.failure);
  }
  Result<> remove(const std::string& name) override {
    return result(rq_objects_delete(objects_, text_of(name)), std::nullopt);
  }
  void cancel() override { rq_objects_cancel(objects_); }

  Result<> result(std::int32_t code, const std::optional<Error>& of_callback) const {
    if (code == RQ_OBJECTS_OK) return {};
    if (of_callback) return fail(*of_callback);
    const bool of_store = code == RQ_OBJECTS_FAILED || code == RQ_OBJECTS_DENIED;
    return fail(errc_of(code), std::string(view(rq_objects_error(objects_))) + (of_store ? hint_ : ""));
  }

 private:
  static inline const Sink kNoSink;
  rq_objects* const objects_;
  const std::string prefix_;  // of metadata
  const std::string hint_;    // behind an error of the store
};

}  // namespace

Result<std::unique_ptr<Place>> open_object_store(const std::map<std::string, std::string>& options) {
  const auto option = [&options](const char* key) {
    const auto found = options.find(key);
    return found == options.end() ? std::string() : found->second;
  };
  const std::vector<rq_pair> pairs = pairs_of(options);
  rq_objects* objects = nullptr;
  const std::int32_t code = rq_objects_open(pairs.data(), pairs.size(), &objects);
  auto store = std::make_unique<ObjectStore>(objects, label_prefix(option("type")), objects::credentials_hint(options));
  RQ_CHECK(store->result(code, std::nullopt));
  return std::unique_ptr<Place>(std::move(store));
}

}  // namespace rq::archive
