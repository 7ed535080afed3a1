#include "restore/restorer.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "base/log.h"
#include "executor/staged_image.h"
#include "restore/child.h"
#include "restore/saved_settings.h"
#include "text/config_object.h"

namespace rq::restore {

// The lines of `history restore -json` and `history verify -json -at`, and of a command with -json and -limit.
struct Restorer::Output {
  const Observer& progress;
  Restored restored = {};
  std::optional<history::Verified> verified = {};
  std::optional<Error> error = {};
  std::string report = {};

  void read(std::string_view line) {
    const JsonDocument document(line);
    if (!document.is_object()) {
      if (!error && report.empty()) log::warn("history", "restore: " + std::string(line));
      return;
    }
    text::ConfigObject fields(document, "");
    const auto text = [&fields](const char* key) { return fields.text(key).value_or(""); };
    if (const JsonValue value = fields.find("progress")) {
      progress({value["phase"].c_str(), value["done"].as<std::uint64_t>().value_or(0),
                value["total"].as<std::uint64_t>().value_or(0)});
    } else if (fields.find("error")) {
      const auto* const known = std::ranges::find(kErrorNames, text("code"), &ErrorName::name);
      const Errc other = fields.flag("refused").value_or(false) ? Errc::BadRequest : Errc::Corrupt;
      error = {known != kErrorNames.end() ? known->code : other, text("error")};
    } else if (fields.find("writes")) {
      report = line;
    } else if (const std::string result = text("result"); !result.empty()) {
      using enum history::Verified::Verdict;
      const history::Verified::Verdict not_ok = result == "unproven" ? Unproven : Failed;
      verified = {.verdict = result == "ok" ? Ok : not_ok,
                  .detail = text("detail"),
                  .digest = std::strtoull(text("hash").c_str(), nullptr, 16)};
    } else {
      restored.proven = fields.flag("proven").value_or(false);
      restored.pragmas = parse_settings_label(text("settings")).pragmas;
    }
  }
};

Result<std::string> Restorer::make_directory() {
  clean();
  RQ_CHECK(store_.disk().make_dirs(directory_));
  return directory_;
}

Result<> Restorer::run_command(std::vector<std::string> arguments, const history::RestoreSource& source,
                               Output& output) {
  RQ_CHECK(make_directory());
  output.progress({"base", 0, 0});
  arguments.push_back("-at=" + std::to_string(source.index.value));
  return run_child(with_extensions(std::move(arguments)), source.timeline, output, nullptr);
}

std::vector<std::string> Restorer::with_extensions(std::vector<std::string> arguments) const {
  arguments.push_back("-extensions-path=" + options_.extensions_path);
  arguments.emplace_back(options_.extensions_trust ? "-extensions-trust=true" : "-extensions-trust=false");
  return arguments;
}

Result<> Restorer::run_child(std::vector<std::string> arguments, history::TimelineId timeline, Output& output,
                             const WorkerWatch& watch) const {
  arguments.insert(arguments.end(), {"-json", "-config=" + archive_.config_file, "-database=" + archive_.database,
                                     "-timeline=" + id_text(timeline)});
  const auto on_line = [&output](std::string_view line) { output.read(line); };
  RQ_TRY(const int status, run_worker(arguments, stopping_, on_line, watch));
  if (stopping_) return fail(Errc::Canceled);
  if (output.error) return fail(*output.error);
  if (status == 0 || output.verified) return {};
  return fail(Errc::Corrupt, "the process that replays the archive ended with status " + std::to_string(status) +
                                 "; see the node's log, or run `rqlited history " + arguments.at(1) +
                                 "` on another machine");
}

Result<std::string> Restorer::report(std::vector<std::string> arguments, history::TimelineId timeline,
                                     const Observer& progress, const WorkerWatch& watch) const {
  Output output{progress};
  RQ_CHECK(run_child(std::move(arguments), timeline, output, watch));
  if (output.report.empty()) return fail(Errc::Corrupt, "the process that reads the archive has reported no result");
  return std::move(output.report);
}

Result<history::Verified> Restorer::verify(const history::RestoreSource& source, const Observer& progress) {
  Output output{progress};
  const Result<> ran = run_command({"history", "verify", "-tmp-dir=" + directory_}, source, output);
  clean();
  // If the last files are corrupt, the archive seems to end before the point.
  if (output.error && output.error->code == Errc::NotFound)
    return history::Verified{.verdict = history::Verified::Verdict::Failed, .detail = output.error->text()};
  RQ_CHECK(ran);
  if (!output.verified) return fail(Errc::Corrupt, "the process that verifies the archive has reported no result");
  return *std::move(output.verified);
}

Result<Restorer::Restored> Restorer::run(const history::RestoreSource& source, bool allow_unproven,
                                         const Observer& progress) {
  const std::string path = ledger::paths_in(directory_).database;
  Output output{progress};
  RQ_CHECK(run_command({"history", "restore", "-o=" + path, allow_unproven ? "-unproven=true" : "-unproven=false"},
                       source, output));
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
  std::filesystem::remove_all(directory_, failed);
  if (failed) log::warn("history", "cannot remove " + directory_ + ": " + failed.message());
}

}  // namespace rq::restore
