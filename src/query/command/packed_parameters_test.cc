// The judge is protobuf's own code, with which earlier releases write and read packed parameters.
#include "command/packed_parameters.h"

#include <gtest/gtest.h>

#include <bit>
#include <cstdint>
#include <random>
#include <string>

namespace rq::command {
namespace {

pb::Statement random_parameters(std::mt19937_64& rng) {
  const auto bytes = [&rng] {
    std::string out(rng() % (rng() % 8 == 0 ? 20'000 : 4), '\0');
    for (char& c : out) c = static_cast<char>(rng());
    return out;
  };
  pb::Statement statement;
  for (std::uint64_t count = 1 + (rng() % 5); count > 0; --count) {
    pb::Parameter& parameter = *statement.add_parameters();
    if (rng() % 3 == 0) parameter.set_name(bytes());
    pb::Value& value = *parameter.mutable_value();
    const std::uint64_t kind = rng() % 5, bits = rng();
    if (kind == 1) value.set_integer(std::bit_cast<std::int64_t>(bits) >> (rng() % 64));
    if (kind == 2) value.set_real(std::bit_cast<double>(bits));
    if (kind == 3) value.set_text(bytes());
    if (kind == 4) value.set_blob(bytes());
  }
  return statement;
}

std::string packed_again(const ParameterList& list) {
  std::string packed;
  for (const ParameterView& parameter : list.get()) append_packed(packed, parameter);
  return packed;
}

TEST(PackedParameters, AreWrittenAndReadAsProtobufDoes) {
  for (std::uint64_t seed = 0; seed < 500; ++seed) {
    std::mt19937_64 rng(seed);
    const pb::Statement parsed = random_parameters(rng);
    pb::Statement packed, copy;
    packed.set_packed_parameters(parsed.SerializeAsString());
    ASSERT_EQ(packed_again(ParameterList(parsed)), packed.packed_parameters()) << seed;
    const ParameterList list(packed);
    ASSERT_FALSE(list.malformed()) << seed;
    for (const ParameterView& parameter : list.get()) assign(*copy.add_parameters(), parameter);
    ASSERT_EQ(copy.SerializeAsString(), packed.packed_parameters()) << seed;
  }
}

TEST(PackedParameters, AMissingValueIsNull) {
  pb::Statement parsed, packed;
  parsed.add_parameters();
  packed.set_packed_parameters(parsed.SerializeAsString());
  const ParameterList list(packed);
  ASSERT_FALSE(list.malformed());
  ASSERT_EQ(list.get().size(), 1U);
  EXPECT_EQ(list.get()[0].kind, pb::Value::KIND_NOT_SET);
}

TEST(PackedParameters, DamagedOnesAreRefusedOrReadAsProtobufDoes) {
  int refused = 0, accepted = 0;
  for (std::uint64_t seed = 0; seed < 5000; ++seed) {
    std::mt19937_64 rng(seed);
    pb::Statement packed, parsed;
    std::string& bytes = *packed.mutable_packed_parameters() = random_parameters(rng).SerializeAsString();
    bytes[rng() % bytes.size()] = static_cast<char>(rng());
    if (rng() % 4 == 0) bytes.resize(1 + (rng() % bytes.size()));
    const ParameterList list(packed);
    ++(list.malformed() ? refused : accepted);
    if (list.malformed()) continue;
    ASSERT_TRUE(parsed.ParseFromString(bytes)) << seed;
    ASSERT_EQ(packed_again(list), packed_again(ParameterList(parsed))) << seed;
  }
  EXPECT_GT(refused, 500);
  EXPECT_GT(accepted, 500);
}

}  // namespace
}  // namespace rq::command
