#include "discovery/etcd_api.h"

#include <charconv>
#include <utility>

#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/json_writer.h"
#include "discovery/etcd.pb.h"

namespace rq::discovery {
namespace {

using Type = EtcdRequest::Type;

constexpr std::string_view kOldToken = "auth store is old";  // the token predates a change of etcd's users

bool contains(std::string_view text, std::string_view part) { return text.find(part) != std::string_view::npos; }

// ---- JSON

std::string json_bytes(std::string_view bytes) {
  std::string out;
  append_base64(out, bytes);
  return "\"" + out + "\"";
}

web::Request gateway_request(const EtcdRequest& request) {
  web::Request out{.method = "POST", .headers = {{"Content-Type", "application/json"}}};
  const std::string key = "\"key\":" + json_bytes(request.key);
  switch (request.type) {
    case Type::Authenticate:
      out.target = "/v3/auth/authenticate";
      out.body = JsonObject().text("name", request.key).text("password", request.value).json();
      break;
    case Type::Range:
      out.target = "/v3/kv/range";
      out.body = "{" + key + "}";
      break;
    case Type::Put: {
      const std::string condition = request.revision ? R"("target":"MOD","mod_revision":)" +
                                                           json_string(std::to_string(*request.revision))
                                                     : R"("target":"VERSION","version":"0")";
      out.target = "/v3/kv/txn";
      out.body = R"({"compare":[{"result":"EQUAL",)" + key + "," + condition + R"(}],"success":[{"request_put":{)" +
                 key + ",\"value\":" + json_bytes(request.value) + "}}]}";
      break;
    }
  }
  return out;
}

// Fields with default values are omitted.
EtcdResponse gateway_response(const JsonValue& json, Type type) {
  if (type == Type::Authenticate) return {.succeeded = true, .value = json["token"].text()};
  if (type == Type::Put) return {.succeeded = json["succeeded"].as<bool>().value_or(false)};
  const JsonValue entry = json["kvs"].front();
  if (!entry) return {};
  EtcdResponse out{.succeeded = true, .value = decode_base64(entry["value"].text()).value_or("")};
  const std::string revision = entry["mod_revision"].text();  // the gateway writes 64-bit numbers as strings
  std::from_chars(revision.data(), revision.data() + revision.size(), out.revision);
  return out;
}

// ---- gRPC

template <class Response>
Result<Response> unary_call(const EtcdCall& call, const std::string& method,
                            const google::protobuf::MessageLite& request) {
  web::Headers metadata;
  if (!call.token.empty()) metadata.emplace_back("token", call.token);
  const Result<std::string> bytes = call.client.call(
      call.server, "/etcdserverpb." + method, request.SerializeAsString(), metadata, call.patience, call.timeout);
  if (!bytes) {
    Error error = bytes.error();
    if (error.code != Errc::BadRequest) return fail(std::move(error));
    const bool denied = contains(error.detail, ": Unauthenticated") || contains(error.detail, ": PermissionDenied") ||
                        contains(error.detail, kOldToken);
    return fail(denied ? Errc::Unauthorized : Errc::Internal, std::move(error.detail));
  }
  Response response;
  if (!response.ParseFromString(*bytes))
    return fail(Errc::Internal, call.server.name() + " sent a response that is not from etcd");
  return response;
}

pb::etcd::TxnRequest transaction_of(const EtcdRequest& request) {
  pb::etcd::TxnRequest out;
  pb::etcd::TxnRequest::Compare& compare = *out.add_compare();
  compare.set_key(request.key);
  if (request.revision) {
    compare.set_target(pb::etcd::TxnRequest::Compare::MOD);
    compare.set_mod_revision(*request.revision);
  } else {
    compare.set_version(0);
  }
  pb::etcd::TxnRequest::Put& put = *out.add_success()->mutable_request_put();
  put.set_key(request.key);
  put.set_value(request.value);
  return out;
}

}  // namespace

Result<EtcdResponse> call_gateway(const EtcdCall& call, const EtcdRequest& request) {
  web::Request http = gateway_request(request);
  if (!call.token.empty()) http.headers.emplace_back("Authorization", call.token);
  RQ_TRY(const web::Response response, call.client.exchange(call.server, http, call.patience, call.timeout));
  const JsonDocument json(response.body);
  if (response.status == 200 && json.is_object()) return gateway_response(json, request.type);
  std::string why = json.is_object() ? json["message"].text() : response.body;
  if (why.empty()) why = json["error"].text();
  Error error = refusal(call.server, response, response.status == 200 ? "the response is not from etcd" : why);
  if (contains(why, kOldToken)) error.code = Errc::Unauthorized;
  if (response.status == 404 || (response.status == 400 && contains(why, "CommonName"))) error.code = Errc::Unsupported;
  return fail(std::move(error));
}

Result<EtcdResponse> call_grpc(const EtcdCall& call, const EtcdRequest& request) {
  if (request.type == Type::Authenticate) {
    pb::etcd::AuthenticateRequest message;
    message.set_name(request.key);
    message.set_password(request.value);
    RQ_TRY(const auto response, unary_call<pb::etcd::AuthenticateResponse>(call, "Auth/Authenticate", message));
    return EtcdResponse{.succeeded = true, .value = response.token()};
  }
  if (request.type == Type::Put) {
    RQ_TRY(const auto response, unary_call<pb::etcd::TxnResponse>(call, "KV/Txn", transaction_of(request)));
    return EtcdResponse{.succeeded = response.succeeded()};
  }
  pb::etcd::RangeRequest message;
  message.set_key(request.key);
  RQ_TRY(const auto response, unary_call<pb::etcd::RangeResponse>(call, "KV/Range", message));
  if (response.kvs().empty()) return EtcdResponse{};
  return EtcdResponse{.succeeded = true, .value = response.kvs(0).value(), .revision = response.kvs(0).mod_revision()};
}

}  // namespace rq::discovery
