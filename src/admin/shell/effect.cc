#include "shell/effect.h"

#include <utility>

namespace rq::shell {

std::optional<WriteEffect> stated_effect(const web::Response& response) {
  const std::string_view name = response.header(kEffectHeader);
  return name.empty() ? std::nullopt : std::optional(effect_named(name));
}

WriteEffect effect_of(const web::Response& response, std::string_view error) {
  if (const std::optional<WriteEffect> stated = stated_effect(response)) return *stated;
  // Of the errors of a whole request, only SQLite's for a deferred foreign key is known to leave nothing behind.
  if (response.status == 200) return error.starts_with("FOREIGN KEY") ? WriteEffect::None : WriteEffect::Unknown;
  // A relaying node responds 500, and a proxy 502 or 504, after it has passed the request on.
  const bool refused = response.status < 500 || response.status == 501 || response.status == 503;
  return refused ? WriteEffect::None : WriteEffect::Unknown;
}

Error as_harmless(Error error) {
  if (error.code == Errc::Canceled) error.detail = "interrupted";
  return without_effect(std::move(error));
}

Error with_cancel_advice(Error error) {
  if (error.effect == WriteEffect::Unknown && (error.code == Errc::Canceled || error.code == Errc::Timeout))
    error.detail += ". To stop a write that is still running, find its ID with .activity and run .cancel ID";
  return error;
}

std::string_view effect_note(WriteEffect effect) {
  switch (effect) {
    case WriteEffect::None:
      break;
    case WriteEffect::Committed:
      return "this write was executed, and only its result is missing: do not run it again";
    case WriteEffect::Unknown:
      return "the outcome of this write is unknown: check the data before you run it again";
  }
  return {};
}

}  // namespace rq::shell
