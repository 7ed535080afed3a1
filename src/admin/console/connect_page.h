// GET /console/api/connect?user=NAME&edition=N&row_locks=N&{empty|application_id=N}: the text of each stack
// (connect/settings.h), as a JSON object.
//
// It lists the voters of this console's database, and has no secret. The page reads the parameters from the database,
// with its user's own permissions.
#pragma once

#include "hosting/part.h"

namespace rq::console {

void add_connect_page(const hosting::Surroundings& around);

}  // namespace rq::console
