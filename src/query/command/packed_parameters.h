// Packed parameters: the compact form of a bulk request (docs/formats/command.md#packed-parameters).
//
// A parsed parameter takes about 100 bytes, however short its value. A request with too many for the memory budget
// keeps them serialized, and only the statement that is running has them parsed. Pure.
#pragma once

#include <memory>

#include "command/command.pb.h"

namespace rq::command {

using Parameters = google::protobuf::RepeatedPtrField<pb::Parameter>;

inline void pack_parameters(pb::Statement& statement) {
  if (statement.parameters().empty()) return;
  pb::Statement holder;
  holder.mutable_parameters()->Swap(statement.mutable_parameters());
  statement.set_packed_parameters(holder.SerializeAsString());
}

// The parameters of a statement in either form. The constructor's argument must outlive it.
class ParameterList {
 public:
  explicit ParameterList(const Parameters& parameters) : list_(&parameters) {}
  explicit ParameterList(const pb::Statement& statement) : list_(&statement.parameters()) {
    if (statement.packed_parameters().empty()) return;
    holder_ = std::make_unique<pb::Statement>();
    malformed_ = !holder_->ParseFromString(statement.packed_parameters());
    list_ = &holder_->parameters();
  }

  [[nodiscard]] const Parameters& get() const { return *list_; }
  [[nodiscard]] bool malformed() const { return malformed_; }

 private:
  std::unique_ptr<pb::Statement> holder_;
  const Parameters* list_;
  bool malformed_ = false;
};

}  // namespace rq::command
