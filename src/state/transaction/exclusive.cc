#include "transaction/exclusive.h"

#include <memory>
#include <optional>
#include <utility>

namespace rq::transaction {

void enter_exclusively(Gate& gate, std::function<void(Result<Gate::Pass>)> propose) {
  const std::shared_ptr<Gate::Turn> turn = gate.turn(nullptr);
  const auto finish = [turn, propose = std::move(propose)](Result<Gate::Pass> pass) {
    if (!pass) pass.error().effect = WriteEffect::None;
    propose(std::move(pass));
    turn->end();
  };
  turn->take_next([turn, finish](const Result<>& taken) {
    if (!taken) return finish(fail(taken.error()));
    turn->hold(sql::TableUse::everything(), std::nullopt,
               [turn, finish](const Result<Gate::View>& held) { finish(held ? turn->commit() : fail(held.error())); });
  });
}

}  // namespace rq::transaction
