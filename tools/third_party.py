"""Lists the third-party code in our programs, and writes its notices and a CycloneDX SBOM (cmake/Licenses.cmake).

A file is replaced only if its content changes, because the programs are then linked again.
"""

import argparse
import json
import platform
import re
import shutil
import subprocess
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

TOP = Path(__file__).resolve().parents[1]
COMMON_LICENSES = Path("/usr/share/common-licenses")
GCC_LIBRARIES = ("libstdc++.a", "libgcc.a")
LITERAL_CHARACTERS = 8000  # compilers limit the length of one string literal


@dataclass(frozen=True, order=True)
class Component:
    kind: str
    name: str
    version: str
    notice: str
    purl: str = ""
    license: str = ""  # an SPDX expression; Debian's packages have none
    cpe: str = ""


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def read(path: Path) -> str:
    return path.read_text("utf-8", errors="replace").strip()


def debian_package(package: str) -> Component:
    fields = "${Package} ${Version} ${Architecture} ${source:Package}"
    name, version, architecture, source = output_of("dpkg-query", "-W", "-f", fields, package).split()
    system = platform.freedesktop_os_release()
    qualifiers = f"arch={architecture}&distro={system['ID']}-{system.get('VERSION_ID', 'sid')}&upstream={quote(source)}"
    purl = f"pkg:deb/{system['ID']}/{quote(name)}@{quote(version, ':')}?{qualifiers}"
    notice = Path("/usr/share/doc", name, "copyright")  # some container images omit these files
    return Component("package", name, version, read(notice) if notice.exists() else f"See {notice}.", purl)


def gcc_library(name: str, version: str) -> Component:
    notice = "Copyright Free Software Foundation, Inc. Used under the GCC Runtime Library Exception 3.1 to the GPL 3."
    terms, cpe = "GPL-3.0-or-later WITH GCC-exception-3.1", f"cpe:2.3:a:gnu:gcc:{version}:*:*:*:*:*:*:*"
    return Component("library", name, version, notice, f"pkg:generic/{quote(name)}@{version}", terms, cpe)


def system_libraries(files: list[Path], gcc_version: str) -> Iterator[Component]:
    """A library that dpkg has not installed is listed by the name of its file."""
    paths, found = [str(file.resolve(strict=True)) for file in files], ""
    if shutil.which("dpkg-query"):
        search = subprocess.run(["dpkg-query", "-S", *paths], capture_output=True, text=True, check=False)
        if search.returncode > 1:
            raise RuntimeError(search.stderr)
        found = search.stdout
    packages = {path: package for package, path in re.findall(r"^([^\s,]+)(?:, .*)?: (/.*)$", found, re.M)}
    yield from map(debian_package, set(packages.values()))
    for path in map(Path, set(paths) - set(packages)):
        if path.name in GCC_LIBRARIES:
            yield gcc_library(path.stem, gcc_version)
        else:
            yield Component("library", path.name, "", "It is not from a Debian package; see its source.")


def crate(directory: Path) -> Component:
    package = tomllib.loads(read(directory / "Cargo.toml"))["package"]
    name, version, terms = package["name"], package["version"], re.sub(" ?/ ?", " OR ", package["license"])
    names = re.compile("licen[cs]e|copying|notice", re.I)
    files = [file for file in sorted(directory.rglob("*")) if names.match(file.name) and file.is_file()]
    if " AND " not in terms and any("MIT" in file.name.upper() for file in files):  # we choose the shorter one
        files = [file for file in files if "APACHE" not in file.name.upper()]
    authors = ", ".join(package.get("authors") or [f"the authors of {name}"])
    notice = "\n\n".join(map(read, files)) or f"{terms}, as its Cargo.toml says. By {authors}."
    return Component("crate", name, version, notice, f"pkg:cargo/{name}@{quote(version)}", terms)


def rust_libraries(vendored: Path, target: str) -> Iterator[Component]:
    options = ["--package=rq_rust", "--edges=normal,no-proc-macro", "--prefix=none", "--format={p}"]
    tree = output_of(TOP / "tools/cargo", TOP, "tree", *options, *([f"--target={target}"] if target else []))
    for name, version in set(re.findall(r"^(\S+) v(\S+)$", tree, re.M)):  # a path follows our own crates
        yield crate(vendored / f"{name}-{version}")
    version = output_of("rustc", "--version").split()[1]
    notice = f"Copyright The Rust Project Contributors. Used under {COMMON_LICENSES}/Apache-2.0."
    cpe = f"cpe:2.3:a:rust-lang:rust:{version}:*:*:*:*:*:*:*"
    yield Component("library", "rust-std", version, notice, f"pkg:generic/rust-std@{version}", "MIT OR Apache-2.0", cpe)


