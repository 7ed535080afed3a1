#include "archive/directory_index.h"

#include "archive/labels.h"
#include "base/go_text.h"
#include "base/json_reader.h"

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

void append_key(std::string& out, std::string_view key) {
  if (out.back() != '{') out += ',';
  append_json_string(out, key);
  out += ':';
}

void append_labels(std::string& out, const Metadata& labels) {
  for (const auto& [key, value] : labels) {
    append_key(out, key);
    append_json_string(out, value);
  }
}

void append_files(std::string& out, std::string_view key, const std::map<std::string, Metadata>& files) {
  append_key(out, key);
  out += '{';
  for (const auto& [name, labels] : files) {
    append_key(out, name);
    out += '{';
    append_labels(out, labels);
    out += '}';
  }
  out += '}';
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
  std::string text = "{";
  if (const auto newest = index.files.find(index.newest); newest != index.files.end()) {
    append_labels(text, newest->second);
    append_key(text, "timestamp");
    text += std::to_string(now_ms);
    append_labels(text, {{"name", dir + "/" + index.newest}});
  }
  append_files(text, "files", index.files);
  if (!index.pending.empty()) append_files(text, "pending", index.pending);
  return text + "}\n";
}

}  // namespace rq::archive
