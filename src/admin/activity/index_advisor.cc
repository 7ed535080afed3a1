#include "activity/index_advisor.h"

#include <set>
#include <utility>

#include "base/letters.h"
#include "sql/additions.h"
#include "sql/captured_tables.h"

namespace rq::activity {
namespace {

using Texts = std::vector<std::string>;

constexpr std::size_t kColumnsMax = 4;  // of one index

Result<Texts> column_of(sql::Connection& connection, const std::string& sql, int column = 0) {
  RQ_TRY(sql::Statement statement, connection.prepare(sql, sql::Connection::Reuse::Fresh));
  Texts out;
  int code = SQLITE_DONE;
  while (!statement.empty() && (code = statement.step()) == SQLITE_ROW) out.emplace_back(statement.text(column));
  if (code != SQLITE_DONE) return fail(connection.error(code));
  return out;
}

struct ColumnsRead final : sql::Authorizer {
  int authorize(sql::Connection& /*connection*/, int action, const char* table, const char* column,
                const char* /*schema*/, const char* /*trigger*/) override {
    if (action == SQLITE_READ && table != nullptr && column != nullptr && *column != '\0') all.emplace(table, column);
    return SQLITE_OK;
  }
  std::set<std::pair<std::string, std::string>> all;
};

struct Candidate {
  std::string table, terms, label;  // `terms` is SQL, and `label` the same for the index's name
  std::set<std::string> columns = {label};
};
using Candidates = std::vector<Candidate>;

struct PlanCost {                                        // lower is better, in this order
  int scans = 0, equalities = 0, sorts = 0, ranges = 0;  // the terms that the candidates serve count negatively
  auto operator<=>(const PlanCost&) const = default;
};

class IndexTrials {
 public:
  IndexTrials(sql::Connection& copy, const std::string& sql, const AdviceOptions& options)
      : copy_(copy), explain_("EXPLAIN QUERY PLAN " + sql), text_(lower_case(sql)), options_(options) {}

  Result<Texts> advise() {
    RQ_TRY(const Candidates columns, single_columns());
    RQ_TRY(const Trial before, run({}));
    // All together, because a join or an OR can need two indexes before it uses either.
    RQ_TRY(const Trial all, run(columns));
    RQ_TRY(Trial best, run(all.used));
    for (std::size_t i = 0; i < best.used.size(); ++i) RQ_CHECK(widen(best, i, columns));
    for (std::size_t i = best.used.size(); i-- > 0;) {
      Candidates others = best.used;
      if (i >= others.size()) continue;
      others.erase(others.begin() + static_cast<std::ptrdiff_t>(i));
      RQ_TRY(Trial without, run(others));
      if (!saves_work(best.cost, without.cost)) best = std::move(without);
    }
    return saves_work(best.cost, before.cost) ? best.statements : Texts();
  }

 private:
  struct Trial {
    PlanCost cost;
    Candidates used;
    Texts statements;  // that create them
  };

  // Without a LIMIT, an index that only provides the order still reads every row.
  [[nodiscard]] bool saves_work(const PlanCost& with, const PlanCost& without) const {
    return with.scans < without.scans || (with.scans == without.scans && with.sorts < without.sorts && has("limit"));
  }
  [[nodiscard]] bool has(const char* word) const { return text_.find(word) != std::string::npos; }

  Result<Candidates> single_columns() {
    ColumnsRead read;
    copy_.set_observer(&read);
    const Result<Texts> compiled = column_of(copy_, explain_);
    copy_.set_observer(nullptr);
    RQ_CHECK(compiled);
    Candidates out;
    for (const auto& [table, column] : read.all) {
      if (column == "ROWID") continue;
      if (has("nocase") || has("like")) out.push_back({table, sql::quoted_name(column) + " COLLATE NOCASE", column});
      out.push_back({table, sql::quoted_name(column), column});  // the planner prefers the later of two equal indexes
    }
    return out;
  }

  // Appends columns to one index for as long as the plan gains from them.
  Result<> widen(Trial& best, std::size_t index, const Candidates& columns) {
    for (bool has_grown = true; std::exchange(has_grown, false) && best.used[index].columns.size() < kColumnsMax;) {
      const Candidates base = best.used;
      for (const Candidate& column : columns) {
        if (column.table != base[index].table || base[index].columns.contains(column.label)) continue;
        Candidates wider = base;
        wider[index].terms += ", " + column.terms;
        wider[index].label += "_" + column.label;
        wider[index].columns.insert(column.label);
        RQ_TRY(Trial trial, run(wider));
        if (trial.cost >= best.cost || trial.used.size() != base.size()) continue;
        best = std::move(trial);
        has_grown = true;
      }
    }
    return {};
  }

