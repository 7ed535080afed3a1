#include "cluster/founding_file.h"

#include <rapidjson/document.h>

#include <algorithm>
#include <charconv>

#include "base/assert.h"
#include "base/go_text.h"

namespace rq::cluster {
namespace {

constexpr int kFormat = 1;
constexpr std::size_t kFileBytesMax = 1024 * 1024;

std::string path_of(const std::string& data_dir) { return data_dir + "/founding.json"; }

const rapidjson::Value* find(const rapidjson::Value& object, const char* name) {
  const auto found = object.FindMember(name);
  return found == object.MemberEnd() ? nullptr : &found->value;
}

// "": there is no such text.
std::string text_of(const rapidjson::Value& object, const char* name) {
  const rapidjson::Value* value = find(object, name);
  return value && value->IsString() ? std::string(value->GetString(), value->GetStringLength()) : std::string();
}

// 0: there is no such number.
std::uint64_t hex_of(const rapidjson::Value& object, const char* name) {
  const std::string text = text_of(object, name);
  std::uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, 16);
  return error == std::errc() && end == text.data() + text.size() ? value : 0;
}

tl::unexpected<Error> damaged(const std::string& path, const std::string& why) {
  return fail(Errc::Corrupt, path + " is corrupt (" + why + "); start the other nodes, then delete this file");
}

}  // namespace

std::string fault_of(const Founding& founding) {
  if (founding.cluster_id == 0) return "it has no cluster ID";
  for (const Founding::Member& member : founding.members)
    if (member.raft_id.value == 0 || member.node_id.empty() || member.raft_addr.empty())
      return "a member lacks raft_id, node_id or raft_addr";
  const auto is_founder = [&](const Founding::Member& member) { return member.raft_id == founding.founder; };
  if (std::ranges::none_of(founding.members, is_founder)) return "the bootstrapping node is not a member";
  return {};
}

Result<std::optional<Founding>> read_founding(io::Disk& disk, const std::string& data_dir) {
  const std::string path = path_of(data_dir);
  RQ_TRY(const bool exists, disk.exists(path));
  if (!exists) return std::optional<Founding>();
  RQ_TRY(const std::string text, io::read_file(disk, path, kFileBytesMax));
  rapidjson::Document document;
  document.Parse(text.data(), text.size());
  if (document.HasParseError() || !document.IsObject()) return damaged(path, "it is not a JSON object");
  const rapidjson::Value* format = find(document, "format");
  if (!format || !format->IsInt()) return damaged(path, "it has no valid format field");
  if (format->GetInt() != kFormat)
    return fail(Errc::Unsupported,
                path + " was written by a newer version (format " + std::to_string(format->GetInt()) + ")");
  Founding founding{.cluster_id = hex_of(document, "cluster_id"), .founder = RaftId{hex_of(document, "founder")}};
  if (const rapidjson::Value* members = find(document, "members"); members && members->IsArray())
    for (const rapidjson::Value& member : members->GetArray()) {
      if (!member.IsObject()) return damaged(path, "a member is not an object");
      founding.members.push_back({.raft_id = RaftId{hex_of(member, "raft_id")},
                                  .node_id = text_of(member, "node_id"),
                                  .raft_addr = text_of(member, "raft_addr")});
    }
  if (const std::string fault = fault_of(founding); !fault.empty()) return damaged(path, fault);
  return std::optional(std::move(founding));
}

Result<> write_founding(io::Disk& disk, const std::string& data_dir, const Founding& founding) {
  RQ_ASSERT(fault_of(founding).empty());
  std::string text = "{\"format\":" + std::to_string(kFormat) + ",\"cluster_id\":\"" + hex_text(founding.cluster_id) +
                     "\",\"founder\":\"" + hex_text(founding.founder.value) + "\",\"members\":[";
  for (const Founding::Member& member : founding.members) {
    text += text.ends_with('[') ? "\n" : ",\n";
    text += "{\"raft_id\":\"" + hex_text(member.raft_id.value) + "\",\"node_id\":";
    append_json_string(text, member.node_id);
    text += ",\"raft_addr\":";
    append_json_string(text, member.raft_addr);
    text += "}";
  }
  text += "]}\n";
  return io::write_file_atomically(disk, path_of(data_dir), text);
}

Result<> remove_founding(io::Disk& disk, const std::string& data_dir) {
  if (const Result<> removed = disk.remove(path_of(data_dir)); !removed)
    return removed.error().code == Errc::NotFound ? Result<>() : removed;
  return disk.sync_dir(data_dir);
}

}  // namespace rq::cluster
