// Batch: the elements that change capture has read and not yet delivered, and the requests that carry them. Pure.
//
//   {"service_id":"svc-1","node_id":"n1","payload":[ELEMENT,...]}
//
// or, for who speaks CloudEvents 1.0, an event for each element, whose `data` it is: one alone, or a list
// (https://github.com/cloudevents/spec, JSON format and HTTP binding). `source` is the service_id, as a URI may have
// it; with `id` it names the element for ever.
//
// An element that is too large for the receiver is halved, repeatedly if necessary. The cuts depend on the events
// alone, so another leader that meets the same limit makes the same parts. In an entry that is split, `seq` is
// kSeqPerPiece times the number of the piece plus the number of the element's last row within the piece. A consumer
// that ignores what is not above its highest `seq` therefore never skips a row, even if the limit changes.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "changes/render.h"
#include "journal/journal.h"

namespace rq::changes {

struct BatchForm {
  RenderOptions render;
  std::string service_id, node_id;
  std::string database;  // a valid name, which needs no escaping; empty: `main`
  bool cloud_events = false;
  bool alone = false;  // a CloudEvent without a list around it: one element is all a batch takes

  std::string content_type() const;
};

class Batch {
 public:
  static constexpr std::uint64_t kSeqPerPiece = 100'000;  // a piece has at most 65,537 rows

  // The form outlives it. `present`: its rows are those that are there, no changes.
  explicit Batch(const BatchForm& form, std::uint32_t history = 0, bool present = false)
      : form_(form), render_(form.render) {
    render_.history = history;
    render_.snapshot = present;
  }

  // Leaves out a piece that has nothing to tell, unless `needed`.
  void add(const journal::Piece& piece, bool needed = false);
  void add_first(const ElementHead& head);  // without events, and with its `seq` as it is
  std::uint64_t elements() const { return elements_.size(); }
  std::size_t bytes() const { return bytes_; }  // of the events

  struct Wanted {
    std::size_t elements_max = SIZE_MAX, bytes_max = SIZE_MAX;
    Index split;             // the entry that is numbered by rows
    std::string_view reset;  // for the first element, unless it has one
  };
  struct Request {
    std::string text;
    std::uint64_t elements = 0;
    ElementHead last;
  };
  // The leading elements that fit, and at least one.
  Request request(const Wanted& wanted) const;
  void remove(std::uint64_t elements);  // the leading ones

  bool can_split_first() const { return elements_.front().ends.size() > 1; }
  void split_first();

 private:
  struct Element {
    ElementHead head;
    std::uint64_t seq_by_rows = 0;
    std::string events;
    std::vector<EventEnd> ends;
  };
  void append(std::string& out, const ElementHead& head, std::string_view events) const;

  const BatchForm& form_;
  RenderOptions render_;
  std::deque<Element> elements_;
  std::size_t bytes_ = 0;
};

}  // namespace rq::changes
