#include "http/answer_writer.h"

#include <charconv>

#include "base/assert.h"
#include "base/log.h"
#include "http/server_parts.h"

namespace rq::http {

void AnswerWriter::add(const HttpExchange& exchange, Response&& answer) {
  compose(exchange, answer);
  if ((!answer.more && !answer.rest) || exchange.head) return;
  chunked_ = !exchange.http10 && !answer.sized;
  revoked_ = std::move(answer.revoked);
  if (answer.rest) {
    rest_ = std::move(answer.rest);
    return;
  }
  announced_ = chunked_ ? std::nullopt : answer.total_bytes;
  if (announced_) {
    RQ_ASSERT(answer.body.size() < *announced_);
    *announced_ -= answer.body.size();
  }
  reset_on_close(stream_.socket().native_handle(), true);  // until Stream::close()
  append_chunk(answer.body);
  streaming_ = std::move(answer.more);
}

void AnswerWriter::append_number(std::size_t value, int base) {
  char digits[24];
  out_.append(digits, std::to_chars(digits, digits + sizeof digits, value, base).ptr);
}

void AnswerWriter::compose(const HttpExchange& exchange, const Response& answer) {
  out_ += "HTTP/1.1 ";
  append_number(static_cast<std::size_t>(answer.status));
  out_ += ' ';
  out_.append(reason_of(answer.status)).append("\r\n").append(answer.headers).append(owner_.date);
  const bool open_end = answer.more || answer.rest;
  if (open_end && !exchange.http10 && !answer.sized) {
    out_ += "Transfer-Encoding: chunked\r\n";
  } else if (answer.status != 204 && answer.status != 304 && (!open_end || answer.total_bytes)) {
    out_ += "Content-Length: ";
    append_number(open_end ? *answer.total_bytes : answer.body.size());
    out_ += "\r\n";
  }
  if (!exchange.keep_alive)
    out_ += "Connection: close\r\n";
  else if (exchange.http10)
    out_ += "Connection: keep-alive\r\n";
  out_ += "\r\n";
  if (!exchange.head && !open_end) out_ += answer.body;
}

void AnswerWriter::append_chunk(std::string_view bytes) {
  if (bytes.empty()) return;  // an empty chunk would be the last
  if (chunked_) {
    append_number(bytes.size(), 16);
    out_ += "\r\n";
  }
  out_ += bytes;
  if (chunked_) out_ += "\r\n";
}

bool AnswerWriter::add_piece() {
  if (unsent()) return true;
  const Result<Piece> piece = *std::exchange(pulled_, std::nullopt);
  if (!piece) {
    log::error("http", "a response was aborted: " + piece.error().text());
    return false;
  }
  if (announced_) {
    if (piece->last ? piece->bytes.size() != *announced_ : piece->bytes.size() >= *announced_) {
      log::error("http", "a response was aborted: its size differs from its Content-Length");
      return false;
    }
    *announced_ -= piece->bytes.size();
  }
  append_chunk(piece->bytes);
  if (!piece->last) return true;
  if (chunked_) out_ += "0\r\n\r\n";
  streaming_.reset();
  return true;
}

void AnswerWriter::pull() {
  if (pulling_ || pulled_) return;
  pulling_ = true;
  const auto told = std::make_shared<LastWord<Result<Piece>>>(
      owner_.server, fail(Errc::Closed, "the source of the response was closed"),
      [connection = connection_.shared_from_this()](Result<Piece> piece) {
        connection->owner().post([connection, holder = std::make_shared<Result<Piece>>(std::move(piece))] {
          connection->on_piece(std::move(*holder));
        });
      });
  streaming_->next([told](Result<Piece> piece) { told->say(std::move(piece)); });
}

void AnswerWriter::take(Result<Piece>&& piece) {
  pulling_ = false;
  pulled_ = std::move(piece);
}

bool AnswerWriter::send() {
  if (!unsent()) return true;
  error_code error;
  const std::size_t size = stream_.write_some(std::string_view(out_).substr(out_at_), error);
  if (error && error != net::error::would_block && error != net::error::try_again) return false;
  consume(error ? 0 : size);
  if (unsent()) {
    writing_ = true;
    last_write_ = std::chrono::steady_clock::now();  // since now it stalls, if it does
    stream_.async_write_some(std::string_view(out_).substr(out_at_),
                             [connection = connection_.shared_from_this()](const error_code& result, std::size_t done) {
                               connection->on_written(result, done);
                             });
  }
  return true;
}

void AnswerWriter::consume(std::size_t size) {
  out_at_ += size;
  if (unsent()) return;
  out_at_ = 0;
  if (out_.capacity() > kKeptBuffer && !streaming_)
    std::string().swap(out_);
  else
    out_.clear();
}

void AnswerWriter::written(std::size_t size) {
  writing_ = false;
  consume(size);
  last_write_ = std::chrono::steady_clock::now();
}

void AnswerWriter::drop() {
  streaming_.reset();
  pulled_.reset();
  rest_ = nullptr;
}

}  // namespace rq::http
