"""The frameworks that run on the Go driver."""

import os
import shutil
import sys
from pathlib import Path

from installation import HERE, Availability, build, call, tool
from manual import driver_example, write_examples


def create_module(source: str, folder: str, frameworks: dict[str, str], first: str = "") -> str:
    """Copies a program and clients/go out of the checkout. Returns the versions of the frameworks' modules.

    The modules that `first` requires get the versions that it names. All others get their newest.
    """
    go = tool("go")
    shutil.copytree(os.path.join(HERE, "../../clients/go"), os.path.join(folder, "driver"), dirs_exist_ok=True)
    shutil.copytree(os.path.join(HERE, source), folder, dirs_exist_ok=True)
    write_examples(source, folder)
    if not os.path.exists(os.path.join(folder, "go.sum")):
        replacements = "replace rqlitepp => ./driver\nreplace rqlitepp/rqlitegorm => ./driver/rqlitegorm\n"
        Path(folder, "go.mod").write_text("module clients.test\n\ngo 1.27\n\n" + replacements)
        for package in filter(None, (first, ".")):
            call("go get", [go, "get", package], folder)
    versions = call("go list", [go, "list", "-m", "-f", "{{.Version}}", *frameworks.values()], folder).split()
    return ", ".join(f"{name} {version}" for name, version in zip(frameworks, versions, strict=True))


class GoDriver:
    """A program that also runs on a SQLite file."""

    def install(self, folder: str) -> tuple[list[str], str]:
        versions = create_module("driver-go", folder, {"GORM": "gorm.io/gorm", "goose": "github.com/pressly/goose/v3"})
        os.makedirs(os.path.join(folder, "example"), exist_ok=True)
        Path(folder, "example/main.go").write_text(driver_example("Connect", "develop/go.md"))
        for name, package in (("flows", "."), ("manual", "./example")):
            build(["go", "build", "-buildvcs=false", "-o", name, package], folder)
        return [sys.executable, os.path.join(HERE, "driver_compare_test.py"), "go"], versions


class GoWorkers:
    """A program that loses its leader. It is built without cgo, because golang-migrate would compile SQLite."""

    def install(self, folder: str) -> tuple[list[str], str]:
        frameworks = {
            "River": "github.com/riverqueue/river",
            "xorm": "xorm.io/xorm",
            "golang-migrate": "github.com/golang-migrate/migrate/v4",
            "sqlx": "github.com/jmoiron/sqlx",
            "Bun": "github.com/uptrace/bun",
        }
        # River compiles only with a driver of its own version, which can be published later.
        river_driver = "github.com/riverqueue/river/riverdriver/riversqlite"
        versions = create_module("driver-go-workers", folder, frameworks, first=river_driver)
        build(["env", "CGO_ENABLED=0", "go", "build", "-buildvcs=false", "-o", "workers", "."], folder)
        return [sys.executable, os.path.join(HERE, "driver_go_workers_test.py")], versions


class Gorm:
    """It is built without cgo, because GORM's SQLite dialect would compile SQLite, and again for printed settings."""

    def __init__(self, *arguments: str) -> None:
        self.arguments = arguments

    def install(self, folder: str) -> tuple[list[str], str]:
        versions = create_module("driver-gorm", folder, {"GORM": "gorm.io/gorm"})
        command = "CGO_ENABLED=0 go build -buildvcs=false -o shop ."
        build(["sh", "-c", command], folder)
        return ["sh", "-c", f'{command} && exec ./shop "$@"', "shop", *self.arguments], versions


class GormExample:
    """The example of the API documentation, and the dialect's tests, with the GORM that this directory's go.mod names.

    frameworks_gorm runs them with the oldest one that the dialect supports.
    """

    def install(self, folder: str) -> tuple[list[str], str]:
        go, program = tool("go"), os.path.join(folder, "example")
        build(["env", "CGO_ENABLED=0", go, "test", "-c", "-o", program, "rqlitepp/rqlitegorm"], HERE)
        version = call("go list", [go, "list", "-m", "gorm.io/gorm"], HERE).strip()
        url = "rqlite://$RQ_SINGLE?transaction_mode=read_committed"
        command = f'RQLITEPP_TEST_URL="{url}" ./example -test.v | sed "s/^--- PASS:/ok/"'
        return ["bash", "-o", "pipefail", "-c", command], version


CLIENTS = {
    "rqlitepp-go": GoDriver(),
    "rqlitepp-go-workers": GoWorkers(),
    "rqlitepp-gorm": Gorm("dialect"),
    "rqlitepp-gorm-example": GormExample(),
    "availability-gorm": Availability("GORM", Gorm()),
}
