// METADATA.json: the labels of the backups in a directory (docs/reference/backups.md). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "archive/storage.h"

namespace rq::archive {

struct DirectoryIndex {
  std::map<std::string, Metadata> files;
  // The labels of a file that is about to get this name, or just got it. Its checksum tells which is the case.
  std::map<std::string, Metadata> pending;
  std::string newest;  // rqlite reads only this file's labels, from the top level
};

// Text that is not such a JSON object gives an empty index: all files count as unlabelled.
DirectoryIndex parse_index(std::string_view json);
std::string index_text(const DirectoryIndex& index, const std::string& dir, std::int64_t now_ms);

}  // namespace rq::archive
