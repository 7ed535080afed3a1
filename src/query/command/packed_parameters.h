// Packed parameters: the serialized form of a statement's parameters (docs/formats/command.md#packed-parameters).
//
// A parsed pb::Parameter takes two allocations and about 100 bytes, however short its value, and a request is copied
// several times on its way to the log. Packed parameters are one string, and are bound where they are. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "command/command.pb.h"

namespace rq::command {

using Parameters = google::protobuf::RepeatedPtrField<pb::Parameter>;

// A parameter in either form. It does not own its name and bytes.
struct ParameterView {
  pb::Value::KindCase kind = pb::Value::KIND_NOT_SET;  // NULL
  std::int64_t integer = 0;
  double real = 0;
  std::string_view bytes;  // of a text or BLOB
  std::string_view name;   // empty: positional
};

inline bool has_parameters(const pb::Statement& statement) {
  return !statement.parameters().empty() || !statement.packed_parameters().empty();
}

ParameterView view_of(const pb::Parameter& parameter);
void assign(pb::Parameter& to, const ParameterView& from);
void append_packed(std::string& packed, const ParameterView& parameter);

// The parameters of a statement in either form. The constructor's argument must outlive it.
class ParameterList {
 public:
  explicit ParameterList(const Parameters& parameters);
  explicit ParameterList(const pb::Statement& statement);

  [[nodiscard]] const std::vector<ParameterView>& get() const { return list_; }
  // The packed form is not as append_packed() or protobuf writes it.
  [[nodiscard]] bool malformed() const { return malformed_; }

 private:
  std::vector<ParameterView> list_;
  bool malformed_ = false;
};

}  // namespace rq::command
