"""The frameworks that run on the Go driver."""

import os
import shutil
import sys
from pathlib import Path

from installation import HERE, build, call, tool
from manual import driver_example


class GoDriver:
    """clients/go, copied out of the checkout, under a program that also runs on a SQLite file."""

    def install(self, folder: str) -> tuple[list[str], str]:
        go = tool("go")
        shutil.copytree(os.path.join(HERE, "../../clients/go"), os.path.join(folder, "driver"), dirs_exist_ok=True)
        shutil.copy(os.path.join(HERE, "driver-go/main.go"), folder)
        os.makedirs(os.path.join(folder, "example"), exist_ok=True)
        Path(folder, "example/main.go").write_text(driver_example("Go"))
        if not os.path.exists(os.path.join(folder, "go.sum")):
            Path(folder, "go.mod").write_text("module clients.test\n\nreplace rqlitepp => ./driver\n")
            call("go mod tidy", [go, "mod", "tidy"], folder)
        for name, package in (("flows", "."), ("manual", "./example")):
            build([go, "build", "-buildvcs=false", "-o", name, package], folder)
        modules = ["gorm.io/gorm", "github.com/pressly/goose/v3"]
        versions = call("go list", [go, "list", "-m", "-f", "{{.Version}}", *modules], folder).split()
        return [sys.executable, os.path.join(HERE, "driver_compare_test.py"), "go"], "GORM {}, goose {}".format(
            *versions
        )


CLIENTS = {"rqlitepp-go": GoDriver()}
