// Clients that hold transactions open on the leader, and others that write the same tables by single requests. What all
// of them saw is one history, which must be serializable (sim/serializability.h).
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "sim/clients.h"
#include "sim/serializability.h"
#include "sim/session.h"

namespace rq::sim {

class TransactionClients {
 public:
  TransactionClients(Shared& shared, Clients& clients) : shared_(shared), clients_(clients) {}

  void set_up(std::function<void()> done);
  void start();
  void stop() { stopped_ = true; }
  // Whoever must know what became of a COMMIT has his answer.
  bool at_rest() const { return asking_ == 0; }
  void check(Node& node);
  std::size_t committed() const { return committed_; }

 private:
  struct Running;  // a transaction of a client
  struct Statement;

  void set_edition(const std::function<void()>& done);
  void next(unsigned client);
  void transact(unsigned client);
  Statement next_statement(Running& one);
  Statement locking_read(unsigned object);
  Statement concurrent_statement(Running& one, unsigned object);
  std::string migration();
  bool note_response(Running& one, const Statement& statement, const std::string& results);
  void go_on(const std::shared_ptr<Running>& one);
  void commit(const std::shared_ptr<Running>& one);
  void conflicted(const std::shared_ptr<Running>& one, const Error& why);
  void ask_fate(const std::shared_ptr<Running>& one);
  void over(const std::shared_ptr<Running>& one, Fate fate);
  void write_once(unsigned client);
  void read_all(unsigned client);
  void change_schema(unsigned client);
  void raise_apply_rules();
  void note_writes(const Transaction& acknowledged);
  void single(unsigned client, const std::string& sql, std::vector<Access> accesses, bool sure);
  void check_index(Node& node, const Versions& versions);
  Node* contact();
  std::int64_t now() const { return world().now().count(); }
  World& world() const { return shared_.world; }

  Shared& shared_;
  Clients& clients_;
  std::vector<Transaction> history_;
  std::map<unsigned, std::uint64_t> newest_;  // object -> the value of its last acknowledged write
  std::uint64_t values_ = 0, transactions_ = 0;
  std::size_t asking_ = 0, committed_ = 0;
  bool stopped_ = false;
};

}  // namespace rq::sim
