// GET /console/api/connect?user=NAME&edition=N[&empty]: the text of each stack (connect/settings.h), as a JSON object.
//
// It lists the voters of this console's database, and has no secret. The page reads the edition, and whether the
// database is empty, with its user's own permissions.
#pragma once

#include "hosting/part.h"

namespace rq::console {

void add_connect_page(const hosting::Surroundings& around);

}  // namespace rq::console
