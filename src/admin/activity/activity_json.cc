#include "activity/activity_json.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "activity/verdict_rules.h"
#include "base/json_writer.h"

namespace rq::activity {
namespace {

std::string why_silent(const Error& error) {
  if (error.code == Errc::Unsupported) return "it runs an earlier release with the console disabled";
  if (error.code == Errc::NotOpen) return "it is starting or stopping";
  return error.code == Errc::Timeout ? "it did not respond in time" : error.text();
}

std::string nodes_json(const std::vector<Answer>& answers) {
  JsonArray nodes;
  for (const Answer& answer : answers) {
    JsonObject node;
    node.text("id", answer.member.node_id).flag("responded", answer.said.has_value());
    if (!answer.said)
      node.text("error", why_silent(answer.said.error()));
    else if (!answer.said->complete())
      node.text("warning",
                "it runs an earlier release, which reports no transactions and no waiting reads, and "
                "divides the time of a request equally among its statements");
    if (answer.said) node.number_if_any("omitted", answer.said->omitted());
    nodes.add(node);
  }
  return nodes.json();
}

std::string recorders_json(const std::vector<Answer>& answers) {
  JsonArray nodes;
  for (const Answer& answer : answers) {
    JsonObject node;
    node.text("id", answer.member.node_id).flag("responded", answer.said.has_value());
    if (!answer.said)
      node.text("error", why_silent(answer.said.error()));
    else if (!answer.said->has_recorder())
      node.text("error", "it runs an earlier release");
    else
      node.text_if_any("warning", answer.said->record_warning());
    nodes.add(node);
  }
  return nodes.json();
}

// When the oldest of the statistics began, in Unix milliseconds; 0: no member has responded.
std::uint64_t since_of(const std::vector<Answer>& answers) {
  std::int64_t since = 0;
  for (const Answer& answer : answers) {
    const std::int64_t own = answer.said ? answer.said->statements_since_ms() : 0;
    if (own > 0) since = since == 0 ? own : std::min(since, own);
  }
  return static_cast<std::uint64_t>(since);
}

using Row = std::pair<const Answer*, const pb::Running*>;

// All members apply each entry. It is shown once while the leader is at it, since only there can it be canceled.
std::vector<Row> running_of(const std::vector<Answer>& answers) {
  std::vector<Row> rows;
  std::set<std::uint64_t> on_leader;
  for (const Answer& answer : answers) {
    if (!answer.said) continue;
    for (const pb::Running& running : answer.said->running()) {
      rows.emplace_back(&answer, &running);
      if (answer.said->leads() && running.index() != 0) on_leader.insert(running.index());
    }
  }
  std::erase_if(rows,
                [&](const Row& row) { return !row.first->said->leads() && on_leader.contains(row.second->index()); });
  std::ranges::stable_sort(rows, std::ranges::greater(), [](const Row& row) {
    return std::pair(row.second->waits_for().empty(), row.second->since_ms());
  });
  return rows;
}

}  // namespace

std::string id_of(const pb::LookResponse& said, const pb::Running& running) {
  return said.complete() ? running.id() : running.id() + "@" + std::to_string(said.statements_since_ms());
}

std::string activity_json(const std::vector<Answer>& answers) {
  JsonArray statements;
  for (const auto& [answer, running] : running_of(answers)) {
    statements.add(JsonObject()
                       .text("id", id_of(*answer->said, *running))
                       .text("node", answer->member.node_id)
                       .text_if_any("user", running->user())
                       .text("sql", running->text())
                       .text("state", running->waits_for().empty() ? "running" : "waiting")
                       .text_if_any("waits_for", running->waits_for())
                       .number("elapsed_ms", running->since_ms())
                       .number_if_any("index", running->index())
                       .number_if_any("position", running->position())
                       .number_if_any("of", running->of())
                       .flag("can_cancel", running->can_cancel())
                       .text_if_any("cannot_cancel", running->cannot_cancel()));
  }
  JsonArray transactions;
  for (const Answer& answer : answers) {
    if (!answer.said) continue;
    for (const pb::OpenTransaction& open : answer.said->transactions()) {
      transactions.add(JsonObject()
                           .text("id", open.id())
                           .text("node", answer.member.node_id)
                           .text_if_any("user", open.user())
                           .text("sql", open.text())
                           .text("state", open.state())
                           .number("elapsed_ms", open.since_ms())
                           .flag("write_lock", open.write_lock())
                           .flag("row_locks", open.row_locks())
                           .text_if_any("blocked_by", open.blocked_by()));
    }
  }
  return JsonObject()
      .raw("statements", statements.json())
      .raw("transactions", transactions.json())
      .raw("nodes", nodes_json(answers))
      .json();
}

std::string top_json(const std::vector<Answer>& answers, std::size_t rows_max) {
  struct Totals {
    std::uint64_t calls = 0, errors = 0, rows = 0, total_us = 0, p95_us = 0, max_us = 0;
  };
  std::map<std::string, Totals> by_text;
  for (const Answer& answer : answers) {
    if (!answer.said) continue;
    for (const pb::StatementTimes& times : answer.said->statements()) {
      Totals& sum = by_text[times.text()];
      sum.calls += times.calls();
      sum.errors += times.errors();
      sum.rows += times.rows();
      sum.total_us += answer.said->complete() ? times.total_us() : times.mean_us() * times.calls();
      sum.p95_us = std::max(sum.p95_us, times.p95_us());
      sum.max_us = std::max(sum.max_us, times.max_us());
    }
  }
  std::vector<std::pair<std::string, Totals>> sorted(by_text.begin(), by_text.end());
  std::ranges::stable_sort(sorted, std::ranges::greater(), [](const auto& one) { return one.second.total_us; });
  sorted.resize(std::min(sorted.size(), rows_max));
  JsonArray statements;
  for (const auto& [text, sum] : sorted) {
    statements.add(JsonObject()
                       .text("sql", text)
                       .number("calls", sum.calls)
                       .number("errors", sum.errors)
                       .number("rows", sum.rows)
                       .number("total_us", sum.total_us)
                       .number("mean_us", sum.total_us / std::max<std::uint64_t>(sum.calls, 1))
                       .number("p95_us", sum.p95_us)
                       .number("max_us", sum.max_us));
  }
  return JsonObject()
      .number("since", since_of(answers))
      .raw("statements", statements.json())
      .raw("nodes", nodes_json(answers))
      .json();
}

std::string slow_json(const std::vector<Answer>& answers, const pb::Period& period, bool may_read_schema) {
  std::vector<pb::Workload> copies;
  Reporters reporters;
  for (const Answer& answer : answers) {
    if (answer.said) copies.insert(copies.end(), answer.said->recorded().begin(), answer.said->recorded().end());
    reporters.silent += answer.said ? 0 : 1;
    reporters.with_outages += answer.said && answer.said->records_outages() ? 1 : 0;
  }
  const std::vector<pb::Workload> workloads = best_copies(copies);
  Verdict verdict = verdict_of(workloads, period, reporters);
  JsonArray causes, disks, timeline;
  for (auto& [expense, kind, summary, advice] : verdict.causes) {
    if (!may_read_schema && !expense.indexes().empty()) {
      expense.clear_indexes();
      advice += "; seeing its definition requires the query permission";
    }
    causes.add(JsonObject()
                   .text("kind", kind)
                   .flag("problem", expense.is_problem())
                   .number("cost_us", cost_us(expense))
                   .text("summary", summary)
                   .text_if_any("advice", advice)
                   .text_if_any("user", expense.user())
                   .raw("nodes", json_strings(expense.nodes()))
                   .number("first", expense.first_ms())
                   .number("last", expense.last_ms())
                   .raw("statements", json_strings(expense.statements()))
                   .raw("indexes", json_strings(expense.indexes()))
                   .text_if_any("plan", expense.plan()));
  }
  for (const pb::Workload& one : workloads)
    disks.add(JsonObject().text("node", one.node()).number("syncs", one.syncs()).number("total_us", one.sync_us()));
  for (std::size_t i = 0; i < verdict.lost_us.size(); ++i)
    timeline.add(JsonObject().number("lost_us", verdict.lost_us[i]).number("ordinary_us", verdict.ordinary_us[i]));
  return JsonObject()
      .text("verdict", verdict.text)
      .number("from", period.from_ms())
      .number("to", period.to_ms())
      .raw("causes", causes.json())
      .number("step_ms", verdict.step_ms)
      .raw("timeline", timeline.json())
      .raw("disks", disks.json())
      .raw("nodes", recorders_json(answers))
      .json();
}

std::string slow_log_json(const std::vector<Answer>& answers) {
  return JsonObject().raw("nodes", recorders_json(answers)).json();
}

std::string console_json(const std::vector<Answer>& answers) {
  JsonArray statements;
  for (const Answer& answer : answers) {
    if (!answer.said) continue;
    for (const pb::StatementTimes& times : answer.said->statements()) {
      statements.add(JsonObject()
                         .text("text", times.text())
                         .text("kind", times.kind())
                         .text("node", answer.member.node_id)
                         .number("calls", times.calls())
                         .number("errors", times.errors())
                         .number("rows", times.rows())
                         .number("mean_us", times.mean_us())
                         .number("p95_us", times.p95_us())
                         .number("max_us", times.max_us()));
    }
  }
  JsonArray rows;
  for (const auto& [answer, running] : running_of(answers)) {
    rows.add(JsonObject()
                 .text("id", running->id())
                 .text("node", answer->member.node_id)
                 .text("text", running->text())
                 .text_if_any("user", running->user())
                 .number("since_ms", running->since_ms())
                 .flag("can_cancel", running->can_cancel()));
  }
  return JsonObject()
      .number("since", since_of(answers))
      .raw("statements", statements.json())
      .raw("running", rows.json())
      .json();
}

}  // namespace rq::activity
