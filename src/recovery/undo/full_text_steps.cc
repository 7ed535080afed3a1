// Full-text indexes are changed through their virtual tables, because later writes merge the segments in their shadow
// tables. One that stores its content is an ordinary TableChange; this file handles external content and options.
#include "undo/steps.h"

namespace rq::undo {
namespace {

Result<bool> matches_content(Workspace& workspace, const Object& index, const char* state) {
  const Result<> checked = workspace.run(compose(index.module == "fts5"
                                                     ? "INSERT INTO $1($2, rank) VALUES('integrity-check', 1)"
                                                     : "INSERT INTO $1($2) VALUES('integrity-check')",
                                                 {index.in(state), quoted_name(index.name)}));
  if (checked || checked.error().code == Errc::Corrupt || checked.error().code == Errc::Sql) return checked.has_value();
  return fail(checked.error());
}

// Does what the content table's triggers would have done.
void add_index_updates(const Object& index, const TableChange& content, Phases& phases) {
  const std::string target = index.in(kPresent), names = column_list(index.columns);
  Columns source = index.columns;
  source.front().name = index.arguments.contains("content_rowid") ? index.argument("content_rowid") : "rowid";
  const auto from = [](const StagedRows& rows) { return rows.table.in(kPresent) + " t WHERE " + rows.selects("1"); };
  const auto count = [&](const StagedRows& rows) { return "(SELECT count(*) FROM " + from(rows) + ")"; };
  const std::string values = column_list(source, "t.");
  phases.prepare.push_back(
      {.sql = compose(index.module == "fts5" ? "INSERT INTO $1($2, $3) SELECT 'delete', $4 FROM $5"
                                             : "DELETE FROM $1 WHERE docid IN (SELECT rowid FROM $5)",
                      {target, quoted_name(index.name), names, values, from(content.new_rows)}),
       .changes = count(content.new_rows)});
  phases.finish.push_back(
      {.sql = compose("INSERT INTO $1($2) SELECT $3 FROM $4", {target, names, values, from(content.old_rows)}),
       .changes = count(content.old_rows)});
}

Result<> maintain_index(Workspace& workspace, const Plan& plan, const Object& index, Phases& phases) {
  const bool created = plan.create.find(index) != nullptr, existed = plan.before.has_same(index);
  RQ_TRY(const bool written, existed && !created ? contents_differ(workspace, index) : Result<bool>(created));
  const TableChange* const content = plan.change_of(index.argument("content"));
  const Object* const source = plan.resulting(index.argument("content"));
  if ((!written || plan.has_runs) && content == nullptr && (source == nullptr || source->type != "view")) return {};
  RQ_TRY(const bool matched, existed ? matches_content(workspace, index, kBefore) : Result<bool>(true));
  RQ_TRY(const bool matches, created ? Result<bool>(true) : matches_content(workspace, index, kPresent));
  const bool replaced = content != nullptr && !content->keeps_table();
  if (!matched || (!matches && !replaced)) {
    if (!written) return {};
    return refuse("the full-text index " + index.name + " does not match its content table; name the index in " +
                  "-skip-tables, and update it yourself");
  }
  if (!created && !replaced && content != nullptr)
    add_index_updates(index, *content, phases);
  else if (written || replaced || !existed)
    phases.finish.push_back(
        {.sql = compose("INSERT INTO $1($2) VALUES('rebuild')", {index.in(kPresent), quoted_name(index.name)}),
         .changes = "1"});
  return {};
}

// FTS5 stores options such as the ranking function in a shadow table.
Result<> restore_options(Workspace& workspace, const Plan& plan, const Object& index, Phases& phases) {
  const auto query = [&](const char* state) {
    return compose("SELECT k, v FROM $1.$2 WHERE k <> 'version'", {state, quoted_name(index.name + "_config")});
  };
  if (plan.create.find(index) != nullptr)
    return workspace.literal_rows(query(kBefore), [&](std::string_view values) {
      phases.finish.push_back(
          {.sql = compose("INSERT INTO $1($2, rank) VALUES($3)", {index.in(kPresent), quoted_name(index.name), values}),
           .changes = "1"});
      return Result<>();
    });
  RQ_TRY(const auto before, workspace.rows(query(kBefore)));
  RQ_TRY(const auto after, workspace.rows(query(kAfter)));
  if (before == after) return {};
  return refuse("it changed the options of the full-text index " + index.name + "; set them again yourself");
}

}  // namespace

Result<> add_full_text_steps(Workspace& workspace, const Plan& plan, Phases& phases) {
  for (const Object& index : plan.before.objects)
    if (index.module == "fts5" && !plan.skips(index.name)) RQ_CHECK(restore_options(workspace, plan, index, phases));
  for (const Schema* const schema : {&plan.present, &plan.create})
    for (const Object& index : schema->objects)
      if (index.storage == Storage::ExternalIndex && plan.resulting(index.name) == &index && !plan.skips(index.name))
        RQ_CHECK(maintain_index(workspace, plan, index, phases));
  return {};
}

}  // namespace rq::undo
