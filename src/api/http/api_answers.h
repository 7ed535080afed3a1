// What the units of Api share: texts of headers, and the call behind /db/execute and its like. Private to this folder.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "http/api.h"

namespace rq::http {

std::string header_value(std::string_view value);  // without what would end a header line
// a whole line
std::string location_of(const std::string& base, std::string_view raw_path, std::string_view raw_query);

class Api::DbCall final : public SqlCall {
 public:
  // `type`: the Content-Type line of the answer.
  DbCall(const Api& api, const Call& call, std::string_view type = kJson)
      : api_(api), exchange_(call.exchange), type_(type), path_(call.target.raw_path), query_(call.target.raw_query),
        begun_(api.clock_.now()) {}
  void done(SqlReply&& reply) override;
  bool canceled() const override { return exchange_->client_gone(); }

 private:
  const Api& api_;
  const std::shared_ptr<Exchange> exchange_;
  const std::string_view type_;
  const std::string_view path_, query_;  // into the exchange's target
  const SteadyTime begun_;
};

}  // namespace rq::http
