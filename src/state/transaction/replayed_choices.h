// The choices of a request's statements (executor::RowChoice), in the form that its driver keeps for a replay. Two
// such strings can be concatenated. A statement is identified by its seed, which the form does not reveal. Pure.
#pragma once

#include <string>
#include <string_view>

#include "transaction/row_transaction.h"

namespace rq::transaction {

void append_choices(std::string& encoded, std::string_view seed, const RowTransaction::Choices& choices);
RowTransaction::Choices find_choices(const std::string& encoded, std::string_view seed);

}  // namespace rq::transaction
