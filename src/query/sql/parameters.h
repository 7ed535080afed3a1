// Binding of a request's parameter list to the statements of one SQL string
// (docs/reference/http.md#parameters-of-statements).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/result.h"
#include "command/packed_parameters.h"
#include "sql/connection.h"

namespace rq::sql {

using command::Parameters;

// For a statement that has variables while the request gave no parameter at all.
enum class Missing : std::uint8_t { Null, Error };

// Hands the list out to the statements of one SQL string, in order: each takes as many values as it has variables. A
// named value takes a place, too, but goes to the variables of its name, in every statement.
// Values are bound without copy: the list must outlive the Statements (until they are reset and given back).
class ParameterFeed {
 public:
  ParameterFeed(const Parameters& parameters, Missing missing) : source_(parameters), missing_(missing) {}
  ParameterFeed(const pb::Statement& text, Missing missing) : source_(text), missing_(missing) {}

  // `name "NAME" does not begin with a letter`. Call once, before the first bind.
  Result<> check_names() const;
  // `not enough args to execute query: want N got M`; also SQLite's own errors (value too big).
  Result<> bind(Statement& statement);
  int taken() const { return taken_; }  // places of the list, by the statements so far
  const std::vector<command::ParameterView>& all() const { return list_; }
  void rewind(Missing missing) {  // for another pass over the same SQL string
    taken_ = 0;
    missing_ = missing;
  }

 private:
  using Named = std::unordered_map<std::string_view, const command::ParameterView*>;
  const Named& named();
  Result<> bind_with_names(Statement& statement, std::span<const command::ParameterView> next);

  const command::ParameterList source_;
  const std::vector<command::ParameterView>& list_ = source_.get();
  Missing missing_;
  int taken_ = 0;
  std::optional<Named> named_;  // found out when it is needed first
};

}  // namespace rq::sql
