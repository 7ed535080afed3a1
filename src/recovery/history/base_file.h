// The image of a base on its way into and out of the archive: compressed with zstd, and verified by SHA-256.
//
// A base exists once its manifest does. An image without one is ignored, and removed by retention.
// Threads: all calls block on the storage. Memory: O(1). Errors: those of archive::Storage and of the callbacks.
#pragma once

#include "archive/storage.h"
#include "backup/source.h"
#include "history/format.h"

namespace rq::history {

// Uploads the image, which has `base.bytes` bytes, and sets `base.sha256`.
Result<> upload_image(archive::Storage& storage, Base& base, backup::Source& image);
// Creates the manifest. The base's entry must already be in its timeline. Errc::NotFound: retention or `forget` has
// removed that part of the timeline in the meantime; Errc::Canceled: another leader has published a base since.
Result<> publish(archive::Storage& storage, const Base& base);

// Passes the uncompressed image to `sink`. Its bytes are valid only if the call succeeds. Errc::Corrupt: the file is
// missing, damaged, or not the one that the manifest describes.
Result<> download_image(archive::Storage& storage, const Base& base, const archive::Storage::Sink& sink);

}  // namespace rq::history
