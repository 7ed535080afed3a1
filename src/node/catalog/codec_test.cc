#include "catalog/codec.h"

#include <gtest/gtest.h>

#include "base/hex.h"

namespace rq::catalog {
namespace {

// sample() in format 1. Later releases must read it.
constexpr std::string_view kFormat1 =
    "0801100719cdab000000000000223b098977665544332211120473686f70180220062880d095ffbc313001380140808040480250015a026e"
    "315a026e3262026e336a026e3270ac0278012a1009000000000000000300000000000000320d0a026e34112c00000000000000";

Catalog sample() {
  const Entry shop{.id = DatabaseId{0x1122334455667789},
                   .name = "shop",
                   .state = State::Recovering,
                   .changed = 6,
                   .created_ms = 1'700'000'000'000,
                   .foreign_keys = true,
                   .restore = true,
                   .max_bytes = 1U << 20U,
                   .replicas = 2,
                   .pinned = true,
                   .voters = {"n1", "n2"},
                   .learners = {"n3"},
                   .founder = "n2",
                   .recovery = 300,
                   .check_quorum = true};
  return {.version = 7,
          .cluster_id = 0xabcd,
          .databases = {{"shop", shop}},
          .dropped = {DatabaseId{9}, DatabaseId{3}},
          .leaving = {{"n4", RaftId{44}}}};
}

template <class Message, class Value>
auto round_trip(const Value& value) {
  Message sent, received;
  fill(sent, value);
  EXPECT_TRUE(received.ParseFromString(sent.SerializeAsString()));
  return from(received);
}

std::optional<Errc> error_after(const std::function<void(pb::catalog::Catalog&)>& change) {
  pb::catalog::Catalog message;
  EXPECT_TRUE(message.ParseFromString(encode(sample())));
  change(message);
  const Result<Catalog> decoded = decode_catalog(message.SerializeAsString());
  return decoded ? std::nullopt : std::optional(decoded.error().code);
}

TEST(CatalogCodec, Format1IsStable) {
  const std::string bytes = encode(sample());
  EXPECT_EQ(hex_of(bytes), kFormat1);
  EXPECT_EQ(decode_catalog(bytes).value(), sample());
  EXPECT_EQ(decode_catalog(encode(Catalog{.version = 1})).value(), Catalog{.version = 1});
}

TEST(CatalogCodec, RefusesInvalidCatalogs) {
  EXPECT_EQ(error_after([](auto&) {}), std::nullopt);
  EXPECT_EQ(error_after([](auto& m) { m.set_format(2); }), Errc::Unsupported);
  EXPECT_EQ(error_after([](auto& m) { m.Clear(); }), Errc::Corrupt);
  EXPECT_EQ(error_after([](auto& m) { m.mutable_databases(0)->set_id(0); }), Errc::Corrupt);
  EXPECT_EQ(error_after([](auto& m) { m.mutable_databases(0)->set_name("../shop"); }), Errc::Corrupt);
  EXPECT_EQ(error_after([](auto& m) { m.mutable_databases(0)->set_state(5); }), Errc::Corrupt);
  EXPECT_EQ(error_after([](auto& m) { *m.add_databases() = m.databases(0); }), Errc::Corrupt);
  const std::string bytes = encode(sample());
  EXPECT_EQ(decode_catalog(bytes.substr(0, bytes.size() / 2)).error().code, Errc::Corrupt);
}

// The Raft log has the checksum. The decoder only has to keep out values that the rules cannot handle.
TEST(CatalogCodec, DamagedBytesGiveAnErrorOrAValidCatalog) {
  const std::string bytes = encode(sample());
  for (std::size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
    std::string damaged = bytes;
    damaged[bit / 8] = static_cast<char>(damaged[bit / 8] ^ (1 << (bit % 8)));
    const Result<Catalog> decoded = decode_catalog(damaged);
    if (!decoded) continue;
    EXPECT_EQ(decode_catalog(encode(*decoded)).value(), *decoded) << bit;
    for (const auto& [name, entry] : decoded->databases) {
      EXPECT_TRUE(check_name(name)) << bit;
      EXPECT_LE(entry.state, State::Dropping) << bit;
    }
  }
}

TEST(CatalogCodec, ReportsAndStatusesRoundTrip) {
  const Copy copy{.recovery = 1,
                  .learner = true,
                  .open = true,
                  .error = "disk",
                  .complete = true,
                  .voters = {"n1", "n2"},
                  .learners = {"n3"},
                  .last_term = Term{2},
                  .last_index = Index{3},
                  .leads = Term{4},
                  .bytes = 5,
                  .max_bytes = 6};
  const Report report{"n3", 7, true, 8, {{DatabaseId{9}, copy}, {DatabaseId{11}, {}}}};
  EXPECT_EQ(round_trip<pb::catalog::Report>(report), report);
  const Status status{{"n1", "n2"}, {"n2"}, {{DatabaseId{9}, {"n2", {"n1", "n2"}, {"n3"}, 5, 6}}}, true};
  EXPECT_EQ(round_trip<pb::catalog::Status>(status), status);
}

TEST(CatalogCodec, RequestsKeepAbsentOptionsApartFromZero) {
  const auto fields = [](const Request& r) {
    return std::tie(r.kind, r.name, r.foreign_keys, r.max_bytes, r.replicas, r.nodes, r.restore, r.force);
  };
  for (const Request& request :
       {Request{.kind = Request::Kind::RemoveNode, .name = "n1"},
        Request{.name = "shop", .foreign_keys = false, .max_bytes = 0, .replicas = 0, .restore = true},
        Request{.foreign_keys = true, .max_bytes = 1, .replicas = 2, .nodes = {"n1", "n2"}, .force = true}})
    EXPECT_TRUE(fields(round_trip<pb::catalog::Request>(request).value()) == fields(request)) << request.name;
  pb::catalog::Request unknown;
  unknown.set_kind(99);
  EXPECT_EQ(from(unknown).error().code, Errc::Unsupported);
}

}  // namespace
}  // namespace rq::catalog
