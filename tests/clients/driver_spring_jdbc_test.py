"""The starter with Spring Data JDBC, Spring Batch and the recipes of docs/develop/java.md, in both encodings."""

import re
import subprocess
import sys
from pathlib import Path

from manual import TOP, driver_example
from recommended import application
from stacks_java import java_command

PAGE = "develop/java.md"
FLOWS = [
    f"{source.stem}.{name}"
    for source in sorted(Path().glob("*.java"))
    for name in re.findall(r"^    static void (\w+)\(\)", source.read_text(), re.M)
]
PROPERTIES = """\
spring.main.banner-mode=off
logging.level.root=warn
spring.batch.jdbc.initialize-schema=always
spring.liquibase.change-log=changelog.yaml
spring.liquibase.analytics-enabled=false
"""


def run(flows, option="", properties=""):
    """Returns whether the program has run all flows. It prints their outcomes itself."""
    (liquibase,) = re.findall(r"`(spring\.liquibase\.url=.*?)`", (TOP / "docs" / PAGE).read_text())
    changes = Path("resources/changes.yaml").read_text()
    Path("resources/changelog.yaml").write_text(driver_example("Liquibase", PAGE) + changes)
    with application() as shop:
        url = shop.adapt(driver_example("Spring Boot", PAGE)).strip() + option
        Path("application.properties").write_text(f"{url}\n{liquibase}\n{PROPERTIES}{properties}")
        java, *rest = java_command("starter.Application")
        return subprocess.call([java, "-Duser.timezone=Europe/Berlin", *rest, *flows]) == 0


# With Spring Batch's default, a job that takes an ID has the write lock, so no other can overtake it.
results = [
    run([flow for flow in FLOWS if flow != "Batch.anOvertakenJobKeepsItsIds"]),
    run(FLOWS, "&compatibility=postgresql", "spring.batch.jdbc.isolation-level-for-create=read_committed"),
]
sys.exit(not all(results))
