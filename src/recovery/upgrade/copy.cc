#include "upgrade/copy.h"

#include "base/assert.h"
#include "base/crc32c.h"
#include "import/import.h"
#include "import/placement.h"
#include "store/node_file.h"
#include "upgrade/wire.h"

namespace rq::upgrade {
namespace {

constexpr const char* kClaimFile = "/claim";
constexpr std::size_t kClaimBytesMax = 4u << 20;
constexpr std::size_t kChecksumBytes = 4;

std::string checksum(std::string_view bytes) {
  const std::uint32_t crc = crc32c(bytes);
  std::string text;
  for (unsigned shift = 0; shift < 32; shift += 8) text += static_cast<char>(crc >> shift & 0xff);
  return text;
}

}  // namespace

Result<std::optional<StoredCopy>> read_copy(io::Disk& disk, const std::string& dir) {
  const std::string copy = import::copy_in(dir);
  RQ_TRY(const bool there, disk.exists(copy));
  if (!there) return std::optional<StoredCopy>();
  const auto damaged = fail(Errc::Corrupt,
                            copy +
                                ", the database copy for the new cluster, is corrupt. If no node of that cluster has "
                                "started yet, remove it; otherwise start this node with an empty directory and -join");
  const Result<std::string> text = io::read_file(disk, copy + kClaimFile, kClaimBytesMax);
  if (!text && text.error().code == Errc::NotFound) return damaged;
  if (!text) return fail(text.error());
  if (text->size() < kChecksumBytes) return damaged;
  const std::string bytes = text->substr(kChecksumBytes);
  pb::StoredCopy stored;
  if (checksum(bytes) != text->substr(0, kChecksumBytes) || !stored.ParseFromString(bytes)) return damaged;
  RQ_TRY(Claim claim, claim_of(stored.claim()));
  return std::optional(StoredCopy{std::move(claim), {Term{stored.term()}, Index{stored.index()}}});
}

Result<> keep_copy(io::Disk& disk, const std::string& dir, const StoredCopy& copy, const std::string& node_id) {
  const Claim& claim = copy.claim;
  const replica::Member* self = claim.find(node_id);
  RQ_ASSERT(self != nullptr);
  const std::string staging = import::staging_in(dir);
  pb::StoredCopy stored;
  fill(*stored.mutable_claim(), claim);
  stored.set_term(copy.copied_at.term.value);
  stored.set_index(copy.copied_at.index.value);
  const std::string bytes = stored.SerializeAsString();
  RQ_CHECK(io::write_file_atomically(disk, staging + kClaimFile, checksum(bytes) + bytes));
  // The next term: entries of the new cluster are behind all of the old one.
  RQ_CHECK(import::make_member(disk, staging,
                               {.cluster_id = claim.cluster_id,
                                .index = claim.at.index,
                                .index_term = claim.at.term,
                                .term = claim.at.term.next(),
                                .members = claim.members,
                                .self = self->raft_id}));
  return import::keep_as_copy(disk, dir);
}

Result<> make_entry(io::Disk& disk, const std::string& dir, std::uint64_t cluster_id,
                    const std::vector<replica::Member>& members, const std::string& node_id) {
  store::NodeFile node{.cluster_id = cluster_id, .raft_id = {}, .node_id = node_id, .members = {}};
  for (const replica::Member& member : members) {
    if (member.node_id == node_id)
      node.raft_id = member.raft_id;
    else
      node.members[member.raft_id] = member.raft_addr;
  }
  RQ_ASSERT(node.raft_id);
  RQ_CHECK(import::discard_staging(disk, dir));
  RQ_CHECK(disk.make_dirs(import::staging_in(dir)));
  RQ_CHECK(store::write_node_file(disk, import::staging_in(dir), node));
  return import::mark_ready(disk, dir);
}

}  // namespace rq::upgrade
