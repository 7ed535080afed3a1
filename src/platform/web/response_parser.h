// ResponseParser: Beast's HTTP parser, which fills a Response, or hands its body on piece by piece. One for each
// answer.
#pragma once

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#include <boost/beast/http/basic_parser.hpp>
#pragma GCC diagnostic pop

#include <optional>
#include <string>
#include <string_view>

#include "web/client.h"

namespace rq::web {

class ResponseParser final : public boost::beast::http::basic_parser<false> {
 public:
  // `sink` may be empty. `no_body`: the answer has none, whatever its head says.
  ResponseParser(Response& response, const Limits& limits, const BodySink& sink, bool no_body);

  // Takes what it can from the front of `bytes`; what is left there is to come again with more behind it. Errc::Closed:
  // no HTTP, or a head that is too long; TooLarge; what the sink failed with.
  Result<> take(std::string& bytes);
  // The server has closed the connection. Without error: that was the end of the body.
  Result<> end();

 private:
  using error_code = boost::beast::error_code;
  using Text = boost::beast::string_view;

  void on_request_impl(boost::beast::http::verb, Text, Text, int, error_code&) override {}
  void on_response_impl(int status, Text reason, int version, error_code&) override;
  void on_field_impl(boost::beast::http::field, Text name, Text value, error_code&) override;
  void on_header_impl(error_code&) override { in_head_ = false; }
  void on_body_init_impl(const boost::optional<std::uint64_t>& total, error_code&) override {
    total_ = total.value_or(0);
  }
  std::size_t on_body_impl(Text bytes, error_code& error) override;
  void on_chunk_header_impl(std::uint64_t, Text, error_code&) override {}
  std::size_t on_chunk_body_impl(std::uint64_t, Text bytes, error_code& error) override {
    return on_body_impl(bytes, error);
  }
  void on_finish_impl(error_code&) override {}

  Response& response_;
  const Limits& limits_;
  const BodySink& sink_;
  std::uint64_t total_ = 0;
  std::size_t head_ = 0;         // bytes of fields, those of trailers too
  std::size_t held_ = 0;         // not consumed, though it has seen them
  std::optional<Error> failed_;  // of the body
  bool in_head_ = true;
};

}  // namespace rq::web
