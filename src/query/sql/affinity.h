// The affinity of a column (https://sqlite.org/datatype3.html#determination_of_column_affinity). Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/letters.h"

namespace rq::sql {

enum class Affinity : std::uint8_t { Integer, Text, Blob, Real, Numeric };  // INTEGER stores what NUMERIC stores

inline Affinity affinity_of(std::string_view declared_type, bool in_strict_table) {
  const std::string type = lower_case(declared_type);
  const auto has = [&type](std::string_view part) { return type.find(part) != std::string::npos; };
  if (has("int")) return Affinity::Integer;
  if (has("char") || has("clob") || has("text")) return Affinity::Text;
  if (has("blob") || type.empty() || (in_strict_table && type == "any")) return Affinity::Blob;
  return has("real") || has("floa") || has("doub") ? Affinity::Real : Affinity::Numeric;
}

}  // namespace rq::sql
