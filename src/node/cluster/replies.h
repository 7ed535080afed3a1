// Answers to operations as the HTTP API passes them on.
#pragma once

#include <string>

#include "http/backend.h"

namespace rq::cluster {

inline http::TextReply text_reply(int status, std::string body) {
  return {.status = status, .body = std::move(body), .type = http::TextReply::Type::Text};
}

inline http::TextReply empty_reply(int status) { return {.status = status, .type = http::TextReply::Type::None}; }

// Why a node that was asked hasn't answered.
inline std::string no_answer_text(const Error& error) {
  return error.code == Errc::Timeout ? "timeout waiting for node to respond" : error.text();
}

}  // namespace rq::cluster
