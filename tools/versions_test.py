#!/usr/bin/env python3
"""The server and the drivers have the number that follows the last row in the table of releases.

Package managers keep an installed driver whose version is not lower. Each driver states its own version, because it
must build from its directory alone.
"""

import json
import re
import unittest

from release_builds import TOP, releases

NUMBER = releases()[-1].number + 1
JAR = r"<artifactId>rqlitepp-[\w-]+</artifactId>\s*<version>(\d+)\.0\.0<"
# In each pattern, the group is the number of the release.
PLACES = {
    "CMakeLists.txt": r"set\(RQ_RELEASE (\d+)\)",
    "clients/go/version.go": r'Version = "(\d+)\.0\.0"',
    "clients/java/hibernate/pom.xml": JAR,
    "clients/java/pom.xml": JAR,
    "clients/java/spring/pom.xml": JAR,
    "clients/java/src/main/java/rqlitepp/Driver.java": r"RELEASE = (\d+);",
    "clients/python/rqlitepp/__init__.py": r'__version__ = "(\d+)\.0\.0"',
    # The package can be installed as @libsql/client, so npm must accept it where 0.18 of that one is required.
    "clients/typescript/package.json": r'"version": "0\.18\.(\d+)"',
    "docs/develop/java.md": r"rqlitepp-[\w-]+(?::|</artifactId>\s*<version>)(\d+)\.0\.0",
    "package.json": r'"version": "0\.18\.(\d+)"',
    "src/admin/connect/templates.h": r"rqlitepp-[\w-]+:(\d+)\.0\.0",
    "tests/clients/driver-java/pom.xml": JAR,
    "tests/clients/driver-spring/pom.xml": JAR,
    "tests/clients/driver-spring-jdbc/pom.xml": JAR,
}


class VersionsTest(unittest.TestCase):
    def test_each_version_is_that_of_the_next_release(self):
        for name, pattern in PLACES.items():
            with self.subTest(name):
                self.assertEqual(set(re.findall(pattern, (TOP / name).read_text())), {str(NUMBER)}, pattern)

    def test_every_driver_is_checked(self):
        """The importer ships with the server, and has no version of its own."""
        for driver in (path for path in (TOP / "clients").iterdir() if path.is_dir() and path.name != "pgimport"):
            self.assertTrue(any((TOP / name).is_relative_to(driver) for name in PLACES), driver)

    def test_npm_installs_the_same_package_from_a_git_url(self):
        """npm reads only the manifest at the top of a repository, and builds with that one's tools."""
        top, driver, tools = (
            json.loads((TOP / folder / "package.json").read_text())
            for folder in (".", "clients/typescript", "tools/console")
        )
        self.assertLessEqual(top.pop("devDependencies").items(), tools["devDependencies"].items())
        self.assertEqual(top | {"scripts": None}, driver | {"scripts": None})

    def test_the_changelog_has_a_section_for_each_release(self):
        expected = ["Unreleased", *(f"Release {release.number}" for release in reversed(releases()))]
        self.assertEqual(re.findall(r"^## (.*)", (TOP / "CHANGELOG.md").read_text(), re.M), expected)


if __name__ == "__main__":
    unittest.main()
