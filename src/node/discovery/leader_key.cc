#include "discovery/leader_key.h"

#include <algorithm>

#include "base/address.h"
#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/json_writer.h"
#include "base/letters.h"
#include "base/strings.h"

namespace rq::discovery {

std::string encode(const LeaderNote& note) {
  JsonObject out;
  out.text_if_any("id", note.node_id).text_if_any("api_addr", note.api_url).text_if_any("addr", note.raft_addr);
  if (note.cluster_id != 0) out.text("cluster", hex_text(note.cluster_id));
  return out.json();
}

Result<LeaderNote> decode_note(std::string_view text) {
  LeaderNote out;
  const JsonDocument document(text);
  if (document.error()) return fail(Errc::Corrupt, document.error()->go_reason);
  if (!document.is_object()) return fail(Errc::Corrupt, document.go_mismatch("value of type Node"));
  std::string cluster;
  for (const auto& [name, field] : document.fields()) {
    if (!field.is_string()) continue;
    const std::string value = field.text();
    // these texts come into logs
    if (std::ranges::any_of(value, [](char c) { return static_cast<unsigned char>(c) < 0x20; }))
      return fail(Errc::Corrupt, std::string(name) + " has control characters");
    if (equal_but_case(name, "id")) out.node_id = value;
    if (equal_but_case(name, "api_addr")) out.api_url = value;
    if (equal_but_case(name, "addr")) out.raft_addr = value;
    if (equal_but_case(name, "cluster")) cluster = value;
  }
  const Result<Address> address = parse_address(out.raft_addr);
  if (!address) return fail(Errc::Corrupt, "addr \"" + out.raft_addr + "\": " + address.error().detail);
  const auto cluster_id = to_number<std::uint64_t>(cluster.empty() ? "0" : cluster, 16);
  if (!cluster_id) return fail(Errc::Corrupt, "cluster \"" + cluster + "\" is not a number");
  out.cluster_id = *cluster_id;
  return out;
}

std::string shell_word(const std::string& text) {
  constexpr std::string_view kPlain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:@,=+%";
  if (!text.empty() && text.find_first_not_of(kPlain) == std::string::npos) return text;
  std::string out = "'";
  for (const char c : text) out += c == '\'' ? "'\\''" : std::string(1, c);
  return out + "'";
}

}  // namespace rq::discovery
