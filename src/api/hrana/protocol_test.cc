#include "hrana/protocol.h"

#include <gtest/gtest.h>

namespace rq::hrana {
namespace {

std::string error_of(std::string_view body, Form form = Form::Pipeline) {
  const Result<Body> read = parse(body, form);
  return read ? "" : read.error().text();
}

std::string with_value(const std::string& value) {
  return R"({"requests":[{"type":"execute","stmt":{"sql":"S","args":[)" + value + "]}}]}";
}

TEST(HranaProtocol, AcceptsAByteOrderMarkAndNamesTheCharacterThatWasSent) {
  EXPECT_EQ(error_of("\xef\xbb\xbf{\"requests\":[]}"), "");
  EXPECT_NE(error_of(R"({"a\n\u00e9":"b"x})").find("invalid character 'x'"), std::string::npos);
}

TEST(HranaProtocol, ReadsWhatClientsSend) {
  std::string body = R"({"baton":null,"unknown":[{}],"requests":[
    {"type":"execute","stmt":{"sql":"S","args":[{"type":"integer","value":"-9223372036854775808"},
      {"type":"float","value":2},
      {"type":"text","value":"é\u0000"},{"type":"blob","base64":"AP8"},{"type":"blob","base64":"AP8="},{"type":"null"}],
      "named_args":[{"name":":a","value":{"type":"float","value":0.1}}],"want_rows":false,"replication_index":7}},
    {"type":"store_sql","sql_id":-1,"sql":"T"},{"type":"sequence","sql_id":-1},{"type":"close"}]})";
  const Result<Body> read = parse(body, Form::Pipeline);
  ASSERT_TRUE(read) << read.error().text();
  EXPECT_EQ(read->baton, "");
  ASSERT_EQ(read->requests.size(), 4u);
  const Statement& statement = read->requests[0].steps.at(0).statement;
  EXPECT_FALSE(statement.want_rows);
  ASSERT_EQ(statement.parameters.size(), 7);
  EXPECT_EQ(statement.parameters[0].value().integer(), INT64_MIN);
  EXPECT_EQ(statement.parameters[1].value().kind_case(), pb::Value::kReal);
  EXPECT_EQ(statement.parameters[2].value().text(), std::string("é\0", 3));
  EXPECT_EQ(statement.parameters[3].value().blob(), std::string("\0\xff", 2));
  EXPECT_EQ(statement.parameters[4].value().blob(), std::string("\0\xff", 2));
  EXPECT_EQ(statement.parameters[5].value().kind_case(), pb::Value::KIND_NOT_SET);
  EXPECT_EQ(statement.parameters[6].name(), ":a");
  EXPECT_EQ(statement.parameters[6].value().real(), 0.1);
  EXPECT_EQ(read->requests[2].sql.id, -1);
}

TEST(HranaProtocol, SaysWhatIsWrong) {
  EXPECT_EQ(error_of("[]"), "the body is not a JSON object");
  EXPECT_EQ(error_of("{"), "invalid JSON: unexpected end of JSON input");
  EXPECT_EQ(error_of("{}"), "the body has no requests");
  EXPECT_EQ(error_of(R"({"requests":[{"type":"listen"}]})"), "unknown request type \"listen\"");
  EXPECT_EQ(error_of(R"({"requests":[{"type":"execute"}]})"), "the request has no stmt");
  EXPECT_EQ(error_of(R"({"requests":[{"type":"execute","stmt":{"sql":"S","sql_id":1}}]})"),
            "a statement must have exactly one of sql and sql_id");
  EXPECT_EQ(error_of(with_value(R"({"type":"integer","value":"9223372036854775808"})")),
            "integer 9223372036854775808 does not fit in 64 bits");
  EXPECT_EQ(error_of(with_value(R"({"type":"integer","value":"1x"})")),
            "a value of type integer has invalid content");
  EXPECT_EQ(error_of(with_value(R"({"type":"blob","base64":"A"})")), "a blob is not valid base64");
  EXPECT_EQ(error_of(with_value("7")), "a value has no type");
}

TEST(HranaProtocol, AConditionNamesEarlierStepsOnly) {
  const auto batch = [](const std::string& condition) {
    return R"({"batch":{"steps":[{"stmt":{"sql":"S"}},{"stmt":{"sql":"S"},"condition":)" + condition + "}]}}";
  };
  EXPECT_EQ(error_of(batch(R"({"type":"ok","step":0})"), Form::Batch), "");
  EXPECT_EQ(error_of(batch(R"({"type":"ok","step":1})"), Form::Cursor),
            "the condition of step 1 does not refer to an earlier step");
  std::string nested = R"({"type":"is_autocommit"})";
  for (int i = 0; i < 100; ++i) nested = R"({"type":"not","cond":)" + nested + "}";
  EXPECT_EQ(error_of(batch(nested), Form::Batch), "a condition is nested too deeply");
}

}  // namespace
}  // namespace rq::hrana
