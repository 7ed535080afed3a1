#include "http/rope_response.h"

#include <utility>

#include "base/go_text.h"
#include "base/json_indenter.h"

namespace rq::http {
namespace {

void stream(Exchange& exchange, Response&& head, std::shared_ptr<ByteSource> body, std::uint64_t size) {
  head.more = std::move(body);
  head.total_bytes = size;
  head.sized = true;
  exchange.respond(std::move(head));
}

// Indents a body twice: first to learn its length, then to send it. That takes no memory and no second spill file.
struct IndentedResponse {
  std::shared_ptr<Exchange> exchange;
  Response head;
  Rope body;
  std::shared_ptr<ByteSource> measured = body.source(JsonIndenter());
  std::uint64_t size = 0;
};

void measure(const std::shared_ptr<IndentedResponse>& response) {
  response->measured->next([response](const Result<Piece>& piece) {
    if (piece) response->size += piece->bytes.size();
    const bool complete = piece && piece->last;
    if (piece && !complete && !response->exchange->client_gone()) return measure(response);
    // If the length is incomplete, the second pass fails or exceeds it. Either resets the connection.
    stream(*response->exchange, std::move(response->head), response->body.source(JsonIndenter()),
           response->size + (complete ? 0 : 1));
  });
}

}  // namespace

void respond_with_rope(const std::shared_ptr<Exchange>& exchange, Response head, Rope body, Indent indent) {
  if (body.is_small()) {
    head.body = std::move(body).to_string();
    if (indent == Indent::Json) head.body = pretty_json(head.body);
    exchange->respond(std::move(head));
  } else if (indent == Indent::Json) {
    measure(std::make_shared<IndentedResponse>(IndentedResponse{exchange, std::move(head), std::move(body)}));
  } else {
    stream(*exchange, std::move(head), body.source(), body.size());
  }
}

}  // namespace rq::http
