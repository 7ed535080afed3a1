#include "changes/batch.h"

#include "base/assert.h"
#include "base/go_text.h"
#include "web/url_text.h"

namespace rq::changes {
namespace {

// The text with what no URI may have in it escaped.
std::string as_uri(std::string_view text) { return web::url_escaped(text, ":/?#[]@!$&'()*+,;=%"); }

}  // namespace

std::string BatchForm::content_type() const {
  if (!cloud_events) return "application/json";
  return alone ? "application/cloudevents+json; charset=UTF-8" : "application/cloudevents-batch+json; charset=UTF-8";
}

void Batch::add(const journal::Piece& piece, bool needed) {
  Element element{.head = head_of(piece, render_), .seq_by_rows = piece.number * kSeqPerPiece + piece.rows.size()};
  const bool any = append_events(element.events, piece, render_, &element.ends);
  if (!any && !element.head.schema && element.head.reset.empty() && !needed) return;
  bytes_ += element.events.size();
  elements_.push_back(std::move(element));
}

void Batch::add_first(const ElementHead& head) { elements_.push_front({.head = head, .seq_by_rows = head.seq}); }

void Batch::remove(std::uint64_t elements) {
  RQ_ASSERT(elements <= elements_.size());
  for (; elements > 0; --elements) {
    bytes_ -= elements_.front().events.size();
    elements_.pop_front();
  }
}

void Batch::split_first() {
  RQ_ASSERT(can_split_first());
  Element& second = elements_.front();
  const auto middle = second.ends.begin() + static_cast<std::ptrdiff_t>(second.ends.size() / 2);
  const EventEnd cut = *(middle - 1);
  Element first{.head = second.head,
                .seq_by_rows = second.head.seq * kSeqPerPiece + cut.rows,
                .events = second.events.substr(0, cut.offset),
                .ends = {second.ends.begin(), middle}};
  first.head.more = true;
  const std::size_t removed = cut.offset + 1;  // with the comma
  second.events.erase(0, removed);
  second.ends.erase(second.ends.begin(), middle);
  for (EventEnd& end : second.ends) end.offset -= removed;
  --bytes_;
  elements_.push_front(std::move(first));
}

void Batch::append(std::string& out, const ElementHead& head, std::string_view events) const {
  if (form_.cloud_events) {
    out.append(R"({"specversion":"1.0","id":")");
    if (!form_.database.empty()) out.append(form_.database).append("/");
    out.append(std::to_string(head.index.value));
    if (render_.history != 0) out.append("-").append(std::to_string(render_.history));
    out.append(".").append(std::to_string(head.seq)).append(R"(","source":)");
    append_json_string(out, as_uri(form_.service_id));
    if (!form_.database.empty()) out.append(R"(,"subject":")").append(form_.database).append("\"");
    out.append(R"(,"type":"io.rqlite.changes","time":")").append(rfc3339_text(head.committed));
    out += R"(","datacontenttype":"application/json","data":)";
  }
  append_head(out, head, render_);
  out.append(events).append(form_.cloud_events ? "]}}" : "]}");
}

Batch::Request Batch::request(const Wanted& wanted) const {
  RQ_ASSERT(!elements_.empty());
  Request request;
  std::string& out = request.text;
  const std::string_view end = !form_.cloud_events ? "]}" : form_.alone ? "" : "]";
  if (!form_.cloud_events) {
    out += '{';
    if (!form_.service_id.empty()) {
      out += R"("service_id":)";
      append_json_string(out, form_.service_id);
      out += ',';
    }
    out += R"("node_id":)";
    append_json_string(out, form_.node_id);
    if (!form_.database.empty()) out.append(R"(,"database":")").append(form_.database).append("\"");
    out += R"(,"payload":[)";
  } else if (!form_.alone) {
    out += '[';
  }
  for (const Element& element : elements_) {
    const std::size_t before = out.size();
    const bool first = request.elements == 0;
    if (!first && (request.elements >= wanted.elements_max || before + element.events.size() > wanted.bytes_max)) break;
    ElementHead head = element.head;
    if (head.index == wanted.split) head.seq = element.seq_by_rows;
    if (first && head.reset.empty()) head.reset = wanted.reset;
    if (!first) out += ',';
    append(out, head, element.events);
    if (!first && out.size() + end.size() > wanted.bytes_max) {
      out.resize(before);
      break;
    }
    ++request.elements;
    request.last = std::move(head);
  }
  out += end;
  return request;
}

}  // namespace rq::changes
