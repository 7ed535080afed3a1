// The values of this component as messages (catalog.proto), and back. Pure.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"
#include "catalog/catalog.pb.h"
#include "catalog/request_rules.h"

namespace rq::catalog {

std::string encode(const Catalog& catalog);
// Errc::Corrupt; Unsupported: a later release wrote it.
Result<Catalog> decode_catalog(std::string_view bytes);

void fill(pb::catalog::Report& out, const Report& report);
void fill(pb::catalog::Status& out, const Status& status);
void fill(pb::catalog::Request& out, const Request& request);
Report from(const pb::catalog::Report& in);
Status from(const pb::catalog::Status& in);
Result<Request> from(const pb::catalog::Request& in);  // Errc::Unsupported

}  // namespace rq::catalog
