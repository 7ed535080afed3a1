// Backend: what the HTTP API needs from the node. database::Node implements it; tests use a fake.
//
// Threads: every method is called on a net thread and must not block it. Completions (done, reply functions) may be
// called once, from any thread, also before the method returns.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/byte_source.h"
#include "base/memory_budget.h"
#include "base/result.h"
#include "base/types.h"
#include "command/command.pb.h"
#include "session/backend.h"

namespace rq::http {

using session::Credentials;
using session::Routing;
using session::SqlCall;
using session::SqlReply;

struct TextReply {  // answers of operations: status, body, kind of body
  int status = 200;
  std::string body;
  enum class Type { Json, Text, None } type = Type::Json;
  std::string served_by;
  std::string redirect_to;  // with status 301
};
using ReplyFn = std::function<void(TextReply&&)>;

struct NodesQuery {
  bool non_voters = false;
  int version = 1;
  bool pretty = false;
  std::chrono::nanoseconds timeout = std::chrono::seconds(30);
};
struct ReadyQuery {
  bool no_leader = false, sync = false;
  bool stop = false;  // instead: whether this node may be stopped
  std::chrono::nanoseconds timeout = std::chrono::seconds(30);
};

struct BackupQuery {
  enum class Format { Binary, Delete, Sql } format = Format::Binary;
  bool vacuum = false, compress = false;
  bool here = false;                // this node's own copy, whatever its role
  std::vector<std::string> tables;  // of Format::Sql; empty: all
};
struct BackupReply {
  std::shared_ptr<ByteSource> source;  // or why not:
  std::optional<Error> failure;        // LeaderNotFound, Unauthorized, BadRequest, Busy ...
  std::string redirect_to;             // asked to redirect, and not the leader
  // The backup has at least the writes of this version (store/data_version.h). 0: loads cannot be conditional yet.
  std::uint64_t data_version = 0;
};

// What a client sent to /db/load or /boot.
struct Upload {
  bool is_image = false;
  std::string sql;      // otherwise
  pb::LoadImage image;  // complete and durable in this node's staging folder
  MemoryBudget::Reservation memory;  // for `sql`
  std::string warning;               // about `image`
};
struct UploadOptions {
  std::string encoding;  // of a text; empty: what its bytes say
  bool images_only = false;
};
// Takes a body piece by piece, keeps images on disk, checks them. One call at a time, the next after its completion.
// Destroyed before finish() was answered: what was staged is removed. Errors: Corrupt (a damaged image; detail says
// how), Truncated ("EOF": images only, too short), BadRequest (damaged gzip), Sql (no text in its encoding), TooLarge
// (text), NoSpace, Io.
class UploadWriter {
 public:
  virtual ~UploadWriter() = default;
  virtual void write(std::string&& piece, std::function<void(Result<>)> done) = 0;
  virtual void finish(std::function<void(Result<Upload>)> done) = 0;
};

// /db/proof: how the nodes' databases compare; with `scrub` a comparison of whole databases is begun, with `trust` a
// node's state is declared right where no majority can tell.
struct ProofQuery {
  bool scrub = false, pretty = false;
  std::optional<std::string> trust;
};

class Backend : public session::Backend {
 public:
  virtual bool has_leader() const = 0;
  // Whether all members know pb::Statement::packed_parameters.
  virtual bool supports_packed_parameters() const { return false; }
  virtual bool enforces_foreign_keys() const { return false; }  // as far as this node has applied the log
  virtual void nodes(const NodesQuery& query, ReplyFn reply) = 0;
  virtual void leader(bool pretty, std::chrono::nanoseconds timeout, ReplyFn reply) = 0;
  virtual void step_down(std::string node_id, bool wait, const Routing& routing, ReplyFn reply) = 0;
  virtual void remove_node(std::string node_id, const Routing& routing, ReplyFn reply) = 0;
  // 200, or 204 when there is nothing new. `trailing`: log entries to keep, 0: the default.
  virtual void snapshot(std::uint64_t trailing, ReplyFn reply) = 0;
  // Moves what is in SQLite's WAL into the database file, in the background. There are no other snapshots to
  // consolidate.
  virtual void reap(ReplyFn reply) = 0;
  virtual void ready(const ReadyQuery& query, ReplyFn reply) = 0;

  virtual void backup(const BackupQuery& query, const Routing& routing, std::function<void(BackupReply&&)> done) = 0;
  // Where the leader's API is: empty if this node leads. Errc::LeaderNotFound.
  virtual Result<std::string> leader_url() const = 0;
  // Errc::NotOpen, Busy, Io
  virtual Result<std::shared_ptr<UploadWriter>> begin_upload(const UploadOptions& options) = 0;
  virtual Result<> may_boot() const = 0;  // BadRequest "not leader", "not single-node"
  // Replaces the database on all nodes by a staged image, which belongs to the node from now on. `done`: the index of
  // its entry, and who did it (X-RQLITE-SERVED-BY). Errors: LeaderNotFound, NotLeader, Unauthorized, Busy, Timeout ...
  // `if_version`: 0, or a BackupReply::data_version. Then also TransactionConflict (the database has changed), and
  // Unsupported.
  virtual void load_image(const pb::LoadImage& image, std::uint64_t if_version, const Routing& routing,
                          std::function<void(Result<Index>, std::string served_by)> done) = 0;
  virtual void proof(const ProofQuery& query, const Routing& routing, ReplyFn reply) = 0;
};

}  // namespace rq::http
