// The HTTP client of the command line's tools: certificates are read at once, so that what is wrong with them is told
// before anything is sent, and a person at the terminal is asked for the passphrase of a key.
#pragma once

#include <memory>

#include "web/client.h"

namespace rq::shell {

// The error is the one to show.
Result<std::unique_ptr<web::Client>> open_client(web::Client::Settings settings);

}  // namespace rq::shell
