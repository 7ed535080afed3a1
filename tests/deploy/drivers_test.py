#!/usr/bin/env python3
"""Empty projects outside the checkout install each driver by the commands of its page, and commit a transaction.

usage: drivers_test.py [PART OF A TEST'S NAME...]

The git URL names a temporary repository with the files of the working tree. The tests of the packages need
./dev package, and those of Java need Gradle 9.1 or later, as GRADLE or on PATH. Only downloads have a network.
"""

import atexit
import functools
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

import driver_programs as programs

TOP = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/cluster"))
from harness import Cluster, run_tests  # noqa: E402

JARS = ("rqlitepp-jdbc", "rqlitepp-hibernate", "rqlitepp-spring-boot-starter")
# Go accepts only a URL with a host name, which git maps to the temporary repository.
HOST, REPOSITORY = "git.example.invalid", "team/database"


def new_directory():
    directory = Path(tempfile.mkdtemp(prefix="rq-install-")).resolve()
    atexit.register(shutil.rmtree, directory)
    assert not directory.is_relative_to(TOP), "TMPDIR must be outside the checkout"
    return directory


def run(*command, **options):
    options |= {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    done = subprocess.run(command, text=True, timeout=900, check=False, **options)
    assert done.returncode == 0, f"{command[-1]}\n{done.stdout[-4000:]}"
    return done.stdout.strip()


@functools.cache
def from_git():
    """The values of the pages' placeholders."""
    repository = new_directory()
    run("git", "init", "--quiet", "--bare", repository)
    git = ["git", f"--git-dir={repository}", f"--work-tree={TOP}", "-c", "core.compression=0"]
    git += ["-c", "user.name=Test", "-c", "user.email=test@example.invalid"]
    run(*git, "add", "--all", cwd=TOP)
    commit = run(*git, "commit-tree", "--no-gpg-sign", "-m", "The working tree", run(*git, "write-tree"))
    run(*git, "update-ref", "HEAD", commit)
    return {"GIT_URL": repository.as_uri(), "COMMIT": commit, "HOST": HOST, "REPOSITORY": REPOSITORY}


@functools.cache
def from_package():
    """The same for the Debian package, whose drivers must equal those of the tarball."""
    packages, directory = TOP / "build/release/package", new_directory()
    debs = list(packages.glob(f"rqlite_*_{run('dpkg', '--print-architecture')}.deb"))
    assert len(debs) == 1, "run ./dev package first"
    (tarball,) = packages.glob(f"rqlite-*-{os.uname().machine}.tar.gz")
    run("dpkg-deb", "--extract", debs[0], directory)
    run("tar", "--extract", "--strip-components=1", "--file", tarball, cwd=directory)
    run("diff", "--recursive", "usr/share/rqlite/drivers", "share/rqlite/drivers", cwd=directory)
    return {"DRIVERS": str(directory / "usr/share/rqlite/drivers")}


class Project:
    def __init__(self, page, values, files, **environment):
        self.page, self.values, self.directory = (TOP / page).read_text(), values, new_directory()
        self.environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"} | environment
        for name, text in files.items():
            self.write(name, text)

    def write(self, name, text):
        (self.directory / name).parent.mkdir(parents=True, exist_ok=True)
        (self.directory / name).write_text(text)

    def block(self, word, language="sh"):
        """The page's first block that has the word, with its placeholders replaced."""
        blocks = [one for one in re.findall(rf"^```{language}\n(.*?)^```$", self.page, re.M | re.S) if word in one]
        assert blocks, f"the page has no {language} block with {word}"
        return re.sub(r"\b[A-Z_]+\b", lambda found: self.values.get(found[0], found[0]), blocks[0])

    def sh(self, script, downloads=False):
        prefix = [] if downloads else [TOP / "tools/isolated"]
        # A list such as `a && b` does not end a script under -e, so each line checks its own status.
        script = re.sub(r"(?m)(?<=[^\\\n])$", " || exit", script)
        return run(*prefix, "bash", "-c", script, cwd=self.directory, env=self.environment)

    def commits(self, command):
        self.sh(shlex.join([sys.executable, "-B", str(Path(__file__).resolve()), "--application", command]))


def run_application(command):
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.execute("CREATE TABLE t(v)")
        run("bash", "-c", command, env=os.environ | {"DATABASE_URL": f"rqlite://{node.http_addr}"})
        assert node.rows("SELECT v FROM t ORDER BY v") == [[1], [2]]


def test_python_from_git():
    project = Project("docs/develop/python.md", from_git(), {"app.py": programs.PYTHON})
    project.sh(project.block("GIT_URL"), downloads=True)
    project.commits(".venv/bin/python app.py")


def test_python_from_the_package():
    project = Project("docs/develop/python.md", from_package(), {"app.py": programs.PYTHON})
    project.sh("python3 -m venv .venv && . .venv/bin/activate\n" + project.block("DRIVERS"))
    project.commits(".venv/bin/python app.py")


def npm_project(values):
    files = {"package.json": "{}", "app.mjs": programs.JAVASCRIPT, "kysely.mjs": programs.KYSELY}
    return Project(
        "docs/develop/typescript.md", values, files, npm_config_audit="false", npm_config_prefer_offline="true"
    )


def test_typescript_from_git():
    project = npm_project(from_git())
    project.sh(project.block("GIT_URL"), downloads=True)
    project.sh("test -x node_modules/.bin/rqlitepp-prisma-deploy")
    project.sh("cd node_modules/rqlitepp/dist && ls index.d.ts prisma.js esm/index.mjs esm/prisma.mjs")
    project.commits("node app.mjs")


def test_typescript_from_the_package():
    project = npm_project(from_package())
    project.sh(project.block("DRIVERS"))
    project.commits("node app.mjs")


def check_override(project):
    """Kysely's dialect depends on an older @libsql/client, which refuses our URL."""
    project.sh(project.block("overrides") + "npm install kysely @libsql/kysely-libsql", downloads=True)
    project.commits("node kysely.mjs")
    project.sh("npm ci && npm ls @libsql/client", downloads=True)
    project.commits("node kysely.mjs")


def test_an_override_from_git():
    check_override(npm_project({"SOURCE": "git+{GIT_URL}#{COMMIT}".format(**from_git())}))


def test_an_override_from_the_package():
    project = npm_project({"SOURCE": "file:rqlitepp.tgz"})
    shutil.copy(Path(from_package()["DRIVERS"], "rqlitepp.tgz"), project.directory)
    check_override(project)


def go_project(values, program):
    environment = {"CGO_ENABLED": "0", "GOMODCACHE": str(new_directory()), "GOFLAGS": "-modcacherw"}
    if "GIT_URL" in values:
        environment["GIT_CONFIG_COUNT"] = "1"
        environment["GIT_CONFIG_KEY_0"] = f"url.{values['GIT_URL']}.insteadOf"
        environment["GIT_CONFIG_VALUE_0"] = f"https://{HOST}/{REPOSITORY}"
    project = Project("docs/develop/go.md", values, {"main.go": program}, **environment)
    project.sh("go mod init app")
    return project


def test_go_from_git():
    project = go_project(from_git(), programs.GO)
    project.sh(project.block("COMMIT") + "go build")
    project.commits("./app")


def test_go_from_the_package():
    project = go_project(from_package(), programs.GO)
    project.sh(project.block("DRIVERS") + "go build")
    project.commits("./app")


def test_gorm_from_git():
    project = go_project(from_git(), programs.GORM)
    steps = re.sub(r"go mod edit .*\n", lambda _: project.block("rqlitegorm"), project.block("COMMIT"))
    project.sh(steps + "go build", downloads=True)
    project.commits("./app")


def test_gorm_from_the_package():
    project = go_project(from_package(), programs.GORM)
    (option,) = re.findall(r"add `(-replace .*?)`", project.page)
    project.sh(project.block("DRIVERS").replace("go mod edit", f"go mod edit {option}") + "go build", downloads=True)
    project.commits("./app")


def check_java(values, word):
    """A home directory of its own keeps the downloads between runs, but not our jars."""
    home = TOP / "build/deploy/home"
    repository, settings = home / ".m2/repository/rqlitepp", Path.home() / ".m2/settings.xml"
    shutil.rmtree(repository, ignore_errors=True)
    repository.parent.mkdir(parents=True, exist_ok=True)
    if settings.exists():
        shutil.copy(settings, home / ".m2")
    options = f"-Duser.home={home} -XX:TieredStopAtLevel=1"
    files = {"src/main/java/App.java": programs.JAVA, "settings.gradle.kts": 'rootProject.name = "app"'}
    project = Project("docs/develop/java.md", values, files, HOME=str(home), JAVA_TOOL_OPTIONS=options)
    project.sh(project.block(word), downloads=word == "GIT_URL")
    assert {path.name for path in repository.iterdir()} == set(JARS)
    for name in JARS:
        (sources,) = repository.glob(f"{name}/*/*-sources.jar")
        assert any(entry.endswith(".java") for entry in zipfile.ZipFile(sources).namelist()), sources

    gradle = shlex.quote(os.environ.get("GRADLE", "gradle"))
    for artifact, expected in ((JARS[0], JARS[:1]), (JARS[2], JARS)):
        project.write("pom.xml", programs.POM.format(project.block(JARS[0], "xml").replace(JARS[0], artifact)))
        project.write("build.gradle.kts", programs.GRADLE + project.block(JARS[0], "kotlin").replace(JARS[0], artifact))
        project.sh("mvn --batch-mode --quiet clean compile dependency:copy-dependencies", downloads=True)
        project.commits("java -cp 'target/classes:target/dependency/*' App")
        project.sh(f"{gradle} --no-daemon --quiet clean installDist", downloads=True)
        project.commits("build/install/app/bin/app")
        for jars in ("target/dependency", "build/install/app/lib"):
            found = {jar.name.rpartition("-")[0] for jar in (project.directory / jars).glob("rqlitepp-*")}
            assert found == set(expected), (jars, found)


def test_java_from_git():
    check_java(from_git(), "GIT_URL")


def test_java_from_the_package():
    check_java(from_package(), "DRIVERS")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--application"]:
        run_application(sys.argv[2])
    else:
        run_tests("installation of the drivers", globals())
