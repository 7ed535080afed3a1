#include "command/packed_parameters.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <array>
#include <bit>
#include <cstddef>
#include <cstring>
#include <optional>

namespace rq::command {
namespace {

using google::protobuf::internal::WireFormatLite;
using google::protobuf::io::CodedOutputStream;

static_assert(std::endian::native == std::endian::little, "a double is copied as it is");

// The field's number, and its wire type.
constexpr char kParameterTag = pb::Statement::kParametersFieldNumber << 3 | 2;
constexpr char kNameTag = pb::Parameter::kNameFieldNumber << 3 | 2;
constexpr char kValueTag = pb::Parameter::kValueFieldNumber << 3 | 2;
constexpr char kIntegerTag = pb::Value::kIntegerFieldNumber << 3 | 0;
constexpr char kRealTag = pb::Value::kRealFieldNumber << 3 | 1;
constexpr char kTextTag = pb::Value::kTextFieldNumber << 3 | 2;
constexpr char kBlobTag = pb::Value::kBlobFieldNumber << 3 | 2;

constexpr std::size_t kVarintBytesMax = 10;

std::size_t field_bytes(std::size_t content) { return 1 + CodedOutputStream::VarintSize64(content) + content; }

void append_varint(std::string& out, char tag, std::uint64_t number) {
  std::array<std::uint8_t, 1 + kVarintBytesMax> bytes{static_cast<std::uint8_t>(tag)};
  const std::uint8_t* const end = CodedOutputStream::WriteVarint64ToArray(number, bytes.data() + 1);
  out.append(reinterpret_cast<const char*>(bytes.data()), static_cast<std::size_t>(end - bytes.data()));
}

std::size_t value_bytes(const ParameterView& parameter) {
  if (parameter.kind == pb::Value::KIND_NOT_SET) return 0;
  if (parameter.kind == pb::Value::kInteger) return 1 + WireFormatLite::SInt64Size(parameter.integer);
  return parameter.kind == pb::Value::kReal ? 1 + sizeof parameter.real : field_bytes(parameter.bytes.size());
}

// These remove a field from the front of `in`, if it is there in full and has that tag.

std::optional<std::uint64_t> take_varint(std::string_view& in, char tag) {
  if (!in.starts_with(tag)) return std::nullopt;
  std::uint64_t number = 0;
  for (std::size_t i = 1; i < in.size() && i <= kVarintBytesMax; ++i) {
    const auto byte = static_cast<std::uint8_t>(in[i]);
    number |= std::uint64_t{byte & 0x7fU} << (7 * (i - 1));
    if (byte < 0x80) return in.remove_prefix(i + 1), number;
  }
  return std::nullopt;
}

std::optional<std::string_view> take_bytes(std::string_view& in, char tag) {
  std::string_view rest = in;
  const std::optional<std::uint64_t> size = take_varint(rest, tag);
  if (!size || *size > rest.size()) return std::nullopt;
  in = rest.substr(*size);
  return rest.substr(0, *size);
}

bool read_value(std::string_view in, ParameterView& out) {
  if (const std::optional<std::uint64_t> number = take_varint(in, kIntegerTag)) {
    out.kind = pb::Value::kInteger;
    out.integer = WireFormatLite::ZigZagDecode64(*number);
  } else if (in.starts_with(kRealTag) && in.size() > sizeof out.real) {
    out.kind = pb::Value::kReal;
    std::memcpy(&out.real, in.data() + 1, sizeof out.real);
    in.remove_prefix(1 + sizeof out.real);
  } else if (const bool is_text = in.starts_with(kTextTag);
             auto bytes = take_bytes(in, is_text ? kTextTag : kBlobTag)) {
    out.kind = is_text ? pb::Value::kText : pb::Value::kBlob;
    out.bytes = *bytes;
  }
  return in.empty();
}

bool read_parameter(std::string_view in, ParameterView& out) {
  out.name = take_bytes(in, kNameTag).value_or(std::string_view());
  const std::string_view value = take_bytes(in, kValueTag).value_or(std::string_view());
  return in.empty() && read_value(value, out);
}

}  // namespace

ParameterView view_of(const pb::Parameter& parameter) {
  const pb::Value& value = parameter.value();
  return {.kind = value.kind_case(),
          .integer = value.integer(),
          .real = value.real(),
          .bytes = value.has_text() ? value.text() : value.blob(),
          .name = parameter.name()};
}

void assign(pb::Parameter& to, const ParameterView& from) {
  to.Clear();
  if (!from.name.empty()) to.set_name(from.name.data(), from.name.size());
  pb::Value& value = *to.mutable_value();
  if (from.kind == pb::Value::kInteger) value.set_integer(from.integer);
  if (from.kind == pb::Value::kReal) value.set_real(from.real);
  if (from.kind == pb::Value::kText) value.mutable_text()->assign(from.bytes);
  if (from.kind == pb::Value::kBlob) value.mutable_blob()->assign(from.bytes);
}

void append_packed(std::string& packed, const ParameterView& parameter) {
  const std::size_t value = value_bytes(parameter), name = parameter.name.size();
  append_varint(packed, kParameterTag, (name == 0 ? 0 : field_bytes(name)) + field_bytes(value));
  if (name != 0) {
    append_varint(packed, kNameTag, name);
    packed += parameter.name;
  }
  append_varint(packed, kValueTag, value);
  if (parameter.kind == pb::Value::kInteger) {
    append_varint(packed, kIntegerTag, WireFormatLite::ZigZagEncode64(parameter.integer));
  } else if (parameter.kind == pb::Value::kReal) {
    packed += kRealTag;
    packed.append(reinterpret_cast<const char*>(&parameter.real), sizeof parameter.real);
  } else if (parameter.kind != pb::Value::KIND_NOT_SET) {
    append_varint(packed, parameter.kind == pb::Value::kText ? kTextTag : kBlobTag, parameter.bytes.size());
    packed += parameter.bytes;
  }
}

ParameterList::ParameterList(const Parameters& parameters) {
  list_.reserve(static_cast<std::size_t>(parameters.size()));
  for (const pb::Parameter& parameter : parameters) list_.push_back(view_of(parameter));
}

ParameterList::ParameterList(const pb::Statement& statement) : ParameterList(statement.parameters()) {
  std::string_view in = statement.packed_parameters();
  if (in.empty()) return;
  std::size_t count = 0;
  for (std::string_view rest = in; take_bytes(rest, kParameterTag);) ++count;
  list_.clear();
  list_.reserve(count);
  while (const std::optional<std::string_view> parameter = take_bytes(in, kParameterTag))
    malformed_ |= !read_parameter(*parameter, list_.emplace_back());
  malformed_ |= !in.empty();
}

}  // namespace rq::command
