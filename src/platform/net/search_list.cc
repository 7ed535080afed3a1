#include "net/search_list.h"

#include <algorithm>
#include <sstream>

#include "base/strings.h"
#include "net/system_files.h"

namespace rq::net {
namespace {

constexpr std::string_view kComment = "#;";

}  // namespace

SearchList::SearchList(const Sources& sources) {
  if (const std::size_t dot = sources.host_name.find('.'); dot != std::string::npos)
    set_domains(std::string_view(sources.host_name).substr(dot + 1));
  std::istringstream file(sources.resolv_conf);
  for (std::string key, rest; file >> key && std::getline(file, rest);) {
    if (key == "search" || key == "domain") set_domains(rest);
    if (key == "options") set_options(rest);
  }
  if (sources.local_domain != nullptr) set_domains(sources.local_domain);
  if (sources.res_options != nullptr) set_options(sources.res_options);
}

void SearchList::set_domains(std::string_view words) {
  domains_ = words_of(words, kComment);
  std::erase(domains_, ".");  // the name itself is always tried
}

void SearchList::set_options(std::string_view words) {
  constexpr std::string_view kNdots = "ndots:";
  for (const std::string_view option : words_of(words, kComment))
    if (option.starts_with(kNdots)) ndots_ = to_number<std::size_t>(option.substr(kNdots.size())).value_or(ndots_);
}

std::vector<std::string> SearchList::candidates(const std::string& host) const {
  if (host.ends_with('.')) return {host};
  std::vector<std::string> names(domains_.size(), host + ".");
  for (std::size_t i = 0; i < names.size(); ++i) names[i] += domains_[i];
  const auto dots = static_cast<std::size_t>(std::ranges::count(host, '.'));
  names.insert(dots >= ndots_ ? names.begin() : names.end(), host);
  return names;
}

}  // namespace rq::net
