#include "restore/downloads.h"

#include "backup/source.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/log_event.h"
#include "history/format.h"
#include "restore/saved_settings.h"
#include "store/store.h"

namespace rq::restore {

std::string downloads_directory(const store::Store& store) { return store.data_dir() + "/restore"; }

Result<> clean_downloads(store::Store& store) {
  const Result<std::vector<std::string>> names = store.disk().list(downloads_directory(store));
  if (!names) return {};
  for (const std::string& name : *names) RQ_CHECK(store.disk().remove(downloads_directory(store) + "/" + name));
  return store.disk().remove_dir(downloads_directory(store));
}

std::string download_load_name() { return "load-restore-" + hex_text(SystemRng().next()); }
std::string rebuild_load_name() { return std::string(history::kRebuildLoadPrefix) + hex_text(SystemRng().next()); }

Image image_of(const archive::Download& download, const store::Store& store) {
  SavedSettings settings = parse_settings_label(download.settings);
  for (const std::string& item : settings.unknown)
    log::warn(log::Event::Restore, "rqlited",
              "auto-restore: skipping a saved setting that this version does not support: " + item);
  Image out{.path = downloads_directory(store) + "/" + kDownloadName,
            .pragmas = std::move(settings.pragmas),
            .description = friendly_size(download.image.bytes) + " from " + download.file.name};
  out.image.set_name(download_load_name());
  out.image.set_size(download.image.bytes);
  out.image.set_digest(download.image.digest);
  return out;
}

// A backup of the untouched database.
Result<Image> empty_image(store::Store& store, const Clock& clock) {
  const std::string directory = downloads_directory(store);
  RQ_CHECK(store.disk().make_dirs(directory));
  Result<std::unique_ptr<backup::Source>> source = fail(Errc::NotOpen);
  store.with_database([&] {
    source = backup::open_source(
        {.path = store.database_path(), .staging_dir = directory, .disk = &store.disk(), .clock = &clock}, {});
  });
  if (!source) return fail(source.error());
  backup::Upload file(
      {.disk = &store.disk(), .clock = &clock, .staging_dir = directory, .name = kDownloadName, .images_only = true});
  for (bool last = false; !last;) {
    RQ_TRY(const Piece piece, (*source)->next());
    RQ_CHECK(file.write(piece.bytes));
    last = piece.last;
  }
  RQ_TRY(backup::Received received, file.finish());
  Image image = image_of({.image = std::move(received)}, store);
  image.image.set_name(rebuild_load_name());
  image.description = "an empty database";
  return image;
}

}  // namespace rq::restore
