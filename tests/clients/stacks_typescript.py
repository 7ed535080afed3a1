"""The frameworks that run on the TypeScript driver."""

import json
import shlex
import shutil
import sys
from pathlib import Path

from installation import HERE, Availability, build, call, tool
from manual import TOP, driver_example

TSC = ["node", str(TOP / "build/console-tools/node_modules/typescript/lib/tsc.js")]
TSC += ["--strict", "--skipLibCheck", "--module", "nodenext", "--types", "node"]


class Stack:
    """A module of driver-typescript. It connects with the manual's example, whose types are checked."""

    schema = "schema.prisma"

    def __init__(self, module: str, heading: str, *packages: str, options: str = "") -> None:
        self.module, self.heading, self.packages, self.options = module, heading, packages, options

    def install(self, folder: str) -> tuple[list[str], str]:
        npm = [tool("npm"), "install", "--no-audit", "--no-fund", "--prefer-offline", "--prefix=."]
        build([str(TOP / "clients/typescript/build"), "rqlitepp.tgz"], folder)
        call("npm install", [*npm, "./rqlitepp.tgz", "@types/node", *self.packages], folder)
        shutil.copytree(Path(HERE, "driver-typescript"), folder, dirs_exist_ok=True)
        if self.module == "prisma":
            call("prisma generate", ["node_modules/.bin/prisma", "generate", "--schema", self.schema], folder)
        Path(folder, "example.mts").write_text(driver_example(self.heading, "develop/typescript.md"))
        build(["sh", "-c", '"$@" >&2', "tsc", *TSC, "example.mts"], folder)
        version = json.loads(Path(folder, "node_modules", self.packages[0], "package.json").read_text())["version"]
        return self.command(), version

    def command(self) -> list[str]:
        return [sys.executable, str(Path(HERE, "driver_typescript_test.py")), self.module, *self.options.split()]


class Deposits(Stack):
    """The application of availability_test.py."""

    schema = "availability.prisma"

    def command(self) -> list[str]:
        return ["sh", "-c", f"cp db.ts db.mts && {shlex.join(TSC)} db.mts && exec node availability.mjs {self.module}"]


DRIZZLE = ("drizzle", "Drizzle", "drizzle-orm", "drizzle-kit", "@libsql/client@file:rqlitepp.tgz")
PRISMA = ("prisma", "Prisma", "@prisma/client", "prisma@7", "@prisma/adapter-libsql")
KYSELY = ("Kysely", "kysely", "@libsql/kysely-libsql")
ROW_LOCKS = "edition=2&transaction_mode=read_committed"
CLIENTS = {
    "rqlitepp-drizzle": Stack(*DRIZZLE),
    "rqlitepp-prisma": Stack(*PRISMA),
    "availability-drizzle": Availability("Drizzle", Deposits(*DRIZZLE)),
    "availability-prisma": Availability("Prisma", Deposits(*PRISMA)),
    "rqlitepp-kysely": Stack("kysely", *KYSELY),
    "rqlitepp-kysely-locks": Stack("kysely_locks", *KYSELY, options=ROW_LOCKS),
    "rqlitepp-drizzle-locks": Stack("drizzle_locks", *DRIZZLE[1:], options=ROW_LOCKS),
    "rqlitepp-knex": Stack("knex", "Connect", "knex", options="edition=2"),
    "rqlitepp-better-auth": Stack("better_auth", "Kysely", "better-auth", "kysely", "@libsql/kysely-libsql"),
}
