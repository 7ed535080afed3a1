// RequestParser: Beast's HTTP parser, which keeps of a request only what somebody here reads.
//
// Beast's own container of fields throws at a field of more than kFieldBytes; here that is the error `header_limit`,
// and so is more than `head_bytes` of all that isn't the body: request line, fields, extensions of chunks, trailers.
// What is no complete line yet isn't consumed and the caller holds it; that counts, too.
#pragma once

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#include <boost/beast/http/basic_parser.hpp>
#pragma GCC diagnostic pop

#include <cstddef>
#include <cstdint>
#include <string>

#include "http/server.h"

namespace rq::http {

constexpr std::size_t kFieldBytes = 65'533;  // of a name, and of a value

class RequestParser final : public boost::beast::http::basic_parser<true> {
 public:
  using error_code = boost::beast::error_code;
  explicit RequestParser(std::size_t head_bytes);

  bool http11() const { return http11_; }
  bool has_host() const { return has_host_; }
  bool expects_continue() const { return expects_continue_ && http11_; }
  // How many bytes it took. The others are to come again, with more behind them. Use this, not put().
  std::size_t take(std::string_view bytes, error_code& error);
  Request& request() { return request_; }  // complete when the head is; without body
  std::string& body() { return body_; }    // what was parsed of it since it was last taken

 private:
  using Field = boost::beast::http::field;
  using Text = boost::beast::string_view;

  void on_request_impl(boost::beast::http::verb, Text method, Text target, int version, error_code& error) override;
  void on_response_impl(int, Text, int, error_code&) override {}
  void on_field_impl(Field field, Text name, Text value, error_code& error) override;
  void on_header_impl(error_code&) override {
    in_head_ = false;
    if (expects_drivers_connection_ && !has_drivers_connection_) request_.owns_connection = false;
  }
  void on_body_init_impl(const boost::optional<std::uint64_t>&, error_code&) override {}
  std::size_t on_body_impl(Text bytes, error_code& error) override;
  void on_chunk_header_impl(std::uint64_t, Text extensions, error_code& error) override {
    count(extensions.size(), error);
  }
  std::size_t on_chunk_body_impl(std::uint64_t, Text bytes, error_code& error) override {
    return on_body_impl(bytes, error);
  }
  void on_finish_impl(error_code&) override {}
  void count(std::size_t bytes, error_code& error);

  const std::size_t head_bytes_;
  std::size_t head_ = 0;  // consumed of all that isn't the body
  std::size_t held_ = 0;  // not consumed, though it has seen them
  Request request_;
  std::string body_;
  bool http11_ = false, has_host_ = false, expects_continue_ = false, in_head_ = true;
  // Some proxies forward Keep-Alive, but not the Connection header that a driver announces with X-Rqlite-Hop.
  bool expects_drivers_connection_ = false, has_drivers_connection_ = false;
};

}  // namespace rq::http
