#include "ops/symbols.h"

#include <cxxabi.h>
#include <dlfcn.h>
#include <elf.h>
#include <link.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <memory>
#include <span>

#include "base/hex.h"

namespace rq::ops {
namespace {

template <class T>
bool read_at(FILE* file, std::uint64_t offset, T* out, std::size_t count) {
  return std::fseek(file, static_cast<long>(offset), SEEK_SET) == 0 && std::fread(out, sizeof(T), count, file) == count;
}

// Without the list of arguments: lines of a profile must stay readable. Operators and lambdas keep theirs.
std::string shortened(const char* mangled) {
  int status = 0;
  const std::unique_ptr<char, decltype(&std::free)> demangled(abi::__cxa_demangle(mangled, nullptr, nullptr, &status),
                                                              &std::free);
  std::string name = status == 0 ? demangled.get() : mangled;
  int depth = 0;
  for (std::size_t i = name.size(); i-- > 0;) {  // the last parenthesis at top level opens the arguments
    const char c = name[i];
    if (c == ')' || c == '>')
      ++depth;
    else if (c == '<')
      --depth;
    else if (c == '(' && --depth == 0 && i > 0) {
      if (name[i - 1] != ' ' && name[i - 1] != ':') name.resize(i);
      break;
    }
  }
  std::ranges::replace(name, ';', ':');
  return name;
}

std::string hex(std::uintptr_t value) {
  char text[24];
  return {text, static_cast<std::size_t>(std::snprintf(text, sizeof text, "0x%lx", static_cast<unsigned long>(value)))};
}

// In hexadecimal; empty if the program has none.
std::string build_id(const dl_phdr_info& program) {
  for (const Elf64_Phdr& segment : std::span(program.dlpi_phdr, program.dlpi_phnum)) {
    if (segment.p_type != PT_NOTE) continue;
    const auto* notes = reinterpret_cast<const char*>(program.dlpi_addr + segment.p_vaddr);
    const std::size_t unit = segment.p_align == 8 ? 8 : 4;
    const auto aligned = [unit](std::size_t offset) { return (offset + unit - 1) / unit * unit; };
    for (std::size_t at = 0; at + sizeof(Elf64_Nhdr) <= segment.p_memsz;) {
      Elf64_Nhdr note{};
      std::memcpy(&note, notes + at, sizeof note);
      const char* owner = notes + at + sizeof note;
      const std::size_t value = aligned(at + sizeof note + note.n_namesz);
      at = aligned(value + note.n_descsz);
      if (note.n_type == NT_GNU_BUILD_ID && note.n_namesz == 4 && std::memcmp(owner, "GNU", 4) == 0)
        return hex_of({notes + value, note.n_descsz});
    }
  }
  return {};
}

}  // namespace

Symbols::Symbols() {
  dl_phdr_info program{};
  dl_iterate_phdr(
      [](dl_phdr_info* info, std::size_t, void* first) {
        *static_cast<dl_phdr_info*>(first) = *info;  // the program itself comes first
        return 1;
      },
      &program);
  base_ = program.dlpi_addr;
  load("/proc/self/exe");
  if (!functions_.empty()) return;
  std::string id = build_id(program);
  std::error_code error;
  const std::filesystem::path directory = std::filesystem::read_symlink("/proc/self/exe", error).parent_path();
  if (!error && !id.empty()) load(directory / "../lib/debug/.build-id" / (id.insert(2, "/") + ".debug"));
}

void Symbols::load(const std::string& path) {
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(path.c_str(), "rbe"), &std::fclose);
  Elf64_Ehdr header{};
  if (!file || !read_at(file.get(), 0, &header, 1) || std::memcmp(header.e_ident, ELFMAG, SELFMAG) != 0 ||
      header.e_ident[EI_CLASS] != ELFCLASS64)
    return;
  std::vector<Elf64_Shdr> sections(header.e_shnum);
  if (!read_at(file.get(), header.e_shoff, sections.data(), sections.size())) return;
  for (const Elf64_Shdr& section : sections) {
    if (section.sh_type != SHT_SYMTAB || section.sh_entsize != sizeof(Elf64_Sym) || section.sh_link >= sections.size())
      continue;
    std::vector<Elf64_Sym> symbols(section.sh_size / sizeof(Elf64_Sym));
    names_.resize(sections[section.sh_link].sh_size);
    if (!read_at(file.get(), section.sh_offset, symbols.data(), symbols.size()) ||
        !read_at(file.get(), sections[section.sh_link].sh_offset, names_.data(), names_.size()))
      return;
    names_ += '\0';
    for (const Elf64_Sym& symbol : symbols)
      if (ELF64_ST_TYPE(symbol.st_info) == STT_FUNC && symbol.st_value != 0 && symbol.st_name < names_.size())
        functions_.push_back({symbol.st_value, symbol.st_size, symbol.st_name});
  }
  std::ranges::sort(functions_, {}, &Function::begin);
}

std::string Symbols::look_up(std::uintptr_t address) const {
  const std::uintptr_t offset = address - base_;
  const auto after = std::ranges::upper_bound(functions_, offset, {}, &Function::begin);
  if (after != functions_.begin()) {
    const Function& function = *std::prev(after);
    if (offset < function.begin + std::max<std::uintptr_t>(function.size, 1))
      return shortened(names_.data() + function.name);
  }
  Dl_info info{};
  if (dladdr(reinterpret_cast<void*>(address), &info) == 0) return hex(address);
  if (info.dli_sname != nullptr) return shortened(info.dli_sname);
  const char* slash = info.dli_fname == nullptr ? nullptr : std::strrchr(info.dli_fname, '/');
  return std::string(slash == nullptr ? "?" : slash + 1) + "+" +
         hex(address - reinterpret_cast<std::uintptr_t>(info.dli_fbase));
}

const std::string& Symbols::name(std::uintptr_t address) {
  const auto [place, fresh] = known_.try_emplace(address);
  if (fresh) place->second = look_up(address);
  return place->second;
}

}  // namespace rq::ops
