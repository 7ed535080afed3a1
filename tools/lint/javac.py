"""Compiles the projects of the given files with javac -Xlint. Every warning is a failure.

A project is a directory with a pom.xml, whose dependencies Maven downloads, or else a single directory. Our own
artifacts are compiled from their sources. A project without a pom.xml can use the driver and Debian's Gson, and also
the dialect if it imports Hibernate.
"""

import functools
import hashlib
import os
import re
import tempfile
from pathlib import Path

from common import CACHE, TOP, all_files, locked, output_of, project_of, run, write_examples

JVM_OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
OWN_PROJECTS = {
    "rqlitepp-jdbc": Path("clients/java"),
    "rqlitepp-hibernate": Path("clients/java/hibernate"),
    "rqlitepp-spring-boot-starter": Path("clients/java/spring"),
}
OWN_DEPENDENCY = re.compile(
    r"<dependency>\s*<groupId>rqlitepp</groupId>\s*<artifactId>(.*?)</artifactId>.*?</dependency>", re.S
)
MAVEN_GOAL = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath"
GSON = "/usr/share/java/gson.jar"
# path and classfile are about the libraries' jars.
OPTIONS = ["-Xlint:all,-path,-classfile", "-Xmaxwarns", "1000", "-proc:none", "--release", "25"]


def project(name: str) -> Path:
    return project_of(name, "pom.xml") or Path(name).parent


def libraries(pom: str) -> list[str]:
    """The jars of other projects. Maven runs only for a new pom.xml, or if one of them is gone."""
    pom = OWN_DEPENDENCY.sub("", pom)
    if "<dependency>" not in pom:
        return []
    with locked(CACHE / "class-paths" / hashlib.sha256(pom.encode()).hexdigest()[:16]) as work:
        path = work / "path"
        if not path.exists() or not all(map(os.path.exists, path.read_text().split(":"))):
            (work / "pom.xml").write_text(pom)
            maven = ["env", "MAVEN_OPTS=" + " ".join(JVM_OPTIONS), "mvn", "--batch-mode", "--quiet"]
            if failure := run(*maven, MAVEN_GOAL, f"-Dmdep.outputFile={path}", cwd=work):
                raise OSError(f"Maven failed: {failure[0]}")
        return path.read_text().split(":")


def check(files: list[str]) -> list[str]:
    present = [name for name in all_files() if name.endswith(".java")]
    problems: list[str] = []

    @functools.cache
    def compiled(directory: Path) -> list[str]:
        """The class path of a program that uses the project."""
        sources = [name for name in present if project(name) == directory]
        if (pom := TOP / directory / "pom.xml").exists():
            path, own = libraries(pom.read_text()), OWN_DEPENDENCY.findall(pom.read_text())
        else:
            uses_hibernate = any("import org.hibernate." in (TOP / name).read_text() for name in sources)
            path, own = [GSON], ["rqlitepp-jdbc", *["rqlitepp-hibernate"] * uses_hibernate]
        classes = Path(tempfile.mkdtemp(dir=work))
        path = [str(classes), *path, *(entry for artifact in own for entry in compiled(OWN_PROJECTS[artifact]))]
        write_examples(directory, classes)
        javac = ["javac", *("-J" + option for option in JVM_OPTIONS), *OPTIONS, "-cp", ":".join(path)]
        code, output = output_of(*javac, "-d", classes, *sources, *classes.glob("*.java"))
        if code or "warning" in output:
            problems.append(output or f"{directory}: javac exited with {code}")
        return path

    with tempfile.TemporaryDirectory() as work:
        for directory in sorted(set(map(project, files))):
            compiled(directory)
    return problems
