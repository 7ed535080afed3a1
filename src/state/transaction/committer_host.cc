#include "transaction/committer_host.h"

#include <memory>
#include <utility>

#include "executor/settings.h"

namespace rq::transaction {
namespace {

// A view and the read transaction that it shows.
struct BatchView {
  BatchView(Views& pool, sql::PinnedRead pinned) : views(pool), reader(std::move(pinned)), view(pool.take()) {}
  ~BatchView() { views.give_back(std::move(view)); }
  BatchView(const BatchView&) = delete;
  BatchView& operator=(const BatchView&) = delete;

  Views& views;
  sql::PinnedRead reader;
  Views::View view;
};

}  // namespace

Result<Committer::Snapshot> CommitterHost::open_snapshot() {
  const Term term = node_.replica.applied_term();  // first, so that the view has all entries of earlier terms
  RQ_TRY(sql::PinnedRead reader, node_.pool.pin_urgently());
  const auto owner = std::make_shared<BatchView>(node_.views, std::move(reader));
  const ledger::Registers settings = node_.settings();
  RQ_CHECK(owner->view->begin(owner->reader.reader(), {.settings = settings, .counters = {}}));
  return Committer::Snapshot{.view = {owner, owner->view.get()},
                             .term = term,
                             .chains_units = executor::apply_rules(settings) >= executor::kChainedUnits};
}

std::optional<Error> CommitterHost::refusal() {
  const std::optional<Error> refusal = node_.refuses();
  return refusal ? refusal : node_.refuses_writes();
}

}  // namespace rq::transaction
