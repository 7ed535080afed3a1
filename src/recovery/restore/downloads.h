// The directory in which the first content of a database waits for its load, unless that comes from the history
// archive. It has one file at a time. The calls block on the disk.
#pragma once

#include <string>

#include "archive/downloader.h"
#include "restore/procedure.h"

namespace rq::restore {

inline constexpr const char* kDownloadName = "image";
std::string downloads_directory(const store::Store& store);
Result<> clean_downloads(store::Store& store);  // also of what a killed process has left

std::string download_load_name();  // each attempt at a load needs its own
std::string rebuild_load_name();   // the same, and the cluster's timeline succeeds the last one of the archive
Image image_of(const archive::Download& download, const store::Store& store);
Result<Image> empty_image(store::Store& store, const Clock& clock);

}  // namespace rq::restore