  // Returns the name and the statement. Errors: a view or a virtual table can have no index.
  Result<std::pair<std::string, std::string>> create(const Candidate& index) {
    constexpr int kNamesTried = 9;
    for (int number = 1; number <= kNamesTried; ++number) {
      const std::string name = index.table + "_" + index.label + "_idx" + (number == 1 ? "" : std::to_string(number));
      const std::string statement = "CREATE INDEX " + sql::quoted_name(name) + " ON " + sql::quoted_name(index.table) +
                                    " (" + index.terms + ");";
      if (copy_.run(statement.c_str())) return std::pair(name, statement);
    }
    return fail(Errc::Sql);
  }

  Result<Trial> run(const Candidates& candidates) {
    RQ_CHECK(copy_.run("BEGIN"));
    std::vector<Result<std::pair<std::string, std::string>>> created;
    for (const Candidate& index : candidates) {
      if (options_.clock.now() >= options_.deadline) return fail(Errc::Timeout);
      created.push_back(create(index));
    }
    RQ_TRY(const Texts plan, column_of(copy_, explain_, 3));
    // A rollback would make SQLite parse the whole schema again.
    for (const auto& index : created)
      if (index) RQ_CHECK(copy_.run(("DROP INDEX " + sql::quoted_name(index->first)).c_str()));
    RQ_CHECK(copy_.run("COMMIT"));
    Trial out;
    for (const std::string& step : plan) {
      const auto says = [&step](const char* words) { return step.find(words) != std::string::npos; };
      out.cost.scans += step.starts_with("SCAN ") || says(" USING AUTOMATIC ") ? 1 : 0;
      out.cost.sorts += step.starts_with("USE TEMP B-TREE") && says("ORDER BY") ? 1 : 0;
    }
    for (std::size_t i = 0; i < created.size(); ++i) {
      if (!created[i] || !count_uses(plan, created[i]->first, out.cost)) continue;
      out.used.push_back(candidates[i]);
      out.statements.push_back(created[i]->second);
    }
    return out;
  }

  // A step reads like `SEARCH t USING INDEX name (a=? AND b>?)`.
  static bool count_uses(const Texts& plan, const std::string& index, PlanCost& cost) {
    bool is_used = false;
    for (const std::string& step : plan) {
      std::size_t at = (step + " ").find(" INDEX " + index + " ");
      is_used |= at != std::string::npos;
      while ((at = step.find('?', at)) != std::string::npos) --(step[at++ - 1] == '=' ? cost.equalities : cost.ranges);
    }
    return is_used;
  }

  sql::Connection& copy_;  // outlives this, as does options_
  const std::string explain_, text_;
  const AdviceOptions& options_;
};

}  // namespace

Result<Texts> schema_script(sql::Connection& database) {
  RQ_TRY(Texts script, column_of(database,
                                 "SELECT sql FROM sqlite_schema WHERE sql LIKE 'CREATE %' "
                                 "ORDER BY type <> 'table', type = 'trigger', sql NOT LIKE 'CREATE VIRTUAL %'"));
  const Result<Texts> statistics = column_of(
      database, "SELECT format('INSERT INTO sqlite_stat1 VALUES(%Q, %Q, %Q)', tbl, idx, stat) FROM sqlite_stat1");
  if (!statistics) return script;
  script.emplace_back("ANALYZE sqlite_schema");  // creates the table
  script.insert(script.end(), statistics->begin(), statistics->end());
  script.emplace_back("ANALYZE sqlite_schema");  // loads it
  return script;
}

Result<Texts> advise_indexes(const Texts& schema, const std::string& sql, const AdviceOptions& options) {
  RQ_TRY(const auto copy, sql::Connection::open(sql::Purpose::Scratch, {.foreign_keys = options.foreign_keys}));
  copy->additions().offer(sql::Additions::Offer::All);
  sqlite3_db_config(copy->handle(), SQLITE_DBCONFIG_TRIGGER_EQP, 1, nullptr);
  RQ_CHECK(copy->run("PRAGMA page_size=512"));  // each table and index takes a page
  for (const std::string& statement : schema) {
    if (options.clock.now() >= options.deadline) return fail(Errc::Timeout);
    (void)column_of(*copy, statement);  // shadow tables exist already, and what needs an extension may not matter
  }
  return IndexTrials(*copy, sql, options).advise();
}

}  // namespace rq::activity