def sqlite(directory: Path) -> Component:
    (version,) = re.findall(r'#define SQLITE_VERSION +"(.*)"', read(directory / "sqlite3.h"))
    notice = "The authors of SQLite have dedicated it to the public domain."
    cpe = f"cpe:2.3:a:sqlite:sqlite:{version}:*:*:*:*:*:*:*"
    return Component("library", "SQLite", version, notice, f"pkg:generic/sqlite@{version}", "blessing", cpe)


def console_libraries() -> Iterator[Component]:
    locked = json.loads(read(TOP / "tools/console/package-lock.json"))["packages"]
    parts = re.split(r"(?m)^==== (\S+) (\S+) ====$", read(TOP / "src/admin/console/web/vendor/LICENSES.txt"))
    for name, version, notice in zip(parts[1::3], parts[2::3], parts[3::3], strict=True):
        terms = locked[f"node_modules/{name}"].get("license", "")
        yield Component("npm package", name, version, notice.strip(), f"pkg:npm/{quote(name)}@{version}", terms)


def notices(components: list[Component]) -> str:
    """Equal texts appear once. The licenses that they only refer to follow at the end."""
    titles: dict[str, list[str]] = {}
    for one in components:
        # Debian's file for Boost lists each of its source files, in 2 MB.
        notice = read(TOP / "cmake/licenses/BSL-1.0.txt") if one.name.startswith("libboost") else one.notice
        titles.setdefault(notice, []).append(f"{one.kind} {one.name} {one.version}")
    for name in sorted(set(re.findall(rf"{COMMON_LICENSES}/([\w.-]*\w)", " ".join(titles)))):
        if (path := COMMON_LICENSES / name).exists():
            titles.setdefault(read(path), []).append(str(path))
    sections = "".join(f"\n======== {', '.join(names)}\n\n{notice}\n" for notice, names in titles.items())
    return f"rqlite++\n\n{read(TOP / 'LICENSE')}\n\nIts programs contain the following.\n{sections}"


def sbom(components: list[Component], version: str) -> str:
    def entry(one: Component, kind: str = "library") -> dict[str, object]:
        fields: dict[str, object] = {
            "type": kind,
            "bom-ref": one.purl or one.name,
            "name": one.name,
            "version": one.version,
        }
        fields |= {"purl": one.purl, "cpe": one.cpe, "licenses": one.license and [{"expression": one.license}]}
        return {key: value for key, value in fields.items() if value}

    product = entry(Component("", "rqlite++", version, "", license="MIT"), "application")
    entries = list(map(entry, components))
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": product},
        "components": entries,
        "dependencies": [{"ref": product["bom-ref"], "dependsOn": [one["bom-ref"] for one in entries]}],
    }
    return json.dumps(document, indent=2) + "\n"


def cpp_source(text: str) -> str:
    """It uses an array, because GCC does not count more than 262,144 characters at compile time."""
    pieces = "".join(
        f'R"~~~({text[i : i + LITERAL_CHARACTERS]})~~~"\n' for i in range(0, len(text), LITERAL_CHARACTERS)
    )
    body = f"static constexpr char text[] =\n{pieces};\nreturn {{text, sizeof text - 1}};\n"
    return f'#include "app/rqlited/licenses.h"\n\nstd::string_view rq::app::licenses() {{\n{body}}}\n'


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--version", required=True, help="of the packages")
    parser.add_argument("--gcc-version", required=True, help="of libstdc++ and libgcc")
    parser.add_argument("--rust-target", default="", help="of a cross-build")
    parser.add_argument("--crates", type=Path, required=True, help="the directory of the vendored crates")
    parser.add_argument("--sqlite", type=Path, required=True, help="the directory of sqlite3.h")
    parser.add_argument("--output", type=Path, required=True, help="a directory")
    parser.add_argument("files", type=Path, nargs="+", help="an archive or header of each library of the system")
    options = parser.parse_args()
    rust = rust_libraries(options.crates, options.rust_target)
    system = system_libraries(options.files, options.gcc_version)
    components = sorted({sqlite(options.sqlite), *system, *rust, *console_libraries()})
    text = notices(components)
    files = {"licenses.txt": text, "licenses.cc": cpp_source(text), "sbom.cdx.json": sbom(components, options.version)}
    for name, content in files.items():
        if not (path := options.output / name).exists() or path.read_text("utf-8") != content:
            path.write_text(content, "utf-8")


if __name__ == "__main__":
    main()
