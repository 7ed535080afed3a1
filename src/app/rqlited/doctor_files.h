// doctor's check of the files that the server's modules read at a start, with the functions that those modules call.
// It sends no request, and changes nothing but a temporary directory. Call it before any thread exists.
#pragma once

#include <vector>

#include "app/rqlited/parts.h"
#include "config/sources.h"
#include "io/disk.h"
#include "ops/doctor.h"

namespace rq::app {

// The archive, backups and CDC. A variable that the files use but this process lacks is set from `of_node`.
std::vector<ops::Finding> check_module_files(const config::Options& options,
                                             const std::vector<std::unique_ptr<Part>>& parts,
                                             const config::Environment& of_node, io::Disk& disk);
// Both ports' TLS, and the extensions, which it loads into this process.
std::vector<ops::Finding> check_tls_and_extensions(const config::Options& options, io::Disk& disk);

}  // namespace rq::app
