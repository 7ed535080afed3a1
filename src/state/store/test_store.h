// One node's store with its threads, on real files, for tests.
#pragma once

#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>
#include <memory>
#include <string>
#include <thread>

#include "io/posix_disk.h"
#include "store/store.h"

namespace rq::store::test {

class OneStore : public ::testing::Test {
 protected:
  // Founds a cluster of this node alone, and waits until it leads.
  void open(const transaction::TransactionOptions& transactions = {}) {
    std::string pattern = (std::filesystem::temp_directory_path() / "rq-store-XXXXXX").string();
    dir_ = mkdtemp(pattern.data());
    auto opened = Store::open({.data_dir = dir_, .self = kSelf, .transactions = transactions}, disk_, clock_, rng_,
                              metrics_, others_);
    ASSERT_TRUE(opened) << opened.error().text();
    store_ = *std::move(opened);
    replica::MembershipRecord record{.cluster_id = 7};
    record.members.put({.raft_id = kSelf, .node_id = "n1", .raft_addr = "h:1"});
    ASSERT_TRUE(store_->replica().bootstrap(record, {.voters = {kSelf}}));
    ASSERT_TRUE(store_->start());
    while (!store_->replica().may_serve_weak()) std::this_thread::yield();
  }
  void TearDown() override {
    store_.reset();
    std::filesystem::remove_all(dir_);
  }

  struct Others final : replica::Replica::Events {  // there are none
    void send(std::vector<raft::Message>&&) override {}
    void membership_changed(const replica::MembershipRecord&, const raft::ConfState&) override {}
    void role_changed(const raft::Status&) override {}
  };

  static constexpr RaftId kSelf{11};
  io::PosixDisk disk_;
  SystemClock clock_;
  SystemRng rng_;
  Metrics metrics_;
  Others others_;
  std::string dir_;
  std::unique_ptr<Store> store_;
};

}  // namespace rq::store::test
