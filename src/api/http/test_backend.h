// For tests of the Api: an exchange that keeps its answer, and a backend that does as it is told.
#pragma once

#include <gtest/gtest.h>

#include "http/backend.h"
#include "http/server.h"

namespace rq::http {

class FakeExchange : public Exchange {
 public:
  FakeExchange(std::string method, std::string target) {
    request.method = std::move(method);
    request.target = std::move(target);
  }
  void respond(Response&& response) override {
    ++answers;
    answer = std::move(response);
    later = nullptr;  // it holds this exchange
  }
  bool client_gone() const override { return gone; }
  void after(std::chrono::nanoseconds, std::function<void()> work) override { later = std::move(work); }
  void on_net_thread(std::function<void()> work) override { work(); }
  int answers = 0;
  Response answer;
  bool gone = false;
  std::function<void()> later;
};

class FakeBackend final : public Backend {
 public:
  // What is answered next.
  BackupReply backup_reply;
  bool knows_leader = true;
  Result<std::string> url = std::string();
  Result<> boot = Result<>();
  std::optional<Error> write_error, finish_error, load_error, begin_error;
  std::function<SqlReply(const pb::Request&)> on_sql;  // null: sql_reply
  SqlReply sql_reply{.rendered = "{\"results\":[{}]}", .served_by = "leader:1"};
  // What came.
  BackupQuery asked;
  UploadOptions options;
  std::string body, staged;
  int loads = 0, writers = 0;
  pb::Request sql_request;
  session::SqlTransaction sql_transaction;

  class Writer final : public UploadWriter {
   public:
    explicit Writer(FakeBackend& backend) : backend_(backend) { ++backend_.writers; }
    ~Writer() override { --backend_.writers; }
    void write(std::string&& piece, std::function<void(Result<>)> done) override {
      backend_.body += piece;
      done(backend_.write_error ? Result<>(fail(*backend_.write_error)) : Result<>());
    }
    void finish(std::function<void(Result<Upload>)> done) override {
      if (backend_.finish_error) return done(fail(*backend_.finish_error));
      Upload upload{.is_image = backend_.body.starts_with("SQLite format"), .sql = backend_.body};
      upload.image.set_name("load-1");
      done(std::move(upload));
    }

   private:
    FakeBackend& backend_;
  };

  void backup(const BackupQuery& query, const Routing&, std::function<void(BackupReply&&)> done) override {
    asked = query;
    done(std::move(backup_reply));
  }
  Result<std::string> leader_url() const override { return url; }
  Result<std::shared_ptr<UploadWriter>> begin_upload(const UploadOptions& given) override {
    options = given;
    if (begin_error) return fail(*begin_error);
    return std::make_shared<Writer>(*this);
  }
  Result<> may_boot() const override { return boot; }
  void load_image(const pb::LoadImage& image, std::uint64_t, const Routing&,
                  std::function<void(Result<Index>, std::string)> done) override {
    ++loads;
    staged = image.name();
    if (load_error) return done(fail(*load_error), {});
    done(Index{7}, "leader:2");
  }
  void sql(std::shared_ptr<SqlCall> call) override {
    sql_request = call->request;
    sql_transaction = call->transaction;
    call->done(on_sql ? on_sql(call->request) : SqlReply(sql_reply));
  }
  bool supports_sessions() const override { return true; }
  bool has_leader() const override { return knows_leader; }
  void nodes(const NodesQuery&, ReplyFn) override {}
  void leader(bool, std::chrono::nanoseconds, ReplyFn) override {}
  void step_down(std::string, bool, const Routing&, ReplyFn) override {}
  void remove_node(std::string, const Routing&, ReplyFn) override {}
  void snapshot(std::uint64_t, ReplyFn) override {}
  void reap(ReplyFn) override {}
  void ready(const ReadyQuery&, ReplyFn) override {}
  void proof(const ProofQuery&, const Routing&, ReplyFn) override {}
};

}  // namespace rq::http
