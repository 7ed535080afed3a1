#include "cluster/founding_file.h"

#include <algorithm>

#include "base/assert.h"
#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/json_writer.h"
#include "base/strings.h"

namespace rq::cluster {
namespace {

constexpr int kFormat = 1;
constexpr std::size_t kFileBytesMax = 1024 * 1024;

std::string path_of(const std::string& data_dir) { return data_dir + "/founding.json"; }

// 0: there is no such number.
std::uint64_t hex_of(const JsonValue& value) { return to_number<std::uint64_t>(value.text(), 16).value_or(0); }

std::unexpected<Error> damaged(const std::string& path, const std::string& why) {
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
  const JsonDocument document(text);
  if (!document.is_object()) return damaged(path, "it is not a JSON object");
  const auto format = document["format"].as<std::int32_t>();
  if (!format) return damaged(path, "it has no valid format field");
  if (*format != kFormat)
    return fail(Errc::Unsupported, path + " was written by a newer version (format " + std::to_string(*format) + ")");
  Founding founding{.cluster_id = hex_of(document["cluster_id"]), .founder = RaftId{hex_of(document["founder"])}};
  for (const JsonValue& member : document["members"].elements()) {
    if (!member.is_object()) return damaged(path, "a member is not an object");
    founding.members.push_back({.raft_id = RaftId{hex_of(member["raft_id"])},
                                .node_id = member["node_id"].text(),
                                .raft_addr = member["raft_addr"].text()});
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
    JsonObject line;
    line.text("raft_id", hex_text(member.raft_id.value)).text("node_id", member.node_id);
    text += line.text("raft_addr", member.raft_addr).json();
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
