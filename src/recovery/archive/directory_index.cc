#include "archive/directory_index.h"

#include "archive/labels.h"
#include "base/json_reader.h"
#include "base/json_writer.h"

namespace rq::archive {
namespace {

Metadata strings_of(const JsonValue& object) {
  Metadata labels;
  for (const auto& [name, value] : object.fields())
    if (value.is_string()) labels.emplace(name.data(), value.c_str());
  return labels;
}

void read_files(const JsonValue& files, std::map<std::string, Metadata>& out) {
  for (const auto& [name, labels] : files.fields())
    if (labels.is_object()) out[name.data()] = strings_of(labels);
}

JsonObject object_of(const Metadata& labels) {
  JsonObject out;
  for (const auto& [key, value] : labels) out.text(key, value);
  return out;
}

std::string files_json(const std::map<std::string, Metadata>& files) {
  JsonObject out;
  for (const auto& [name, labels] : files) out.raw(name, object_of(labels).json());
  return out.json();
}

}  // namespace

DirectoryIndex parse_index(std::string_view json) {
  DirectoryIndex index;
  const JsonDocument document(json);
  Metadata top = strings_of(document);
  // The directory may have been spelled differently, or mounted elsewhere.
  index.newest = top["name"].substr(top["name"].rfind('/') + 1);
  top.erase("name");
  if (!index.newest.empty()) index.files.emplace(index.newest, std::move(top));
  read_files(document["files"], index.files);
  read_files(document["pending"], index.pending);
  return index;
}

std::string index_text(const DirectoryIndex& index, const std::string& dir, std::int64_t now_ms) {
  JsonObject out;
  if (const auto newest = index.files.find(index.newest); newest != index.files.end())
    out = object_of(newest->second).number("timestamp", now_ms).text("name", dir + "/" + index.newest);
  out.raw("files", files_json(index.files));
  if (!index.pending.empty()) out.raw("pending", files_json(index.pending));
  return out.json() + "\n";
}

}  // namespace rq::archive
