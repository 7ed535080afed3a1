#!/usr/bin/env python3
"""Installs the pinned frameworks and a new package of the driver into build/frameworks: `install.py LANGUAGE`.

The languages are python, node, go and java.
ctest does this before the tests of this directory. To run one by hand, after each change of the driver:

    tests/frameworks/install.py python
    tools/isolated build/frameworks/python/bin/python -B tests/frameworks/django_test.py
"""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
TOP = HERE.parents[1]
INSTALLED = TOP / "build/frameworks"
PYTHON = INSTALLED / "python"
GORM = INSTALLED / "gorm"
HIBERNATE = INSTALLED / "hibernate"
MAVEN_GOAL = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
JVM_OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]  # these suit short runs


def run(*command, cwd=None):
    subprocess.run(command, cwd=cwd, check=True)


def install_once(folder, wanted, install):
    """Calls install() on an empty folder, unless that has succeeded for the same `wanted` text."""
    mark = folder / "installed.txt"
    if not mark.exists() or mark.read_text() != wanted:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        install()
        mark.write_text(wanted)


def install_python():
    pip = [PYTHON / "bin/python", "-m", "pip", "--quiet", "--disable-pip-version-check"]
    install = [*pip, "install", "--no-deps", "--only-binary=:all:"]

    def install_frameworks():
        run(sys.executable, "-m", "venv", PYTHON)
        run(*install, "-r", HERE / "requirements.txt")

    install_once(PYTHON, f"{sys.version}\n{(HERE / 'requirements.txt').read_text()}", install_frameworks)
    with tempfile.TemporaryDirectory() as work:  # setuptools writes into its source
        source = shutil.copytree(TOP / "clients/python", f"{work}/source")
        run(*pip, "wheel", "--no-build-isolation", "--no-index", "--no-deps", "--wheel-dir", work, source)
        run(*install, "--no-index", "--force-reinstall", *Path(work).glob("*.whl"))


def install_project(name, driver):
    """A copy of that directory, with the driver installed under the name that the manual gives for it."""
    source, folder = HERE / name, INSTALLED / name
    options = ["--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--loglevel=error"]

    def install_frameworks():
        shutil.copytree(source, folder, dirs_exist_ok=True)
        run("npm", "ci", *options, cwd=folder)

    install_once(folder, (source / "package-lock.json").read_text(), install_frameworks)
    shutil.copytree(source, folder, dirs_exist_ok=True)
    shutil.rmtree(folder / "node_modules" / driver, ignore_errors=True)  # npm would keep an equal version
    run("npm", "install", "--no-save", *options, f"{driver}@file:../rqlitepp.tgz", cwd=folder)


def install_node():
    INSTALLED.mkdir(parents=True, exist_ok=True)
    run(TOP / "clients/typescript/build", INSTALLED / "rqlitepp.tgz")
    install_project("prisma", "rqlitepp")
    install_project("drizzle", "@libsql/client")


def install_go():
    """The tests of the GORM dialect, with the modules that its go.sum pins. With cgo, GORM would compile SQLite."""
    GORM.mkdir(parents=True, exist_ok=True)
    go = ["env", "CGO_ENABLED=0", "GOFLAGS=-buildvcs=false", "go"]
    run(*go, "test", "-c", "-vet=off", "-o", GORM / "tests", cwd=TOP / "clients/go/rqlitegorm")


def install_java():
    """The Hibernate that the dialect's pom.xml names, our two jars and the test programs."""
    dialect, jars = TOP / "clients/java/hibernate", HIBERNATE / "jars"
    environment = ["env", "MAVEN_OPTS=" + " ".join(JVM_OPTIONS)]

    def install_frameworks():
        shutil.copy(dialect / "pom.xml", HIBERNATE)
        run(*environment, "mvn", "--batch-mode", "--quiet", MAVEN_GOAL, f"-DoutputDirectory={jars}", cwd=HIBERNATE)

    install_once(HIBERNATE, (dialect / "pom.xml").read_text(), install_frameworks)
    run(TOP / "clients/java/build", jars / "rqlitepp-jdbc.jar")
    run(*environment, dialect / "build", jars / "rqlitepp-hibernate.jar")
    javac = ["javac", *(f"-J{option}" for option in JVM_OPTIONS), "-proc:none", "-cp", f"{jars}/*"]
    run(*javac, "-d", HIBERNATE / "classes", *(HERE / "hibernate").glob("*.java"))


if __name__ == "__main__":
    installers = {"python": install_python, "node": install_node, "go": install_go, "java": install_java}
    if len(sys.argv) != 2 or sys.argv[1] not in installers:
        sys.exit(__doc__)
    installers[sys.argv[1]]()
