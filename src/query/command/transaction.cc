#include "command/transaction.h"

#include "base/digest.h"
#include "base/hex.h"
#include "base/random_bytes.h"
#include "base/strings.h"

namespace rq::command {
namespace {

constexpr std::size_t kSecretBytes = 16;

// Of a hexadecimal digit in lower case; -1 for any other character.
int digit_value(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

}  // namespace

Cause rollback_cause(const Error& error) {
  if (ends_transaction(error.code)) return error.cause;
  if (error.code == Errc::NoSpace && error.cause != Cause::NoDescriptors) return Cause::DiskFull;
  const bool lost_leader = awaits_leader(error.code) || error.code == Errc::LeadershipLost ||
                           error.code == Errc::NotOpen || error.code == Errc::Closed;
  return lost_leader ? Cause::Failover : Cause::Unspecified;
}

std::string_view cause_name(const Error& error) {
  if (error.code == Errc::TransactionTimeout) return "timeout";
  if (error.code == Errc::TransactionConflict) return "conflict";
  if (error.code != Errc::TransactionLost) return error.cause == Cause::Locked ? "locked" : "unavailable";
  switch (error.cause) {
    case Cause::Failover:
      return "failover";
    case Cause::Disconnect:
      return "disconnect";
    case Cause::Canceled:
      return "canceled";
    case Cause::Revoked:
      return "revoked";
    case Cause::DiskFull:
      return "disk_full";
    case Cause::Memory:
      return "memory";
    default:
      return "other";
  }
}

Ticket Ticket::make(Rng& rng, Index applied) { return {.secret = random_bytes16(rng), .since = applied}; }

std::string Ticket::text() const { return hex_of(secret) + "-" + std::to_string(since.value); }

std::optional<Ticket> Ticket::parse(std::string_view text) {
  constexpr std::size_t kDash = 2 * kSecretBytes;
  if (text.size() <= kDash + 1 || text[kDash] != '-') return std::nullopt;
  Ticket ticket;
  ticket.secret.resize(kSecretBytes);
  for (std::size_t i = 0; i < kSecretBytes; ++i) {
    const int high = digit_value(text[2 * i]), low = digit_value(text[(2 * i) + 1]);
    if (high < 0 || low < 0) return std::nullopt;
    ticket.secret[i] = static_cast<char>((high * 16) + low);
  }
  const auto since = to_number<std::uint64_t>(text.substr(kDash + 1));
  if (!since) return std::nullopt;
  ticket.since.value = *since;
  return ticket;
}

std::string Ticket::key(std::string_view user) const { return Digest::of("transaction" + secret + std::string(user)); }

}  // namespace rq::command
