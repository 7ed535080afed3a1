#include "discovery/leader_key.h"

#include <rapidjson/document.h>

#include <algorithm>
#include <charconv>

#include "base/address.h"
#include "base/go_json.h"
#include "base/go_text.h"

namespace rq::discovery {

std::string encode(const LeaderNote& note) {
  std::string out = "{";
  const auto put = [&](const char* name, const std::string& text) {
    if (text.empty()) return;
    out.append(out.size() > 1 ? ",\"" : "\"").append(name).append("\":");
    append_json_string(out, text);
  };
  put("id", note.node_id);
  put("api_addr", note.api_url);
  put("addr", note.raft_addr);
  if (note.cluster_id != 0) put("cluster", hex_text(note.cluster_id));
  return out + "}";
}

Result<LeaderNote> decode_note(std::string_view text) {
  LeaderNote out;
  rapidjson::Document document;
  document.Parse<rapidjson::kParseIterativeFlag>(text.data(), text.size());
  if (document.HasParseError())
    return fail(Errc::Corrupt, json_problem(text, document.GetParseError(), document.GetErrorOffset()));
  if (!document.IsObject()) return fail(Errc::Corrupt, json_mismatch(document, "value of type Node"));
  std::string cluster;
  for (const auto& member : document.GetObject()) {
    if (!member.value.IsString()) continue;
    const std::string_view name(member.name.GetString(), member.name.GetStringLength());
    const std::string value(member.value.GetString(), member.value.GetStringLength());
    // these texts come into logs
    if (std::ranges::any_of(value, [](char c) { return static_cast<unsigned char>(c) < 0x20; }))
      return fail(Errc::Corrupt, std::string(name) + " has control characters");
    if (is_json_name(name, "id")) out.node_id = value;
    if (is_json_name(name, "api_addr")) out.api_url = value;
    if (is_json_name(name, "addr")) out.raft_addr = value;
    if (is_json_name(name, "cluster")) cluster = value;
  }
  const Result<Address> address = parse_address(out.raft_addr);
  if (!address) return fail(Errc::Corrupt, "addr \"" + out.raft_addr + "\": " + address.error().detail);
  const auto [end, error] = std::from_chars(cluster.data(), cluster.data() + cluster.size(), out.cluster_id, 16);
  if (!cluster.empty() && (error != std::errc() || end != cluster.data() + cluster.size()))
    return fail(Errc::Corrupt, "cluster \"" + cluster + "\" is not a number");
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
