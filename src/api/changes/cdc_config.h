// What -cdc-config says (docs/reference/changes.md): where changes go, and how.
//
// VALUE is `stdout`, the URL of a web hook, `file:PATH`, or the path of a JSON file with more to say. Errors:
// Errc::BadRequest; the detail is what stands behind "failed to create CDC Service: ". Secrets are in no error, remark
// or `shown`.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "changes/render.h"
#include "io/disk.h"
#include "tls/tls.h"
#include "web/endpoint.h"

namespace rq::changes {

struct Destination {
  enum class Kind : std::uint8_t { Http, StandardOutput, File };
  Kind kind = Kind::StandardOutput;
  web::Url url;               // of Http
  std::string authorization;  // of Http: value of the header, out of the URL; empty: none
  std::string path;           // of File
  std::string shown;          // for people
};

struct RetryRule {
  std::chrono::nanoseconds min = std::chrono::seconds(1), max = std::chrono::seconds(30);
  bool doubles = false;         // else it is always `min`
  std::uint64_t tries_max = 0;  // then what can't be delivered is dropped; 0: never

  // How long to wait before another try when `failed` have failed, at least one.
  std::chrono::nanoseconds pause(std::uint64_t failed) const;
};

struct CdcConfig {
  Destination to;
  std::string service_id;
  bool row_ids_only = false;
  TableFilter tables;
  tls::ClientOptions tls;
  std::size_t batch_max = 10;  // elements of a payload
  std::size_t batch_bytes_max = SIZE_MAX;  // of a request, unless it holds a single event
  std::chrono::nanoseconds batch_delay = std::chrono::milliseconds(200);
  std::chrono::nanoseconds position_interval = std::chrono::seconds(1);
  std::optional<std::chrono::nanoseconds> timeout = std::chrono::seconds(5);  // of a request; none: no limit
  RetryRule retry;
  bool cloud_events = false;
  std::string signature_key;  // empty: nothing is signed
  bool snapshot = false;
  std::vector<std::string> databases = {"main"};  // names, or their beginnings followed by *
  std::vector<std::string> remarks;  // to be logged as warnings

  bool covers(std::string_view database) const;
};

Result<CdcConfig> read_cdc_config(const std::string& value, io::Disk& disk);

// `endpoint`, as a URL has it.
Result<Destination> parse_destination(std::string_view endpoint);

}  // namespace rq::changes
