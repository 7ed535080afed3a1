"""Applications that move from PostgreSQL with rqlite-pg-import. move_test.py runs them."""

import json
import re
import shutil
import sys
from collections.abc import Callable
from pathlib import Path

from installation import HERE, build, call, tool
from stacks_python import PythonDriver

DRIVERS = Path(HERE, "../../clients").resolve()
Installed = tuple[list[str], str]


class Move:
    def __init__(self, stack: str, install_application: Callable[[str], Installed]) -> None:
        self.stack, self.install_application = stack, install_application

    def install(self, folder: str) -> Installed:
        command, version = self.install_application(folder)
        return [sys.executable, "-B", f"{HERE}/move_test.py", self.stack, *command], version


class MoveBack:
    def install(self, folder: str) -> Installed:
        version = call("sqlite3", [tool("sqlite3"), "-version"], folder).split()[0]
        return [sys.executable, "-B", f"{HERE}/move_back.py"], f"sqlite3 {version}"


def install_go(folder: str) -> Installed:
    go = tool("go")
    shutil.copytree(f"{HERE}/move-go", folder, dirs_exist_ok=True)
    if not Path(folder, "go.sum").exists():
        Path(folder, "go.mod").write_text(f'module clients.test\n\ngo 1.27\n\nreplace rqlitepp => "{DRIVERS}/go"\n')
        call("go mod tidy", [go, "mod", "tidy"], folder)
    build([go, "build", "-buildvcs=false", "-o", "shop", "."], folder)
    return [f"{folder}/shop"], call("go list", [go, "list", "-m", "github.com/lib/pq"], folder).strip()


def install_jdbc(folder: str) -> Installed:
    shutil.copytree(f"{HERE}/move-jdbc", folder, dirs_exist_ok=True)
    if not Path(folder, "path").exists():
        maven = [tool("mvn"), "-q", "-B", f"-Dmaven.repo.local={folder}/repository"]
        call("mvn", [*maven, "dependency:build-classpath", "-Dmdep.outputFile=path"], folder)
    build([f"{DRIVERS}/java/build", "driver.jar"], folder)
    path = Path(folder, "path").read_text() + ":driver.jar:classes"
    build(["javac", "--release", "25", "-cp", path, "-d", "classes", "Shop.java"], folder)
    versions = " ".join(re.findall(r"/((?:hibernate-core|postgresql)-[\d.]+\d)", path))
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", path, "Shop"], versions


def install_prisma(folder: str) -> Installed:
    node, prisma = tool("node"), Path(folder, "node_modules/prisma")
    shutil.copytree(f"{HERE}/move-prisma", folder, dirs_exist_ok=True)
    if not prisma.exists():
        packages = ["prisma@7", "@prisma/client", "@prisma/adapter-pg", "@prisma/adapter-libsql"]
        call("npm install", [tool("npm"), "install", "--no-audit", "--no-fund", "--prefix", folder, *packages], folder)
    schema = Path(folder, "postgresql.prisma").read_text()
    Path(folder, "sqlite.prisma").write_text(re.sub(r" @db\.\S+", "", schema).replace("postgresql", "sqlite"))
    for name in ("postgresql.prisma", "sqlite.prisma"):
        call("prisma generate", [node, f"{prisma}/build/index.js", "generate", "--schema", name], folder)
    return [node, "main.js"], json.loads((prisma / "package.json").read_text())["version"]


CLIENTS: dict[str, Move | MoveBack] = {
    "move-back": MoveBack(),
    "move-django": Move("django", PythonDriver("move_django.py", "django", "psycopg[binary]").install),
    "move-sqlalchemy": Move("sqlalchemy", PythonDriver("move_sqlalchemy.py", "sqlalchemy", "psycopg[binary]").install),
    "move-jdbc": Move("jdbc", install_jdbc),
    "move-go": Move("go", install_go),
    "move-prisma": Move("prisma", install_prisma),
}
