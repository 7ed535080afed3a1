"""The frameworks that run on the JDBC driver."""

import re
import shutil
import sys
import zipfile
from dataclasses import dataclass
from pathlib import Path

from installation import HERE, Availability, build, call, tool
from manual import TOP, driver_example, write_examples

JVM_OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


def java_command(main_class: str, folder: str = ".") -> list[str]:
    """For a program that runs in the directory in which it is installed."""
    return ["java", "-ea", *JVM_OPTIONS, "-cp", "classes:resources:" + Path(folder, "path").read_text(), main_class]


@dataclass
class Maven:
    """A project that depends on clients/java, whose jars are built and installed one by one."""

    source: str
    test: list[str]
    reported_artifacts: str

    def install(self, folder: str) -> tuple[list[str], str]:
        repository = f"-Dmaven.repo.local={Path(folder).parent / 'maven'}"
        environment = ["env", "MAVEN_OPTS=" + " ".join(JVM_OPTIONS)]
        maven = [*environment, tool("mvn"), "-q", repository]
        shutil.copytree(Path(HERE, self.source), folder, dirs_exist_ok=True)
        write_examples(self.source, folder)
        build([str(TOP / "clients/java/build"), "driver.jar"], folder)
        install = [*maven, "-B", "org.apache.maven.plugins:maven-install-plugin:3.2.0:install-file"]
        if "rqlitepp-spring-boot-starter" in Path(folder, "pom.xml").read_text():
            for module in ("hibernate", "spring"):
                build([*environment, str(TOP / "clients/java" / module / "build"), f"{module}.jar", repository], folder)
                call("mvn", [*install, f"-Dfile={module}.jar"], folder)
        call("mvn", [*install, "-Dfile=driver.jar", "dependency:build-classpath", "-Dmdep.outputFile=path"], folder)
        path = Path(folder, "path").read_text()
        javac = ["javac", *("-J" + option for option in JVM_OPTIONS), "--release", "25", "-parameters"]
        build([*javac, "-cp", path, "-d", "classes", *map(str, Path(folder).glob("*.java"))], folder)
        versions = re.findall(rf"/({self.reported_artifacts})(?:-core)?-([\d.]+\d)", path)
        script, *arguments = self.test
        return [sys.executable, str(Path(HERE, script)), *arguments], ", ".join(map(" ".join, versions))


SPRING = Maven("driver-spring", ["driver_spring_test.py"], "spring-boot|hibernate|flyway|quartz")
# With the manual's settings for Quartz, these are the application's own. `.app add` prints those of the database.
SHOP_PROPERTIES = """\
spring.main.banner-mode=off
logging.level.root=warn
spring.flyway.locations=classpath:quartz
spring.flyway.baseline-on-migrate=true
"""


class SpringShop:
    """The application of availability_test.py. Its Quartz tables are created as the manual says."""

    def install(self, folder: str) -> tuple[list[str], str]:
        _, versions = SPRING.install(folder)
        properties = SHOP_PROPERTIES + driver_example("Quartz", "develop/java.md")
        Path(folder, "resources/application.properties").write_text(properties)
        (jar,) = (name for name in Path(folder, "path").read_text().split(":") if "/quartz-scheduler/" in name)
        script = zipfile.Path(jar, "org/quartz/impl/jdbcjobstore/tables_postgres.sql").read_text()
        Path(folder, "resources/quartz").mkdir(exist_ok=True)
        Path(folder, "resources/quartz/V2__quartz.sql").write_text(script.replace("COMMIT;", ""))
        return java_command("shop.Shop", folder), versions


CLIENTS = {
    "rqlitepp-java": Maven("driver-java", ["driver_compare_test.py", "java"], "hibernate|flyway|liquibase|jooq"),
    "rqlitepp-spring": SPRING,
    "rqlitepp-spring-jdbc": Maven(
        "driver-spring-jdbc", ["driver_spring_jdbc_test.py"], "spring-batch|liquibase|db-scheduler|shedlock"
    ),
    "availability-spring": Availability("Spring", SpringShop()),
}
