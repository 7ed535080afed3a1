#!/usr/bin/env python3
"""What tools/system.bash installs and changes on systems that a stub of apt describes, and builds after an upgrade."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parent.parent
# A line of `offered` is a package and its version; those of `security` are offered once its source exists.
# A line of `installed` is a package and its architecture.
STUBS = r"""
set -euo pipefail
say() { :; }
die() { echo "$*"; exit 1; }
. tools/system.bash
offers() { cat "$D/offered"; ! compgen -G "$D/sources/*" > /dev/null || cat "$D/security"; }
as_root() { "$@"; }
dpkg-query() { sed -n "s/^${4%:*} /install ok installed /p" "$D/installed"; }
native_architecture=amd64
apt-get() { echo http://mirror.invalid/debian/; }
apt_get() { [ "$1" = update ] || echo "installed ${*:4}" >&3; }
apt-cache() { offers | sed -n "s/^$2 /  Candidate: /p"; }
exec 3>&1
install_packages "$@"
"""


def install(system, offered, security="", installed="", wanted=("boost81 | boost83", "clang-22")):
    """Returns the output and the sources that were added."""
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        (directory / "sources").mkdir()
        (directory / "os-release").write_text("ID={}\nVERSION_CODENAME={}\n".format(*system.split()))
        (directory / "offered").write_text(offered + "\n")
        (directory / "security").write_text(security + "\n")
        (directory / "installed").write_text(installed + "\n")
        variables = [f"D={name}", f"RQ_OS_RELEASE={name}/os-release", f"RQ_APT_SOURCES={name}/sources"]
        command = ["env", *variables, "bash", "-c", STUBS, "bash", *wanted]
        done = subprocess.run(command, cwd=TOP, stdout=subprocess.PIPE, text=True, check=False)
        return done.stdout.strip(), [file.read_text().strip() for file in (directory / "sources").iterdir()]


class Packages(unittest.TestCase):
    def test_debian_gets_the_security_updates_of_its_own_release(self):
        self.assertEqual(
            install("debian trixie", "boost83 1.83", "clang-22 22.1.8"),
            ("installed boost83 clang-22", ["deb http://mirror.invalid/debian-security trixie-security main"]),
        )

    def test_no_source_is_added_if_everything_is_offered(self):
        self.assertEqual(install("debian trixie", "boost83 1.83\nclang-22 22.1.8"), ("installed boost83 clang-22", []))

    def test_a_package_of_another_architecture_is_not_the_wanted_one(self):
        wanted = ("native", "foreign", "headers", "native:arm64", "foreign:arm64")
        offered = "\n".join(f"{name} 1" for name in wanted)
        output, _ = install("debian trixie", offered, "", "native amd64\nforeign arm64\nheaders all", wanted)
        self.assertEqual(output, "installed foreign native:arm64")

    def test_nothing_changes_if_anything_is_not_offered(self):
        for system, offered, security, needed in (
            ("ubuntu jammy", "boost81 1.81", "clang-22 22.1.8", "clang-22"),
            ("debian bullseye", "boost81 1.81", "clang-19 19.1.7", "clang-22"),
            ("debian bullseye", "", "clang-22 22.1.8", "boost81 | boost83"),
        ):
            output, sources = install(system, offered, security)
            self.assertTrue(output.startswith("nothing was installed") and needed in output, output)
            self.assertEqual(sources, [])


class Toolchains(unittest.TestCase):
    def problems(self, rustc, go):
        script = f"""
            die() {{ echo "$*"; }}
            . tools/system.bash; . tools/toolchains.bash
            rustc() {{ {rustc}; }}
            go() {{ {go}; }}
            require advice rustc go"""
        return subprocess.check_output(["bash", "-euo", "pipefail", "-c", script], cwd=TOP, text=True).splitlines()[
            1:-1
        ]

    def test_versions_are_compared_as_numbers(self):
        self.assertEqual(self.problems("echo rustc 1.100.0", "echo go version go1.100 linux/amd64"), [])

    def test_each_old_or_missing_program_is_named(self):
        self.assertEqual(
            self.problems("echo rustc 1.99.1", "return 127"),
            ["  rustc 1.100 or later (found: 1.99.1)", "  go 1.27 or later (found: none)"],
        )


class Upgrades(unittest.TestCase):
    def test_a_precompiled_header_is_removed_only_after_one_of_its_headers_was_replaced(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        header, precompiled = directory / "used.h", directory / "CMakeFiles/headers.dir/a.pch"
        header.touch()
        (directory / "build.ninja").write_text(
            f"rule compile\n  command = echo $out: {header} > a.d && echo > $out\n  depfile = a.d\n  deps = gcc\n"
            f"build {precompiled.relative_to(directory)}: compile\n"
        )
        subprocess.run(["ninja", "-C", directory], stdout=subprocess.DEVNULL, check=True)

        def survives_upgrade_of(file):
            file.touch()
            os.utime(file, (1, 1))
            while file.stat().st_ctime_ns <= precompiled.stat().st_mtime_ns:  # until the file system's clock ticks
                os.utime(file, (1, 1))
            script = '. tools/build.bash; remove_stale_precompiled_headers "$0"'
            subprocess.run(["bash", "-euo", "pipefail", "-c", script, directory], cwd=TOP, check=True)
            return precompiled.exists()

        self.assertTrue(survives_upgrade_of(directory / "unused.h"))
        self.assertFalse(survives_upgrade_of(header))


if __name__ == "__main__":
    unittest.main()
