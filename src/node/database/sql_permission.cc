#include "database/sql_permission.h"

#include "sql/edition.h"

namespace rq::database {

auth::Caller admitted_caller(auth::Authority& users, std::string_view username, std::string_view password) {
  std::optional<auth::Caller> caller = users.identify(username, password);
  return caller ? *std::move(caller) : users.anybody();
}

std::chrono::milliseconds time_limit_of(const auth::Authority* users, std::string_view username) {
  if (users == nullptr) return {};
  const auth::Caller anybody = users->anybody();
  const auth::User* const user = anybody.users().find(username);
  return std::chrono::milliseconds(user == nullptr ? 0 : user->time_limit_ms);
}

void apply_credentials(pb::Request& request, auth::Authority* users, std::string_view username,
                       std::string_view password) {
  request.set_may_set_edition(sql::sets_edition(request) &&
                              (users == nullptr || admitted_caller(*users, username, password).may("databases")));
  if (users == nullptr) return;
  if (request.kind() != pb::Request::QUERY) return set_author(request, admitted_caller(*users, username, password));
  if (!users->has_had_table_grants()) return;  // saves hashing the secret again
  const auth::Caller caller = admitted_caller(*users, username, password);
  if (caller.may("query")) return;
  const std::vector<std::string> tables = caller.tables();
  request.mutable_readable()->mutable_tables()->Assign(tables.begin(), tables.end());
  pb::Author& reader = *request.mutable_readable()->mutable_reader();
  reader.set_user(std::string(caller.name()));
  reader.set_token_id(caller.token_id());
}

}  // namespace rq::database
