#include "setup/cluster_directory.h"

#include <openssl/sha.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <map>
#include <sstream>

#include "base/go_text.h"
#include "base/hex.h"
#include "base/strings.h"
#include "config/flags.h"
#include "io/posix_disk.h"
#include "setup/users.h"
#include "text/decoder.h"

namespace rq::setup {
namespace {

constexpr std::size_t kFileBytesMax = std::size_t{64} << 20;
constexpr std::string_view kLastNodeLine = "  last-node ";

// Of "n12": 12.
std::optional<unsigned> number_of(std::string_view name) {
  return name.starts_with('n') ? to_number<unsigned>(name.substr(1)) : std::nullopt;
}

Result<std::string> read_stored(const std::filesystem::path& path) {
  io::PosixDisk disk;
  return io::read_file(disk, std::filesystem::absolute(path), kFileBytesMax);
}

// The highest number that a node has ever had. In a directory without revisions, a deleted node may still be expected.
Result<unsigned> last_number(const ClusterDirectory& directory, const Nodes& nodes) {
  auto last = static_cast<unsigned>(nodes.front().options.bootstrap_expect);
  RQ_TRY(std::vector<std::string> names, directory.list("."));
  for (const Node& node : nodes) {
    names.push_back(node.name);
    RQ_TRY(const std::string revisions, directory.text_if_present(node.name + "/revisions"));
    std::istringstream lines(revisions);
    for (std::string line; std::getline(lines, line);)
      if (line.starts_with(kLastNodeLine)) names.emplace_back(trimmed(line.substr(kLastNodeLine.size())));
  }
  for (const std::string& name : names) last = std::max(last, number_of(name).value_or(0));
  return last;
}

}  // namespace

std::vector<Host> hosts_of(const Nodes& nodes) {
  std::vector<Host> hosts;
  for (const Node& node : nodes) hosts.push_back(node.host);
  return hosts;
}

// ---- reading

Result<std::string> ClusterDirectory::read(const std::string& name) const {
  const std::string* const pending = files_.find(name);
  return pending != nullptr ? *pending : read_stored(path_ / name);
}

Result<std::string> ClusterDirectory::text_if_present(const std::string& name) const {
  const Result<std::string> bytes = read(name);
  if (!bytes) return bytes.error().code == Errc::NotFound ? std::string() : bytes;
  Result<std::string> decoded = text::decode(*bytes);
  if (!decoded) return fail(Errc::BadRequest, (path_ / name).string() + ": " + decoded.error().text());
  return decoded;
}

Result<bool> ClusterDirectory::has(const std::string& name) const {
  return io::PosixDisk().exists(std::filesystem::absolute(path_ / name));
}

Result<std::vector<std::string>> ClusterDirectory::list(const std::string& name) const {
  const Result<std::vector<std::string>> names = io::PosixDisk().list(std::filesystem::absolute(path_ / name));
  return !names && names.error().code == Errc::NotFound ? std::vector<std::string>() : names;
}

Result<Node> ClusterDirectory::read_node(const std::string& name) const {
  const std::string file = path_ / name / "rqlited.toml";
  const auto parsed = config::parse(
      {.command = config::Invocation::Command::Recover, .arguments = {"-config", file}, .more = more_flags_});
  if (const auto* const exit = std::get_if<config::Exit>(&parsed))
    return fail(Errc::BadRequest, std::string(trimmed(exit->text)));
  const config::Options& options = std::get<config::Settings>(parsed).options;
  const Result<Address> http = parse_address(options.http_adv_addr), raft = parse_address(options.raft_adv_addr);
  if (!http || !raft || options.node_id != name)
    return fail(Errc::BadRequest, file + " must set http-adv-addr, raft-adv-addr, and node-id to " + name);
  return Node{name, {*http, *raft}, options};
}

Result<Nodes> ClusterDirectory::read_nodes() const {
  RQ_TRY(const std::vector<std::string> names, list("."));
  std::map<unsigned, Node> found;
  for (const std::string& name : names) {
    const std::optional<unsigned> number = number_of(name);
    if (!number) continue;
    RQ_TRY(found[*number], read_node(name));
  }
  if (found.empty())
    return fail(Errc::BadRequest, path_.string() + " has no nodes; set -o to the directory of `rqlited init -hosts`");
  Nodes nodes;
  for (const auto& [number, node] : found) nodes.push_back(node);
  return nodes;
}

Result<std::string> ClusterDirectory::read_users(const Nodes& nodes) const {
  const auto name_of = [](const Node& node) { return node.name + "/users.json"; };
  RQ_TRY(std::string users, read(name_of(nodes.front())));
  for (const Node& node : nodes) {
    RQ_TRY(const std::string other, read(name_of(node)));
    if (other != users)
      return fail(Errc::BadRequest, name_of(nodes.front()) + " and " + name_of(node) +
                                        " differ; copy the correct one to every node's directory");
  }
  return users;
}

Result<std::string> ClusterDirectory::unused_node_name(const Nodes& nodes) const {
  RQ_TRY(const unsigned last, last_number(*this, nodes));
  return "n" + std::to_string(last + 1);
}

// ---- writing

void ClusterDirectory::put(const std::string& name, std::string content) {
  const std::filesystem::path file = std::filesystem::path(name).filename();
  const bool is_public = !name.starts_with("passwords/") && (file == "ca.pem" || file == "node.pem");
  files_.put(name, std::move(content), is_public ? FileSet::Access::Public : FileSet::Access::Secret);
}

void ClusterDirectory::put_users(const Nodes& nodes, const std::string& users) {
  for (const Node& node : nodes) put(node.name + "/users.json", users);
}

Result<> ClusterDirectory::append(const std::string& name, const std::string& lines) {
  RQ_TRY(const std::string text, text_if_present(name));
  put(name, text + (text.empty() || text.ends_with('\n') ? "" : "\n") + lines);
  return {};
}

// Also those that people have added.
Result<> ClusterDirectory::copy_files(const std::string& from, const std::string& to) {
  RQ_TRY(const std::vector<std::string> names, list(from));
  for (const std::string& name : names) {
    if (std::error_code unreadable; std::filesystem::is_directory(path_ / from / name, unreadable)) continue;
    const std::string suffix = "/" + name;
    RQ_TRY(std::string content, read(from + suffix));
    put(to + suffix, std::move(content));
  }
  return {};
}

Result<> ClusterDirectory::update(const std::string& name, const Values& values) {
  RQ_TRY(const std::string bytes, read(name));
  Result<std::string> content = text::decode(bytes);
  if (content) content = with_values(*content, values);
  if (!content)
    return fail(Errc::BadRequest, "cannot update " + (path_ / name).string() + ": " + content.error().text());
  put(name, *std::move(content));
  return {};
}

Result<> ClusterDirectory::update_if_present(const std::string& name, const Values& values) {
  const Result<> updated = update(name, values);
  return !updated && updated.error().code == Errc::NotFound ? Result<>() : updated;
}

// Describes the file that the pending change replaces; empty if there is none.
Result<std::string> ClusterDirectory::base_line(const std::string& node, const std::string& file) const {
  struct stat stored {};
  if (files_.find(node + "/" + file) == nullptr || ::stat((path_ / node / file).c_str(), &stored) != 0) return "";
  RQ_TRY(const std::string content, read_stored(path_ / node / file));
  const std::vector<unsigned char> bytes(content.begin(), content.end());
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
  ::SHA256(bytes.data(), bytes.size(), digest.data());
  return "  base " + file + " " + hex_of(std::string(digest.begin(), digest.end())) + " " +
         std::to_string(stored.st_mtime) + "\n";
}

Result<> ClusterDirectory::commit(const Nodes& nodes, const std::string& description) {
  RQ_TRY(const std::string id, random_password());
  RQ_TRY(const unsigned last, last_number(*this, nodes));
  const std::string head = "revision " + id + " " + rfc3339_text(std::chrono::floor<std::chrono::seconds>(now_)) + " " +
                           description + "\n" + std::string(kLastNodeLine) + "n" + std::to_string(last) + "\n";
  for (const Node& node : nodes) {
    std::string revision = head;
    RQ_TRY(const std::vector<std::string> files, list(node.name));
    for (const std::string& file : files) {
      RQ_TRY(const std::string line, base_line(node.name, file));
      revision += line;
    }
    RQ_CHECK(append(node.name + "/revisions", revision));
  }
  return files_.commit();
}

}  // namespace rq::setup
