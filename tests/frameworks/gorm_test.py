"""The tests and the example of clients/go/rqlitegorm, with the manual's URL and a secure cluster."""

import os
import subprocess

from application import application, run_tests
from install import GORM


def test_dialect():
    with application(size=1) as shop:
        environment = {**os.environ, "RQLITEPP_TEST_URL": shop.setting("Go")}
        subprocess.run([GORM / "tests"], env=environment, check=True, timeout=300)
        assert shop.rows("SELECT stock FROM products") == [[4]]


if __name__ == "__main__":
    run_tests("GORM", globals())
