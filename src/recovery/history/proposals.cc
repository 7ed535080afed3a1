#include "history/proposals.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <algorithm>

#include "base/assert.h"

namespace rq::history {
namespace {

using google::protobuf::internal::WireFormatLite;

constexpr std::uint32_t kRequestTag = WireFormatLite::MakeTag(pb::Proposal::kRequestFieldNumber,
                                                              WireFormatLite::WIRETYPE_LENGTH_DELIMITED);
constexpr std::uint32_t kReadOnlyTag = WireFormatLite::MakeTag(pb::Request::kReadOnlyFieldNumber,
                                                               WireFormatLite::WIRETYPE_VARINT);

bool is_request(std::string_view proposal) { return proposal.starts_with(static_cast<char>(kRequestTag)); }

bool is_read(std::string_view proposal) {
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(proposal.data()),
                                            static_cast<int>(proposal.size()));
  std::uint32_t value = 0;
  if (in.ReadTag() != kRequestTag || !in.ReadVarint32(&value)) return false;
  for (std::uint32_t tag = in.ReadTag(); tag != 0; tag = in.ReadTag()) {
    if (tag == kReadOnlyTag) return in.ReadVarint32(&value) && value != 0;
    if (!WireFormatLite::SkipField(&in, tag)) break;
  }
  return false;
}

}  // namespace

pb::Proposal control_proposal(const replica::GroupView& group) {
  pb::Proposal proposal;
  if (group.proposals.size() != 1 || is_request(group.proposals[0])) return proposal;
  if (!proposal.ParseFromArray(group.proposals[0].data(), static_cast<int>(group.proposals[0].size())))
    proposal.Clear();
  return proposal;
}

bool is_write(std::string_view proposal) { return is_request(proposal) && !is_read(proposal); }

std::string placeholder_proposal() {
  pb::Proposal read;
  read.mutable_request()->set_read_only(true);
  return read.SerializeAsString();
}

std::string without_reads(std::string_view payload, const replica::GroupView& group) {
  if (std::ranges::none_of(group.proposals, is_read)) return std::string(payload);
  pb::GroupEntry entry;
  const bool parsed = entry.ParseFromArray(payload.data(), static_cast<int>(payload.size()));
  RQ_ASSERT(parsed);
  for (std::string& proposal : *entry.mutable_proposals())
    if (is_read(proposal)) proposal = placeholder_proposal();
  return entry.SerializeAsString();
}

}  // namespace rq::history
