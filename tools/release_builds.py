"""The releases, and builds of them from git history.

A build is unoptimized, and is kept in the user's cache under its commit ID. It appears there only when it is complete;
an interrupted one continues. Several processes may ask for it at once.
"""

import fcntl
import os
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

TOP = Path(__file__).resolve().parent.parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "rqlitepp/releases"


@dataclass(frozen=True)
class Release:
    number: int
    commit: str
    feature_version: int


def releases() -> list[Release]:
    """Oldest first. The table in the manual is the only list."""
    rows = re.findall(r"^\| Release (\d+) \| (\w+) \| (\d+) \|", (TOP / "docs/operate/upgrading.md").read_text(), re.M)
    found = [Release(int(number), commit, int(version)) for number, commit, version in rows]
    assert found and [release.number for release in found] == list(range(1, len(found) + 1)), found
    return found


def extract(commit: str, directory: Path, *paths: str) -> None:
    archive = subprocess.run(["git", "archive", commit, *paths], cwd=TOP, stdout=subprocess.PIPE, check=False)
    if archive.returncode != 0:
        sys.exit(f"cannot read commit {commit}: this needs a clone with its history; try git fetch --unshallow")
    directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)


def share_crates(source: Path) -> list[str]:
    """Gives a tree that predates tools/cargo the Rust library from the shared cache. Returns options for CMake."""
    if (source / "tools/cargo").exists() or not (source / "Cargo.lock").exists():
        return []
    cargo = [str(TOP / "tools/cargo"), str(source)]
    vendor = source / "build/crates/vendor"
    vendor.parent.mkdir(parents=True, exist_ok=True)
    vendor.unlink(missing_ok=True)
    vendor.symlink_to(subprocess.check_output([*cargo, "vendor"], text=True).strip())
    subprocess.run([*cargo, "library", source / "build/rust/release/librq_rust.a"], check=True)
    return ["-DCARGO=/bin/true"]


def use_current_rust_profiles(source: Path) -> None:
    """With the same crates and optimization levels, tools/cargo reuses what it has compiled for this version."""
    lock, manifest, section = source / "Cargo.lock", source / "Cargo.toml", "[profile.release]"
    if lock.exists() and lock.read_bytes() == (TOP / "Cargo.lock").read_bytes():
        profiles = (TOP / "Cargo.toml").read_text().partition(section)[2]
        manifest.write_text(manifest.read_text().partition(section)[0] + section + profiles)


def build_environment(source: Path) -> dict[str, str]:
    """Selects Debian's GCC, for which the releases were written, or clang with its library, which is faster."""
    environment = {**os.environ, "GLIBC_TUNABLES": os.environ.get("RQ_FAST_MALLOC", "")}  # see tools/build.bash
    environment |= {"CC": "/usr/bin/gcc", "CXX": "/usr/bin/g++"}
    script, clang = source / "tools/build.bash", "clang++-22"
    if script.exists() and "clang++" in script.read_text() and shutil.which(clang):
        libgcc = Path(subprocess.check_output([environment["CXX"], "-print-libgcc-file-name"], text=True).strip())
        environment["CXX"] = f"{clang} --gcc-install-dir={libgcc.parent}"
    return environment


def build(commit: str, source: Path) -> Path:
    extract(commit, source)
    for module in source.glob("cmake/*.cmake"):  # COLD components, which otherwise cannot use the precompiled headers
        module.write_text(re.sub(" -O[1sz]", " -O0", module.read_text()))
    use_current_rust_profiles(source)
    directory, log = source / "build/plain", source / "build.log"
    options = ["-DCMAKE_BUILD_TYPE=None", "-DRQ_TESTS=OFF", "-DRQ_WERROR=OFF", "-DCCACHE=OFF", *share_crates(source)]
    configure = ["cmake", "-G", "Ninja", "-S", str(source), "-B", str(directory), *options]
    for command in (configure, ["cmake", "--build", str(directory), "--target", "rqlited"]):
        with log.open("w") as file:
            if subprocess.call(command, env=build_environment(source), stdout=file, stderr=file) != 0:
                sys.exit(f"{log.read_text()[-3000:]}\ncannot build {commit}; the complete output is in {log}")
    return directory / "bin/rqlited"


def rqlited_of(commit: str) -> Path:
    binary, source = CACHE / commit / "rqlited", CACHE / commit / "source"
    binary.parent.mkdir(parents=True, exist_ok=True)
    with (binary.parent / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not binary.exists():
            print(f"building {commit} once, which takes some minutes; progress is in {source}/build.log", flush=True)
            build(commit, source).rename(binary)
            shutil.rmtree(source)
    return binary
