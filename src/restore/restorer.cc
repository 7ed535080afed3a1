#include "restore/restorer.h"

#include <rapidjson/document.h>

#include <algorithm>
#include <filesystem>

#include "base/log.h"
#include "executor/staged_image.h"
#include "restore/child.h"
#include "restore/saved_settings.h"
#include "text/config_object.h"

namespace rq::restore {
namespace {

// The lines of `history restore -json`.
struct ChildOutput {
  const std::function<void(const history::Progress&)>& progress;
  Restorer::Restored restored = {};
  std::optional<Error> error = {};

  void read(std::string_view line) {
    rapidjson::Document document;
    document.Parse(line.data(), line.size());
    if (document.HasParseError() || !document.IsObject()) {
      if (!error) log::warn("history", "restore: " + std::string(line));
      return;
    }
    text::ConfigObject fields(document, "");
    if (const rapidjson::Value* const value = fields.find("progress")) {
      progress({(*value)["phase"].GetString(), (*value)["done"].GetUint64(), (*value)["total"].GetUint64()});
    } else if (fields.find("error") != nullptr) {
      const auto* const known = std::ranges::find(kErrorNames, fields.text("code").value_or(""), &ErrorName::name);
      error = {known != kErrorNames.end() ? known->code : Errc::Corrupt, fields.text("error").value_or("")};
    } else {
      restored.proven = fields.flag("proven").value_or(false);
      restored.pragmas = parse_settings_label(fields.text("settings").value_or("")).pragmas;
    }
  }
};

}  // namespace

Result<Restorer::Restored> Restorer::run(const history::RestoreSource& source, bool allow_unproven,
                                         const std::function<void(const history::Progress&)>& progress) {
  clean();
  RQ_CHECK(store_.disk().make_dirs(directory()));
  const std::string path = ledger::paths_in(directory()).database;
  const auto flag = [](const char* name, bool on) { return std::string(name) + (on ? "=true" : "=false"); };
  progress({"base", 0, 0});
  ChildOutput output{progress};
  RQ_TRY(const int status,
         run_worker({"history", "restore", "-json", "-config=" + config_file_, "-database=" + database_,
                     "-timeline=" + id_text(source.timeline), "-at=" + std::to_string(source.index.value), "-o=" + path,
                     flag("-unproven", allow_unproven), "-extensions-path=" + options_.extensions_path,
                     flag("-extensions-trust", options_.extensions_trust)},
                    stopping_, [&output](std::string_view line) { output.read(line); }));
  if (stopping_) return fail(Errc::Canceled);
  if (output.error) return fail(*output.error);
  if (status != 0)
    return fail(Errc::Corrupt, "the process that replays the archive ended with status " + std::to_string(status) +
                                   "; see the node's log, or run `rqlited history restore` on another machine");
  Restored& restored = output.restored;
  restored.path = path;
  RQ_TRY(const std::unique_ptr<io::File> file, store_.disk().open(path, io::OpenMode::ReadOnly));
  RQ_TRY(const std::uint64_t size, file->size());
  progress({"load", 0, 0});
  RQ_TRY(*restored.image.mutable_digest(), executor::digest_of(store_.disk(), path, size));
  restored.image.set_size(size);
  restored.image.set_name(history::load_name(source, SystemRng().next()));
  return std::move(restored);
}

void Restorer::clean() {
  std::error_code failed;
  std::filesystem::remove_all(directory(), failed);
  if (failed) log::warn("history", "cannot remove " + directory() + ": " + failed.message());
}

}  // namespace rq::restore
