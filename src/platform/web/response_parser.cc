#include "web/response_parser.h"

#include <algorithm>

namespace rq::web {
namespace {

namespace beast = boost::beast;

constexpr std::size_t kLineEnds = 4;   // ": " and CRLF
constexpr std::size_t kLastChunk = 5;  // "0", CRLF, CRLF

std::unexpected<Error> refused(const beast::error_code& error) {
  if (error == beast::http::error::header_limit) return fail(Errc::Closed, "the response headers are too large");
  return fail(Errc::Closed, "the response is not valid HTTP: " + error.message());
}

}  // namespace

ResponseParser::ResponseParser(Response& response, const Limits& limits, const BodySink& sink, bool no_body)
    : response_(response), limits_(limits), sink_(sink) {
  eager(true);
  header_limit(static_cast<std::uint32_t>(std::min<std::size_t>(limits.head_bytes, UINT32_MAX)));
  body_limit(boost::none);  // counted here
  if (no_body) skip(true);
}

// The rest of a body in chunks has kLastChunk bytes at least; Beast relies on it when it looks at the last chunk again.
Result<> ResponseParser::take(std::string& bytes) {
  if (bytes.size() <= held_ || (held_ > 0 && is_header_done() && bytes.size() < kLastChunk)) return {};
  error_code error;
  bytes.erase(0, put(boost::asio::buffer(std::string_view(bytes)), error));
  held_ = 0;
  if (failed_) return fail(*failed_);
  if (error == beast::http::error::need_more) {
    held_ = bytes.size();
    error = held_ > limits_.head_bytes ? beast::http::error::header_limit : error_code();
  }
  if (error) return refused(error);
  return {};
}

Result<> ResponseParser::end() {
  error_code error = beast::http::error::partial_message;
  if (got_some()) put_eof(error);
  if (error) return fail(Errc::Closed, "the server closed the connection");
  return {};
}

void ResponseParser::on_response_impl(int status, Text reason, int, error_code&) {
  response_.status = status;
  response_.reason.assign(reason.data(), reason.size());
}

// Beast looks at the size of what it hasn't consumed only.
void ResponseParser::on_field_impl(beast::http::field, Text name, Text value, error_code& error) {
  head_ += name.size() + value.size() + kLineEnds;
  if (head_ > limits_.head_bytes) error = beast::http::error::header_limit;
  if (in_head_) response_.headers.emplace_back(std::string(name), std::string(value));  // trailers are nothing to us
}

std::size_t ResponseParser::on_body_impl(Text bytes, error_code& error) {
  if (sink_ && (response_.status == 200 || response_.status == 206)) {
    if (const Result<> taken = sink_(bytes, total_); !taken) failed_ = taken.error();
  } else if (bytes.size() > limits_.body_bytes - response_.body.size()) {
    failed_ = Error{Errc::TooLarge, "the response is larger than " + std::to_string(limits_.body_bytes) + " bytes"};
  } else {
    response_.body.append(bytes.data(), bytes.size());
  }
  if (failed_) error = beast::http::error::body_limit;  // ends the parser
  return bytes.size();
}

}  // namespace rq::web
