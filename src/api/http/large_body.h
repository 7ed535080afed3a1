// Collects a large request body within the memory budget, then passes the request to Service::handle().
//
// While the body arrives it is kept in memory if the budget has buffer space, and in a spill file otherwise. Only a
// complete body waits for the memory that executing it takes (request_cost()). So half-received bodies cannot deadlock,
// and a client that stalls delays nobody. A request that cannot have its memory goes to Service::reject() instead.
//
// Used on the connection's net thread; the file is written and read by the spill threads. Private to the server.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string_view>

#include "http/server.h"

namespace rq::http {

class ServerImpl;

// `announced`: the Content-Length; 0 for a chunked body. Null: the request was rejected already.
std::shared_ptr<BodySink> collect_large_body(ServerImpl& server, const std::shared_ptr<Exchange>& exchange,
                                             std::size_t announced);

// Estimates how many statements and parameters a JSON body has, since each takes far more memory than its text.
class ItemCounter {
 public:
  void add(std::string_view piece);
  std::size_t items() const { return items_; }
  // The request_cost() of the body. If that exceeds `largest`, its cost with packed parameters: Api then either packs
  // them or rejects the request.
  std::size_t cost(std::size_t body_bytes, std::size_t largest) const;

 private:
  enum class Place : unsigned char { Start, Structure, String, Escape, NotJson } place_ = Place::Start;
  bool in_blob_ = false;  // a parameter that is an array of bytes, which counts once
  std::ptrdiff_t depth_ = 0;
  std::size_t items_ = 0, statements_ = 0;
  std::size_t parameters_ = 0, parameters_max_ = 0;  // of the current statement, and of any
};

// The request_cost() of a body without packing, if the process's budget can never grant that much.
std::optional<std::size_t> excessive_cost(std::string_view body);

}  // namespace rq::http
