#include "auth/credentials.h"
#include "base/assert.h"
#include "base/go_text.h"
#include "base/hex.h"
#include "command/command.pb.h"
#include "config/flags.h"
#include "fuzz/targets.h"
#include "hrana/baton.h"
#include "hrana/protocol.h"
#include "hrana/steps.h"
#include "http/body_parser.h"
#include "http/idempotency_key.h"
#include "http/request_target.h"
#include "net/search_list.h"
#include "sql/dates.h"
#include "session/dump_filter.h"
#include "sql/statement_facts.h"
#include "sql/test_connection.h"

#include <string>
#include <vector>

namespace rq::fuzz {

void http_target(std::string_view input) {
  const Result<http::Target> target = http::parse_target(input);
  if (!target) return;
  RQ_ASSERT(target->raw_path.empty() ||
            (target->raw_path.data() >= input.data() &&
             target->raw_path.data() + target->raw_path.size() <= input.data() + input.size()) ||
            target->raw_path == "/");
}

void http_body(std::string_view input) {
  for (const bool all : {false, true}) {
    std::string body(input);
    pb::Request request;
    const Result<std::size_t> elements = all ? http::parse_all_statements(body, request)
                                             : http::parse_statements(body, request);
    if (elements) RQ_ASSERT(static_cast<std::size_t>(request.statements_size()) <= *elements);
    if (!elements || !all) continue;
    pb::Request packed;
    RQ_ASSERT(http::parse_all_statements(body.assign(input), packed, http::Packing::Parameters));
    RQ_ASSERT(http::once_of("", "", packed).digest() == http::once_of("", "", request).digest());
  }
}

void hrana_body(std::string_view input) {
  (void)hrana::open_baton(input, 1);
  std::string lines;
  hrana::RowsToLines filter;
  for (const char byte : input) filter({&byte, 1}, lines);
  RQ_ASSERT(lines == hrana::rows_to_lines(input));
  for (const auto form : {hrana::Form::Pipeline, hrana::Form::Cursor, hrana::Form::Execute, hrana::Form::Batch}) {
    const Result<hrana::Body> body = hrana::parse(input, form);
    if (!body) continue;
    for (const hrana::Request& request : body->requests) {
      std::vector<hrana::Outcome> before;
      std::vector<hrana::Text> texts;
      for (const hrana::Step& step : request.steps) {
        before.push_back({.went = hrana::holds(step.condition, before, true) ? hrana::Outcome::Went::Well
                                                                             : hrana::Outcome::Went::Skipped});
        texts.push_back(hrana::examine(step.statement.sql.text ? std::string_view(*step.statement.sql.text) : ""));
        (void)hrana::arguments_of(texts.back(), step.statement);
      }
      for (std::size_t i = 0; i < request.steps.size(); ++i) {
        if (!texts[i].refusal.empty()) continue;
        const hrana::Chain chain = hrana::chain_at(request.steps, texts, i, {});
        RQ_ASSERT(chain.count > 0 && i + chain.count + (chain.guarded ? 1 : 0) <= request.steps.size());
      }
    }
  }
}

// What hrana::Connection relies on.
void hrana_message(std::string_view input) {
  using Type = hrana::Message::Type;
  const Result<hrana::Message> message = hrana::parse_message(input);
  if (!message) return;
  const hrana::Request& request = message->request;
  RQ_ASSERT(message->request_id.has_value() == (message->type != Type::Hello));
  RQ_ASSERT(message->problem.empty() == (message->type != Type::Invalid));
  RQ_ASSERT(request.type != hrana::Request::Type::Close);
  if (message->type == Type::StoreSql || message->type == Type::CloseSql) RQ_ASSERT(request.sql.id);
  if (message->type == Type::StoreSql) RQ_ASSERT(request.sql.text);
  if (message->type == Type::OpenCursor) RQ_ASSERT(request.type == hrana::Request::Type::Batch);
}

void sql_text(std::string_view input) {
  (void)sql::examine(input);
  std::size_t end = 0;
  session::DumpFilter filter;
  sql::StatementScanner scanner(input);
  for (sql::StatementFacts facts; scanner.next(facts);) {
    (void)filter.next(facts);
    if (facts.text.empty()) continue;
    RQ_ASSERT(facts.text.data() >= input.data() + end);  // forward, within the text
    end = static_cast<std::size_t>(facts.text.data() - input.data()) + facts.text.size();
    RQ_ASSERT(end <= input.size());
  }
  std::string out;
  (void)sql::append_date(out, input);
  static const sql::test::Database db;
  const std::string text = "CAST(x'" + hex_of(input) + "' AS TEXT)";
  const std::string lower = db.rows("SELECT unicode_lower(unicode_upper(" + text + "))");
  if (is_utf8(input)) RQ_ASSERT(is_utf8(lower));
  const std::string same =
      db.rows("SELECT unixepoch_us(datetime_us(t)) = t FROM (SELECT unixepoch_us(" + text + ") t)");
  RQ_ASSERT(same == "1" || same.find("() needs a") != std::string::npos);
}

void credentials(std::string_view input) {
  const Result<auth::CredentialStore> store = auth::CredentialStore::parse(std::string(input));
  if (!store) return;
  for (const auth::User* user : {store->find("bob"), store->everybody()})
    if (user != nullptr) (void)user->may("status");
}

// Arguments are separated by NUL bytes, as in /proc/PID/cmdline.
void flags(std::string_view input) {
  std::vector<std::string> words;
  for (std::size_t at = 0; at < input.size() && words.size() < 64;) {
    const std::size_t end = std::min(input.find('\0', at), input.size());
    words.emplace_back(input.substr(at, end - at));
    at = end + 1;
  }
  // The saved text takes the place of any file that -config names, so the input is also read as TOML.
  (void)config::parse({.arguments = words, .environment = {{config::kSavedFileVariable, std::string(input)}}});
  (void)config::parse({.arguments = {"-config", "/fuzz.toml"},
                       .environment = {{config::kSavedFileVariable, std::string(input)}}});
  // And as resolv.conf: no separator or comment may become part of a name.
  const std::vector<std::string> names = net::SearchList({.resolv_conf = std::string(input)}).candidates("db");
  RQ_ASSERT(!names.empty());
  for (const std::string& name : names)
    RQ_ASSERT(name != "db." && name.find_first_of(" \t\r\n#;") == std::string::npos);
}

}  // namespace rq::fuzz
