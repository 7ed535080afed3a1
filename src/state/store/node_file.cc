#include "store/node_file.h"

#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/json_writer.h"
#include "base/strings.h"

namespace rq::store {
namespace {

constexpr int kFormat = 1;
constexpr std::size_t kFileBytesMax = 64 * 1024;

std::string path_of(const std::string& data_dir) { return data_dir + "/node.json"; }

}  // namespace

Result<std::optional<NodeFile>> read_node_file(io::Disk& disk, const std::string& data_dir) {
  const std::string path = path_of(data_dir);
  RQ_TRY(const bool exists, disk.exists(path));
  if (!exists) return std::optional<NodeFile>();
  RQ_TRY(const std::string text, io::read_file(disk, path, kFileBytesMax));
  const JsonDocument document(text);
  if (!document.is_object()) return fail(Errc::Corrupt, path + " is not a JSON object");
  const auto format = document["format"].as<std::int32_t>();
  if (!format) return fail(Errc::Corrupt, path + " has no valid format field");
  if (*format > kFormat)
    return fail(Errc::Unsupported, path + " was written by a newer version (format " + std::to_string(*format) + ")");
  const auto cluster_id = to_number<std::uint64_t>(document["cluster_id"].text(), 16);
  const auto raft_id = to_number<std::uint64_t>(document["raft_id"].text(), 16);
  if (!cluster_id || !raft_id || *raft_id == 0 || !document["node_id"].is_string())
    return fail(Errc::Corrupt, path + " lacks cluster_id, raft_id or node_id");
  NodeFile node{*cluster_id, RaftId{*raft_id}, document["node_id"].text(), {}};
  for (const auto& [name, address] : document["members"].fields())
    if (const auto id = to_number<std::uint64_t>(name, 16); id && *id != 0 && address.is_string())
      node.members[RaftId{*id}] = address.text();
  return std::optional(std::move(node));
}

Result<> write_node_file(io::Disk& disk, const std::string& data_dir, const NodeFile& node) {
  JsonObject file, members;
  file.number("format", kFormat).text("cluster_id", hex_text(node.cluster_id));
  file.text("raft_id", hex_text(node.raft_id.value)).text("node_id", node.node_id);
  for (const auto& [id, addr] : node.members) members.text(hex_text(id.value), addr);
  if (!node.members.empty()) file.raw("members", members.json());
  return io::write_file_atomically(disk, path_of(data_dir), file.json() + "\n");
}

}  // namespace rq::store
