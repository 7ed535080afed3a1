// What is wrong with a JSON text, in the words of Go's encoding/json: operators know them from rqlite's logs.
#pragma once

#include <rapidjson/document.h>

#include <string>
#include <string_view>

namespace rq {

// After a failed parse, with GetParseError() and GetErrorOffset(): "invalid character 'x' looking for beginning of
// value", "unexpected end of JSON input".
std::string json_problem(std::string_view text, rapidjson::ParseErrorCode code, std::size_t at);
// A value of the wrong type. `into`: "struct field Config.port of type int", "value of type []string".
std::string json_mismatch(const rapidjson::Value& value, const std::string& into);

}  // namespace rq
