// How a request becomes a proposal for the Raft log. Pure; private to the store.
#pragma once

#include <google/protobuf/io/coded_stream.h>

#include <cstdint>
#include <string>

#include "command/command.pb.h"
#include "sql/statement_facts.h"

namespace rq::store {

// By the result of sql::examine().
inline bool needs_own_entry(std::uint32_t facts) {
  return (facts & (sql::kTransactionControl | sql::kVacuum | sql::kPragmaSetting)) != 0;
}

// pb::Proposal{request} without copying the request into one.
inline std::string proposal_bytes(const pb::Request& request) {
  using google::protobuf::io::CodedOutputStream;
  const std::size_t size = request.ByteSizeLong();
  std::string bytes;
  bytes.resize(1 + CodedOutputStream::VarintSize64(size) + size);
  auto* out = reinterpret_cast<std::uint8_t*>(bytes.data());
  *out++ = 1U << 3U | 2U;  // field 1, length-delimited
  out = CodedOutputStream::WriteVarint64ToArray(size, out);
  request.SerializeWithCachedSizesToArray(out);
  return bytes;
}

}  // namespace rq::store
