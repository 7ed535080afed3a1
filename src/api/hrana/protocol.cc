#include "hrana/protocol.h"

#include <rapidjson/document.h>

#include <algorithm>
#include <charconv>
#include <limits>
#include <string_view>

#include "base/go_json.h"
#include "base/go_text.h"

namespace rq::hrana {
namespace {

using Json = rapidjson::Value;

std::unexpected<Error> wrong(std::string text) { return fail(Errc::BadRequest, std::move(text)); }

// Null where it is absent or null.
const Json* member(const Json& object, const char* name) {
  const auto at = object.FindMember(name);
  return at == object.MemberEnd() || at->value.IsNull() ? nullptr : &at->value;
}

std::string_view text_of(const Json& value) { return {value.GetString(), value.GetStringLength()}; }

Result<std::optional<std::string>> text_in(const Json& object, const char* name) {
  const Json* const value = member(object, name);
  if (value == nullptr) return std::optional<std::string>();
  if (!value->IsString()) return wrong(std::string(name) + " is not a string");
  return std::optional<std::string>(text_of(*value));
}

Result<const Json*> list_in(const Json& object, const char* name) {
  const Json* const value = member(object, name);
  if (value != nullptr && !value->IsArray()) return wrong(std::string(name) + " is not an array");
  return value;
}

Result<std::string_view> type_of(const Json& object, std::string_view what) {
  const Json* const type = object.IsObject() ? member(object, "type") : nullptr;
  if (type == nullptr || !type->IsString()) return wrong(std::string(what) + " has no type");
  return text_of(*type);
}

Result<> read_value(const Json& json, pb::Value& out) {
  RQ_TRY(const std::string_view type, type_of(json, "a value"));
  if (type == "null") return {};
  const Json* const value = member(json, type == "blob" ? "base64" : "value");
  const auto is_no = [&] { return wrong("a value of type " + std::string(type) + " has invalid content"); };
  if (type != "integer" && type != "float" && type != "text" && type != "blob")
    return wrong("unknown value type \"" + std::string(type) + "\"");
  if (value == nullptr) return is_no();
  if (type == "integer") {
    std::int64_t number = 0;
    if (value->IsString()) {
      const std::string_view text = text_of(*value);
      const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
      if (error == std::errc::result_out_of_range)
        return wrong("integer " + std::string(text) + " does not fit in 64 bits");
      if (error != std::errc() || end != text.data() + text.size() || text.empty()) return is_no();
    } else if (value->IsInt64()) {
      number = value->GetInt64();
    } else {
      return is_no();
    }
    out.set_integer(number);
    return {};
  }
  if (type == "float") {
    if (!value->IsNumber()) return is_no();
    out.set_real(value->GetDouble());
    return {};
  }
  if (!value->IsString()) return is_no();
  if (type == "text") {
    out.set_text(value->GetString(), value->GetStringLength());
    return {};
  }
  std::optional<std::string> bytes = decode_any_base64(text_of(*value));
  if (!bytes) return wrong("a blob is not valid base64");
  out.set_blob(*std::move(bytes));
  return {};
}

Result<std::optional<std::int32_t>> id_in(const Json& object) {
  const Json* const value = member(object, "sql_id");
  if (value == nullptr) return std::optional<std::int32_t>();
  if (!value->IsInt()) return wrong("sql_id must be a 32-bit integer");
  return std::optional<std::int32_t>(value->GetInt());
}

Result<Sql> read_sql(const Json& object) {
  Sql sql;
  RQ_TRY(sql.text, text_in(object, "sql"));
  RQ_TRY(sql.id, id_in(object));
  return sql;
}

Result<Sql> read_one_sql(const Json& object) {
  RQ_TRY(Sql sql, read_sql(object));
  if (sql.text.has_value() == sql.id.has_value()) return wrong("a statement must have exactly one of sql and sql_id");
  return sql;
}

Result<Statement> read_statement(const Json* json) {
  if (json == nullptr || !json->IsObject()) return wrong("the request has no stmt");
  Statement out;
  RQ_TRY(out.sql, read_one_sql(*json));
  if (const Json* const want = member(*json, "want_rows")) {
    if (!want->IsBool()) return wrong("want_rows must be a boolean");
    out.want_rows = want->GetBool();
  }
  RQ_TRY(const Json* const places, list_in(*json, "args"));
  if (places != nullptr)
    for (const Json& value : places->GetArray()) RQ_CHECK(read_value(value, *out.parameters.Add()->mutable_value()));
  RQ_TRY(const Json* const named, list_in(*json, "named_args"));
  if (named == nullptr) return out;
  for (const Json& parameter : named->GetArray()) {
    if (!parameter.IsObject()) return wrong("an element of named_args is not an object");
    RQ_TRY(const std::optional<std::string> name, text_in(parameter, "name"));
    const Json* const value = member(parameter, "value");
    if (!name || name->empty() || value == nullptr) return wrong("an element of named_args has no name or no value");
    pb::Parameter& added = *out.parameters.Add();
    added.set_name(*name);
    RQ_CHECK(read_value(*value, *added.mutable_value()));
  }
  return out;
}

Result<Condition> read_condition(const Json& json, std::size_t step, std::size_t depth) {
  if (depth > kConditionDepthMax) return wrong("a condition is nested too deeply");
  RQ_TRY(const std::string_view type, type_of(json, "a condition"));
  if (type == "is_autocommit") return Condition{.kind = Condition::Kind::IsAutocommit};
  if (type == "ok" || type == "error") {
    const Json* const other = member(json, "step");
    if (other == nullptr || !other->IsUint64() || other->GetUint64() >= step)
      return wrong("the condition of step " + std::to_string(step) + " does not refer to an earlier step");
    return Condition{.kind = type == "ok" ? Condition::Kind::Ok : Condition::Kind::Error,
                     .step = static_cast<std::size_t>(other->GetUint64())};
  }
  if (type == "not") {
    const Json* const inner = member(json, "cond");
    if (inner == nullptr) return wrong("a condition `not` without cond");
    RQ_TRY(Condition part, read_condition(*inner, step, depth + 1));
    Condition out{.kind = Condition::Kind::Not};
    out.parts.push_back(std::move(part));
    return out;
  }
  if (type != "and" && type != "or") return wrong("unknown condition type \"" + std::string(type) + "\"");
  Condition out{.kind = type == "and" ? Condition::Kind::And : Condition::Kind::Or};
  RQ_TRY(const Json* const parts, list_in(json, "conds"));
  if (parts == nullptr) return wrong("a condition `" + std::string(type) + "` without conds");
  for (const Json& inner : parts->GetArray()) {
    RQ_TRY(Condition part, read_condition(inner, step, depth + 1));
    out.parts.push_back(std::move(part));
  }
  return out;
}

Result<std::vector<Step>> read_steps(const Json* batch) {
  if (batch == nullptr || !batch->IsObject()) return wrong("the request has no batch");
  RQ_TRY(const Json* const steps, list_in(*batch, "steps"));
  if (steps == nullptr) return wrong("the batch has no steps");
  std::vector<Step> out;
  out.reserve(steps->Size());
  for (const Json& json : steps->GetArray()) {
    if (!json.IsObject()) return wrong("a step is not an object");
    Step step;
    if (const Json* const condition = member(json, "condition")) {
      RQ_TRY(step.condition, read_condition(*condition, out.size(), 0));
    }
    RQ_TRY(step.statement, read_statement(member(json, "stmt")));
    out.push_back(std::move(step));
  }
  return out;
}

Result<Request> read_request(const Json& json) {
  RQ_TRY(const std::string_view name, type_of(json, "a request"));
  const auto at = std::ranges::find(kRequestNames, name);
  if (at == kRequestNames.end()) return wrong("unknown request type \"" + std::string(name) + "\"");
  Request out{.type = static_cast<Request::Type>(at - kRequestNames.begin())};
  switch (out.type) {
    case Request::Type::Execute: {
      RQ_TRY(Statement statement, read_statement(member(json, "stmt")));
      out.steps.push_back({.condition = {}, .statement = std::move(statement)});
      break;
    }
    case Request::Type::Batch: {
      RQ_TRY(out.steps, read_steps(member(json, "batch")));
      break;
    }
    case Request::Type::Sequence:
    case Request::Type::Describe: {
      RQ_TRY(out.sql, read_one_sql(json));
      break;
    }
    case Request::Type::StoreSql:
    case Request::Type::CloseSql: {
      RQ_TRY(out.sql, read_sql(json));
      if (!out.sql.id) return wrong(std::string(name) + " without sql_id");
      if (out.type == Request::Type::StoreSql && !out.sql.text) return wrong("store_sql without sql");
      break;
    }
    case Request::Type::GetAutocommit:
    case Request::Type::Close:
      break;
  }
  return out;
}

Result<> read_json(std::string_view text, rapidjson::Document& json) {
  // Nesting takes no stack; numbers to the last bit.
  json.Parse<rapidjson::kParseIterativeFlag | rapidjson::kParseFullPrecisionFlag>(text.data(), text.size());
  if (json.HasParseError())
    return wrong("invalid JSON: " + json_problem(text, json.GetParseError(), json.GetErrorOffset()));
  return {};
}

Result<std::int32_t> required_id(const Json& object, const char* name) {
  const Json* const value = member(object, name);
  if (value == nullptr || !value->IsInt()) return wrong(std::string(name) + " must be a 32-bit integer");
  return value->GetInt();
}

Result<> read_socket_request(const Json* json, Message& out) {
  using enum Message::Type;
  if (json == nullptr) return wrong("the message has no request");
  RQ_TRY(const std::string_view name, type_of(*json, "a request"));
  if (name == "close") return wrong("use close_stream to close a stream of a WebSocket");
  out.type = name == "open_stream"    ? OpenStream
             : name == "close_stream" ? CloseStream
             : name == "store_sql"    ? StoreSql
             : name == "close_sql"    ? CloseSql
             : name == "open_cursor"  ? OpenCursor
             : name == "fetch_cursor" ? FetchCursor
             : name == "close_cursor" ? CloseCursor
                                      : Run;
  if (out.type == Run || out.type == StoreSql || out.type == CloseSql) {
    RQ_TRY(out.request, read_request(*json));
  }
  if (out.type == Run || out.type == OpenStream || out.type == CloseStream || out.type == OpenCursor) {
    RQ_TRY(out.stream_id, required_id(*json, "stream_id"));
  }
  if (out.type == OpenCursor || out.type == FetchCursor || out.type == CloseCursor) {
    RQ_TRY(out.cursor_id, required_id(*json, "cursor_id"));
  }
  if (out.type == OpenCursor) {
    out.request.type = Request::Type::Batch;
    RQ_TRY(out.request.steps, read_steps(member(*json, "batch")));
  }
  if (out.type == FetchCursor) {
    const Json* const count = member(*json, "max_count");
    if (count == nullptr || !count->IsUint()) return wrong("max_count must be an unsigned 32-bit integer");
    out.max_count = count->GetUint();
  }
  return {};
}

}  // namespace

Result<Message> parse_message(std::string_view text) {
  rapidjson::Document json;
  RQ_CHECK(read_json(text, json));
  RQ_TRY(const std::string_view type, type_of(json, "the message"));
  if (type == "hello") {
    RQ_TRY(std::optional<std::string> token, text_in(json, "jwt"));
    return Message{.token = std::move(token).value_or("")};
  }
  if (type != "request") return wrong("unknown message type \"" + std::string(type) + "\"");
  Message out;
  RQ_TRY(out.request_id, required_id(json, "request_id"));
  if (const Result<> read = read_socket_request(member(json, "request"), out); !read)
    return Message{.type = Message::Type::Invalid, .request_id = out.request_id, .problem = read.error().text()};
  return out;
}

Result<Body> parse(std::string_view body, Form form) {
  rapidjson::Document json;
  RQ_CHECK(read_json(body, json));
  if (!json.IsObject()) return wrong("the body is not a JSON object");
  Body out;
  if (form == Form::Pipeline || form == Form::Cursor) {
    RQ_TRY(std::optional<std::string> baton, text_in(json, "baton"));
    out.baton = std::move(baton).value_or("");
  }
  switch (form) {
    case Form::Pipeline: {
      RQ_TRY(const Json* const requests, list_in(json, "requests"));
      if (requests == nullptr) return wrong("the body has no requests");
      for (const Json& request : requests->GetArray()) {
        RQ_TRY(Request read, read_request(request));
        out.requests.push_back(std::move(read));
      }
      break;
    }
    case Form::Execute: {
      RQ_TRY(Statement statement, read_statement(member(json, "stmt")));
      Request request{.type = Request::Type::Execute};
      request.steps.push_back({.condition = {}, .statement = std::move(statement)});
      out.requests.push_back(std::move(request));
      break;
    }
    case Form::Cursor:
    case Form::Batch: {
      Request request{.type = Request::Type::Batch};
      RQ_TRY(request.steps, read_steps(member(json, "batch")));
      out.requests.push_back(std::move(request));
      break;
    }
  }
  return out;
}

}  // namespace rq::hrana
