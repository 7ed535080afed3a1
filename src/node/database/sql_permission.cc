#include "database/sql_permission.h"

namespace rq::database {

auth::Caller admitted_caller(auth::Authority& users, std::string_view username, std::string_view password) {
  std::optional<auth::Caller> caller = users.identify(username, password);
  return caller ? *std::move(caller) : users.anybody();
}

void apply_credentials(pb::Request& request, auth::Authority* users, std::string_view username,
                       std::string_view password) {
  if (users == nullptr) return;
  if (request.kind() != pb::Request::QUERY) return set_author(request, admitted_caller(*users, username, password));
  if (!users->has_had_table_grants()) return;  // saves hashing the secret again
  const auth::Caller caller = admitted_caller(*users, username, password);
  if (caller.may("query")) return;
  const std::vector<std::string> tables = caller.tables();
  request.mutable_readable()->mutable_tables()->Assign(tables.begin(), tables.end());
}

}  // namespace rq::database
