// The catalog that is attached to the membership record of `main` (docs/formats/catalog.md). Pure.
#pragma once

#include "catalog/codec.h"
#include "replica/membership.h"

namespace rq::database {

// Empty if no database was ever created. Errors: those of catalog::decode_catalog().
inline Result<catalog::Catalog> catalog_in(const replica::MembershipRecord& record) {
  return record.attachment.version == 0 ? catalog::Catalog() : catalog::decode_catalog(*record.attachment.value);
}

}  // namespace rq::database
