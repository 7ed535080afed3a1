// The SQLite extensions of a data directory.
//
//   extensions/                   the files that this node was started with, copied or unpacked anew at each start
//   extensions-before/N-ID/       those of earlier starts: the cluster applies entries with one set until all nodes
//   were
//                                 started with the next (docs/design/0013), and a log may have to be replayed
//
// Crash: a set is complete in extensions.new/ before it gets its name; the next start begins again.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "io/disk.h"
#include "sql/extensions.h"

namespace rq::extensions {

struct Options {
  std::string data_dir;            // absolute, exists, locked by the caller
  std::vector<std::string> paths;  // of folders, archives, files (unpack.h)
  bool trusted = false;            // ExtensionSet::trusted
};

// Puts the files into their folder: the process was started with this set (sql::own_extensions()), and knows those of
// earlier starts. Errors: those of unpack(); Errc::TooLarge; BadRequest: one can't be loaded; Unsupported: none can, in
// a program that is linked statically; Io, NoSpace.
Result<> prepare(io::Disk& disk, const Options& options);

// Forgets sets of earlier starts, but the newest ones and those `in_use` by any database of the node.
Result<> forget_earlier(io::Disk& disk, const std::string& data_dir, const std::set<std::uint32_t>& in_use);

}  // namespace rq::extensions
