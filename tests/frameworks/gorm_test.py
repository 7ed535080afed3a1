"""The tests and the example of clients/go/rqlitegorm, in both editions of a secure cluster."""

import os
import subprocess

from application import application, run_tests
from install import GORM


def run_go_tests(url):
    environment = {**os.environ, "RQLITEPP_TEST_URL": url}
    done = subprocess.run(
        [GORM / "tests", "-test.v"], env=environment, capture_output=True, text=True, timeout=300, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_dialect():
    with application(size=1) as shop:
        assert "SKIP" not in run_go_tests(shop.setting("GORM"))
        assert shop.rows("SELECT stock FROM products") == [[4]]


def test_dialect_in_edition_1():
    with application(size=1, edition=1) as shop:
        run_go_tests(shop.adapt("rqlites://USER:SECRET@db1,db2,db3/shop?ca=ca.pem&transaction_mode=read_committed"))


if __name__ == "__main__":
    run_tests("GORM", globals())
