#include "archive/directory_index.h"

#include <rapidjson/document.h>

#include "archive/labels.h"
#include "base/go_text.h"

namespace rq::archive {
namespace {

Metadata strings_of(const rapidjson::Value& object) {
  Metadata labels;
  for (const auto& member : object.GetObject())
    if (member.value.IsString()) labels.emplace(member.name.GetString(), member.value.GetString());
  return labels;
}

void read_files(const rapidjson::Value& document, const char* key, std::map<std::string, Metadata>& out) {
  const auto files = document.FindMember(key);
  if (files == document.MemberEnd() || !files->value.IsObject()) return;
  for (const auto& file : files->value.GetObject())
    if (file.value.IsObject()) out[file.name.GetString()] = strings_of(file.value);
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
  rapidjson::Document document;
  if (document.Parse<rapidjson::kParseIterativeFlag>(json.data(), json.size()).HasParseError()) return index;
  if (!document.IsObject()) return index;
  Metadata top = strings_of(document);
  // The directory may have been spelled differently, or mounted elsewhere.
  index.newest = top["name"].substr(top["name"].rfind('/') + 1);
  top.erase("name");
  if (!index.newest.empty()) index.files.emplace(index.newest, std::move(top));
  read_files(document, "files", index.files);
  read_files(document, "pending", index.pending);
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
