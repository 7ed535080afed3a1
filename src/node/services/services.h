// The parts (hosting/part.h) that connect the protocols of the group `api` to a database.
#pragma once

#include <memory>

#include "hosting/part.h"

namespace rq::services {

using hosting::DatabaseInfo;
using hosting::Part;
using hosting::Surroundings;

std::unique_ptr<Part> make_sql_page();
std::unique_ptr<Part> make_session();          // POST /db/session
std::unique_ptr<Part> make_hrana();            // libSQL clients
std::unique_ptr<Part> make_database_routes();  // /databases
std::unique_ptr<Part> make_access_routes();    // /access
std::unique_ptr<Part> make_cdc();              // -cdc-config
std::unique_ptr<Part> make_changes();          // GET /db/changes
std::unique_ptr<Part> make_erasure();          // POST /db/erase/...

}  // namespace rq::services
