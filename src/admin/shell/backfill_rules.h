// Decides whether a statement changes the same rows in batches as it does when it runs once. Pure.
//
// It does if its range assigns each row to exactly one batch, and no batch changes what a later one reads. The decision
// rests on the text of the statement and the schema, and a statement that it does not understand is not split.
// The Python driver has the same rules in its backfill_rules.py; tests/shell/backfill_test.py checks both with SQLite.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace rq::shell {

struct SchemaFact {
  std::string kind, name, text;
};
// Its parameter is a table, and its rows are SchemaFacts.
std::string_view backfill_schema_query();

inline constexpr std::string_view kRowid = "rowid";

struct BackfillPlan {
  std::string key;       // the column of the range; kRowid also for its aliases, and if there is none
  std::string obstacle;  // why the statement must run as one batch; empty: it can be split
};
// `target_facts` are those of changed_table(statement).
BackfillPlan plan_backfill(std::string_view table, std::string_view statement, std::vector<SchemaFact> facts,
                           std::vector<SchemaFact> target_facts = {});
std::string changed_table(std::string_view statement);  // empty: none

}  // namespace rq::shell
