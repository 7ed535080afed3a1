// GET /console/plain: what the console is for those whose browser runs no scripts.
#pragma once

#include "hosting/part.h"

namespace rq::console {
void add_plain_page(const hosting::Surroundings& around);
}
