#include "history/requests.h"

#include <algorithm>
#include <cmath>

#include "base/go_text.h"
#include "command/unit_parts.h"
#include "base/hex.h"
#include "command/packed_parameters.h"
#include "history/proposals.h"

namespace rq::history {
namespace {

void append_value(std::string& out, const command::ParameterView& value) {
  switch (value.kind) {
    case pb::Value::kInteger:
      out += std::to_string(value.integer);
      return;
    case pb::Value::kReal:
      if (!std::isinf(value.real)) return append_json_double(out, value.real);
      out += value.real < 0 ? "-9e999" : "9e999";
      return;
    case pb::Value::kText:
      return append_json_string(out, value.bytes);
    case pb::Value::kBlob:
      out += R"({"base64":")";
      append_base64(out, value.bytes);
      out += "\"}";
      return;
    case pb::Value::KIND_NOT_SET:
      out += "null";
  }
}

// An array, or an object if some have names; the others are then named by their number.
std::string parameters_json(const pb::Statement& statement) {
  const command::ParameterList parameters(statement);
  const bool named = std::ranges::any_of(parameters.get(), [](const auto& one) { return !one.name.empty(); });
  std::string out = named ? "{" : "[";
  for (std::size_t i = 0; i < parameters.get().size(); ++i) {
    const command::ParameterView& parameter = parameters.get()[i];
    if (i > 0) out += ',';
    if (named) {
      append_json_string(out, parameter.name.empty() ? std::to_string(i + 1) : parameter.name);
      out += ':';
    }
    append_value(out, parameter);
  }
  return out + (named ? "}" : "]");
}

std::string literal(const command::ParameterView& value) {
  std::string out;
  if (value.kind == pb::Value::kText) {
    for (const char c : value.bytes) out.append(c == '\'' ? 2 : 1, c);
    return "'" + out + "'";
  }
  if (value.kind == pb::Value::kBlob) return "x'" + hex_of(value.bytes) + "'";
  if (value.kind == pb::Value::KIND_NOT_SET) return "NULL";
  append_value(out, value);
  return out;
}

// Leaves the statements as the client has sent them.
Result<> expand_parts(pb::Request& request) {
  if (!request.has_unit()) return {};
  google::protobuf::RepeatedPtrField<pb::Statement> all;
  const auto add = [&all](const pb::Request& part) {
    const auto& steps = part.unit().steps();
    for (int i = 0; i < part.statements_size(); ++i) {
      const bool is_row_change = i < steps.size() && steps[i].is_row_change();
      if (!is_row_change || steps[i].has_original())
        *all.Add() = is_row_change ? steps[i].original() : part.statements(i);
    }
  };
  for (const std::string& bytes : request.unit().parts()) {
    RQ_TRY(const pb::Request part, command::decompress_part(bytes));
    add(part);
  }
  add(request);
  request.mutable_statements()->Swap(&all);
  return {};
}

}  // namespace

Result<std::vector<Write>> writes_of(const Cursor::Entry& entry) {
  std::vector<Write> writes;
  int position = -1;
  for (const std::string_view bytes : entry.group.proposals) {
    ++position;
    if (!is_write(bytes)) continue;
    pb::Proposal proposal;
    if (!proposal.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
      return fail(Errc::Corrupt, "cannot decode a request of entry " + std::to_string(entry.mark.index.value));
    RQ_CHECK(expand_parts(*proposal.mutable_request()));
    if (proposal.request().statements().empty()) continue;
    const bool stopped = entry.stored->skipped() || proposal.request().timed_out_unit() != 0 ||
                         std::ranges::any_of(entry.stored->stops(), [position](const pb::Hold::Stop& stop) {
                           return stop.reason() == pb::Hold::Stop::SKIP ||
                                  stop.proposal() == static_cast<std::uint32_t>(position);
                         });
    writes.push_back({position, std::move(*proposal.mutable_request()), stopped});
  }
  return writes;
}

std::string printable(std::string_view text) {
  std::string out;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const auto c = static_cast<unsigned char>(text[i]);
    const bool c1 = c == 0xc2 && i + 1 < text.size() && static_cast<unsigned char>(text[i + 1]) < 0xa0;
    if (c == '\n') {
      out += "\\n";
    } else if (c1) {
      out += "\\u00" + hex_of(text.substr(++i, 1));
    } else if ((c < ' ' && c != '\t') || c == 0x7f) {
      out += "\\x" + hex_of(text.substr(i, 1));
    } else {
      out += text[i];
    }
  }
  return out;
}

std::string to_text(const pb::Statement& statement) {
  std::string text = statement.sql();
  const char* separator = "  -- ";
  const command::ParameterList parameters(statement);
  for (const command::ParameterView& parameter : parameters.get()) {
    text += std::exchange(separator, ", ");
    text += (parameter.name.empty() ? "" : std::string(parameter.name) + " = ") + literal(parameter);
  }
  return printable(text);
}

std::string json_members(const Write& write) {
  std::string out = "\"statements\":[";
  for (const pb::Statement& statement : write.request.statements()) {
    out += out.back() == '[' ? "{\"sql\":" : ",{\"sql\":";
    append_json_string(out, statement.sql());
    out += ",\"parameters\":" + parameters_json(statement) + "}";
  }
  return out + (write.stopped ? "],\"stopped\":true" : "]") + author_members(write.request.author());
}

std::string author_members(const pb::Author& author) {
  std::string out;
  if (!author.user().empty()) append_json_string(out += ",\"user\":", author.user());
  if (!author.token_id().empty()) append_json_string(out += ",\"token_id\":", author.token_id());
  return out;
}

std::string_view kind_of(const pb::HistoryEvent& event) {
  switch (event.kind()) {
    case pb::HistoryEvent::LOAD:
      return parse_load_name(event.name()) ? "restore" : "load";
    case pb::HistoryEvent::SKIP:
      return "skip";
    case pb::HistoryEvent::NEW_CHAIN:
      return "new_chain";
    case pb::HistoryEvent::EXTENSIONS:
      return "extensions";
    case pb::HistoryEvent::CLOCK:
      return "clock";
    default:
      return "unknown";
  }
}

std::string describe(const pb::HistoryEvent& event) {
  switch (event.kind()) {
    case pb::HistoryEvent::LOAD:
      if (const std::optional<RestoreSource> source = parse_load_name(event.name()))
        return "the database was restored to index " + std::to_string(source->index.value) + " of timeline " +
               id_text(source->timeline);
      return "the database was replaced by a load";
    case pb::HistoryEvent::SKIP:
      return "the entry was skipped";
    case pb::HistoryEvent::NEW_CHAIN:
      return "the cluster restarted its checksums";
    case pb::HistoryEvent::EXTENSIONS:
      return "the SQLite extensions changed";
    case pb::HistoryEvent::CLOCK:
      return "the leader's clock went back from " + time_text(event.previous_ms()) +
             ", so times around this entry are ambiguous; indexes are exact";
    default:
      return "an event of a newer version";
  }
}

}  // namespace rq::history
