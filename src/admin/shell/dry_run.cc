#include "shell/dry_run.h"

#include <algorithm>
#include <array>

namespace rq::shell {

using session::Kind;

DryRun::Replacement DryRun::replace(const session::Statement& statement) {
  const std::string savepoint = " rqlite_dry_run;";
  const bool was_open = nesting_.open(), ends = nesting_.ends(statement);
  nesting_.apply(statement);
  if (ends && statement.kind == Kind::Rollback)
    return {.statements = {"ROLLBACK TO" + savepoint, "RELEASE" + savepoint}};
  if (ends) return {.statements = {"RELEASE" + savepoint}};
  if (statement.kind == Kind::Begin && was_open) return {.error = std::string(kNestedBegin)};
  if (statement.kind == Kind::Begin) return {.statements = {"SAVEPOINT" + savepoint}};
  if (nesting_.open() && !was_open) return {.statements = {"SAVEPOINT" + savepoint, std::string(statement.facts.text)}};
  if (statement.kind == Kind::Commit) return {.error = "cannot commit - no transaction is active"};
  if (statement.kind == Kind::Rollback) return {.error = "cannot rollback - no transaction is active"};
  // SQLite may understand a form that the shell does not. Otherwise EXPLAIN, which executes nothing, names the mistake.
  const sql::Verb verb = statement.facts.verb;
  if (statement.kind != Kind::Write || (verb != sql::Verb::Commit && verb != sql::Verb::Rollback)) return {};
  return {.statements = {"EXPLAIN " + std::string(statement.facts.text) + ";"},
          .error = "syntax error at the end of a transaction"};
}

bool DryRun::is_harmless(std::string_view command) {
  static constexpr auto kAllowed = std::to_array<std::string_view>(
      {".activity",  ".backup",    ".bail",    ".blobarray", ".changes",    ".cluster",     ".consistency",
       ".databases", ".dump",      ".exit",    ".expvar",    ".extensions", ".forcewrites", ".freshness",
       ".headers",   ".help",      ".history", ".import",    ".indexes",    ".leader",      ".mode",
       ".nodes",     ".nullvalue", ".once",    ".output",    ".quit",       ".read",        ".ready",
       ".schema",    ".show",      ".status",  ".sync",      ".sysdump",    ".tables",      ".timer",
       ".top",       ".use",       ".users",   ".watch",     "exit",        "quit",         ".slow"});
  return std::ranges::count(kAllowed, command) > 0;
}

std::optional<std::size_t> matching_rollback(std::span<const std::pair<bool, std::string>> scripts, std::size_t begin) {
  session::Nesting nesting;
  for (std::size_t at = begin; at < scripts.size(); ++at) {
    const auto& [is_file, text] = scripts[at];
    // An argument between the two can have transactions of its own, like a file.
    session::Nesting own;
    for (const session::Statement& statement : session::split(is_file ? std::string_view() : text)) {
      if (at > begin && !own.open() && nesting.ends(statement))
        return statement.kind == Kind::Rollback ? std::optional(at) : std::nullopt;
      if (at == begin || statement.kind != Kind::Savepoint) (at == begin ? nesting : own).apply(statement);
    }
    if (own.open() || !nesting.open() || !nesting.savepoints().empty()) break;
  }
  return std::nullopt;
}

}  // namespace rq::shell
