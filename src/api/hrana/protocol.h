// Parses the bodies of Hrana over HTTP and the messages of Hrana over WebSocket (docs/reference/hrana.md). Fields that
// are absent or null have their defaults; unknown ones are ignored. Pure.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "command/command.pb.h"

namespace rq::hrana {

// When a step of a batch runs; steps are those before it.
struct Condition {
  enum class Kind : std::uint8_t { Ok, Error, Not, And, Or, IsAutocommit } kind = Kind::Ok;
  std::size_t step = 0;          // Ok, Error
  std::vector<Condition> parts;  // Not (one), And, Or
};

// A text, or the number under which the stream keeps it.
struct Sql {
  std::optional<std::string> text;
  std::optional<std::int32_t> id;
};

struct Statement {
  Sql sql;
  google::protobuf::RepeatedPtrField<pb::Parameter> parameters;  // those without a name first
  bool want_rows = true;
};

struct Step {
  std::optional<Condition> condition;
  Statement statement;
};

struct Request {
  enum class Type : std::uint8_t {
    Execute,  // one step
    Batch,
    Sequence,
    Describe,
    StoreSql,  // sql.id and sql.text
    CloseSql,
    GetAutocommit,
    Close,
  } type = Type::Execute;
  std::vector<Step> steps;
  Sql sql;  // of all others
};

// The names in the protocol, in the order of Request::Type.
inline constexpr auto kRequestNames = std::to_array<std::string_view>(
    {"execute", "batch", "sequence", "describe", "store_sql", "close_sql", "get_autocommit", "close"});
static_assert(kRequestNames.size() == static_cast<std::size_t>(Request::Type::Close) + 1);

struct Body {
  std::string baton;  // empty: a new stream
  std::vector<Request> requests;
};

// What a path takes: /v2/pipeline and /v3/pipeline; /v3/cursor; /v1/execute; /v1/batch. The latter three give one
// request.
enum class Form : std::uint8_t { Pipeline, Cursor, Execute, Batch };

struct Path {
  std::string_view path;
  Form form;
  int version;
};
inline constexpr Path kPaths[] = {
    {"/v2/pipeline", Form::Pipeline, 2}, {"/v3/pipeline", Form::Pipeline, 3}, {"/v3/cursor", Form::Cursor, 3},
    {"/v1/execute", Form::Execute, 1},   {"/v1/batch", Form::Batch, 1},
};

// Errc::BadRequest with the text for the client: nothing of the body is to be run.
Result<Body> parse(std::string_view body, Form form);

// A message from a WebSocket client.
struct Message {
  enum class Type : std::uint8_t {
    Hello,
    Invalid,  // a request that has an ID, so that it can get an error response
    OpenStream,
    CloseStream,
    StoreSql,
    CloseSql,
    Run,  // execute, batch, sequence, describe or get_autocommit
    OpenCursor,
    FetchCursor,
    CloseCursor,
  } type = Type::Hello;
  std::optional<std::int32_t> request_id;  // absent in Hello
  std::int32_t stream_id = 0, cursor_id = 0;
  std::uint32_t max_count = 0;  // FetchCursor
  Request request;              // StoreSql, CloseSql, Run; a batch for OpenCursor
  std::string token;            // Hello; empty: none
  std::string problem;          // Invalid
};

// Errc::BadRequest with the text for the client: it is neither a hello nor a request with an ID.
Result<Message> parse_message(std::string_view text);

inline constexpr std::size_t kConditionDepthMax = 64;

}  // namespace rq::hrana
