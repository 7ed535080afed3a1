"""Checks of the pages on the data: query, data, schema, backup, queries."""
import os
import sqlite3
import threading
import urllib.request
from urllib.parse import quote, urlencode

from browser import Keys
from harness import Cluster, wait_for
from selenium.webdriver import ActionChains

IMAGE = "<img src=x onerror=alert(1)>"  # as the name of a table, of a column, and as a value
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n) SELECT count(*) FROM n"
ODD = [IMAGE, "it's \"quoted\"", "line\nfeed", "\U0001f600", "שלום"]


def run_sql(browser, node, sql, results):
    browser.open(node, "#/query?" + urlencode({"sql": sql}, quote_via=quote))
    browser.wait(".tabs [aria-selected=true]", sql.split()[0])
    browser.click("Run")
    count = "return document.querySelectorAll('.result').length"
    wait_for(lambda: browser.run(count) == results, "%d results" % results)
    wait_for(lambda: "network" in browser.text(".took"), "the end of %s" % sql)


def cells(browser, row=0, within=".grid"):
    """What a row of the first such table shows, with the type of each cell."""
    return browser.run(
        "return [...document.querySelector(arguments[0])"
        ".querySelectorAll(`[role=gridcell][data-row='${arguments[1]}']`)]"
        ".map((cell) => [cell.className.match(/is-(\\w+)/)[1], cell.firstChild?.textContent ?? ''])",
        within,
        row,
    )


def wait_cells(browser, expected, within=".grid"):
    """Rows are drawn a moment after the page says that they have come."""

    def shown():
        return cells(browser, within=within)

    wait_for(lambda: shown() == expected, "%s in the first row" % expected, 10)


def wait_column(browser, number, expected):
    """The texts of the first rows in one column."""

    def shown():
        return [cell[1] for row in range(len(expected)) for cell in cells(browser, row)[number : number + 1]]

    wait_for(lambda: shown() == expected, "%s in column %d" % (expected, number), 10)


def test_values_are_exact_and_each_statement_has_its_result(console):
    node, browser = console.node, console.browser
    run_sql(browser, node, "SELECT 9223372036854775807, x'00ff', NULL, 'NULL', 1.0, 1;", 1)
    values = [
        ["integer", "9223372036854775807"],
        ["blob", "00ff"],
        ["null", "NULL"],
        ["text", "NULL"],
        ["real", "1.0"],
        ["integer", "1"],
    ]
    wait_cells(browser, values)

    run_sql(browser, node, "SELECT 1 AS a; SELECT ';' AS b; SELECT * FROM missing; SELECT 4", 3)
    wait_cells(browser, [["text", ";"]], ".result:nth-of-type(2)")
    browser.wait(".result.failed", "Statement 3 failed: no such table: missing", 10)
    browser.wait(".results > .hint", "the statements after it were not run")
    assert not browser.barriers(), browser.barriers()

    # A transaction is undone as a whole, and the page says so.
    browser.run("document.querySelector('.options [type=checkbox]').click()")
    run_sql(browser, node, "CREATE TABLE t(a); INSERT INTO t VALUES(1); INSERT INTO nowhere VALUES(1)", 3)
    browser.wait(".results > .hint", "rolled back")
    assert node.rows("SELECT count(*) FROM sqlite_schema WHERE name='t'") == [[0]]
    assert not browser.complaints()


def test_many_rows(console):
    node, browser = console.node, console.browser
    node.execute(
        "CREATE TABLE many(id INTEGER PRIMARY KEY, name TEXT)",
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<100000) "
        "INSERT INTO many SELECT i, 'name ' || i FROM n",
    )
    for attempt in range(3):
        run_sql(browser, node, "SELECT * FROM many", 1)
        assert "1,000+ rows" in browser.text(".result header")  # the rest only if it is asked for
        browser.run(
            "window.first = undefined;"
            "addEventListener('click', (click) => { window.begun = click.timeStamp; }, { capture: true, once: true });"
            "new MutationObserver(() => { window.first ??= performance.now() - window.begun; })"
            "  .observe(document.querySelector('.grid-window'), { childList: true });"
        )
        browser.click("Load all rows")
        browser.wait(".result header", "100,000 rows")
        wait_for(lambda: "…" not in browser.text(".result header .muted"), "the last rows")
        first = browser.run("return window.first")
        print("     first of 100,000 rows after %d ms" % first)
        if first < 500:
            break
        assert attempt < 2, first  # a machine may be busy once

    # Scrolling draws what is seen, and nothing else.
    steps = browser.run(
        "const grid = document.querySelector('.grid'), begun = performance.now();"
        "for (let i = 1; i <= 50; ++i) {"
        "  grid.scrollTop = grid.scrollHeight * i / 50;"
        "  grid.dispatchEvent(new Event('scroll')); grid.offsetHeight; }"
        "return (performance.now() - begun) / 50"
    )
    print("     a step of scrolling takes %.1f ms" % steps)
    wait_for(lambda: ["text", "name 100000"] in cells(browser, 99999), "the last row")
    assert browser.run("return document.querySelectorAll('.grid-row').length") < 100

    # A file has all of them.
    browser.run(
        "URL.createObjectURL = (blob) => {"
        "  blob.text().then((text) => { window.saved = text; }); return '#/query'; };"
        "const format = document.querySelector(\"select[aria-label='Save as a file']\");"
        "format.value = 'csv-raw'; format.dispatchEvent(new Event('change'));"
    )
    wait_for(lambda: browser.run("return window.saved !== undefined"), "the file")
    lines = browser.run("return window.saved.split('\\r\\n')")
    assert len(lines) == 100002 and lines[0] == "id,name" and lines[100000] == "100000,name 100000", lines[-3:]


def test_rows_are_found_and_changed(console):
    node, browser = console.node, console.browser
    node.execute("CREATE TABLE foo(id INTEGER PRIMARY KEY, name TEXT)")
    node.execute("INSERT INTO foo(name) VALUES('ax'), ('b'), ('xb'), ('c'), ('x')")
    link = "#/data/foo?sort=-id&f.name=~x"
    for _ in range(2):
        browser.open("about:blank", "")
        browser.open(node, link)  # the same view, whoever opens it
        browser.wait(".toolbar [role=status]", "1 to 3 of 3")
        wait_column(browser, 1, ["x", "xb", "ax"])
        assert "name contains x" in browser.text(".chip")
    assert not browser.barriers(), browser.barriers()

    def edit(text):
        browser.run("document.querySelector('.grid').focus()")
        browser.driver.switch_to.active_element.send_keys(Keys.HOME, Keys.ARROW_RIGHT, Keys.ENTER)
        browser.wait("dialog .statement", "UPDATE")
        browser.find("dialog textarea").send_keys(text)

    edit("it's x")
    assert browser.text("dialog .statement") == (
        "UPDATE \"foo\" SET \"name\" = 'it''s x'\nWHERE rowid = 5 AND \"name\" IS 'x';"
    )
    browser.click("Save", "dialog")
    wait_column(browser, 1, ["it's x"])

    # Somebody else was quicker: their value stays.
    edit("mine x")
    node.execute("UPDATE foo SET name='theirs x' WHERE id=5")
    browser.click("Save", "dialog")
    browser.wait("dialog .error", "another client changed")
    browser.click("Cancel", "dialog")
    wait_column(browser, 1, ["theirs x"])
    assert node.rows("SELECT name FROM foo WHERE id=5") == [["theirs x"]]

    browser.click("Delete row")
    browser.click("Delete", "dialog")
    browser.wait(".toolbar [role=status]", "1 to 2 of 2")
    assert node.rows("SELECT count(*) FROM foo") == [[4]]


def test_declared_types_do_not_change_what_is_shown(console):
    node, browser = console.node, console.browser
    columns = [
        ("DATE", "631152000000", "integer", "631152000000"),
        ("TIMESTAMP", "-3600000", "integer", "-3600000"),
        ("DATETIME", "'+10000-01-01'", "text", "+10000-01-01"),
        ("BOOLEAN", "-1", "integer", "-1"),
        ("REAL", "-9e999", "real", "-Inf"),
        ("TEXT", "x'00ff'", "blob", "00ff"),
        ("TEXT", "'a' || char(0) || 'b'", "text", "a\u2400b"),
        ("TEXT", "CAST(x'61fc' AS TEXT)", "text", "a\ufffd"),
    ]
    node.execute(
        "CREATE TABLE stored(%s)" % ",".join("c%d %s" % (i, column[0]) for i, column in enumerate(columns)),
        "INSERT INTO stored VALUES(%s)" % ",".join(column[1] for column in columns),
    )
    run_sql(browser, node, "SELECT * FROM stored", 1)
    wait_cells(browser, [list(column[2:]) for column in columns])
    browser.open(node, "#/data/stored")
    browser.wait(".toolbar [role=status]", "1 to 1 of 1")
    wait_cells(browser, [list(column[2:]) for column in columns])
    assert not browser.complaints()


def test_the_schema_shows_all_and_drops_by_name(console):
    node, browser = console.node, console.browser
    node.execute(
        "CREATE TABLE people(id INTEGER PRIMARY KEY, name TEXT)",
        "CREATE TABLE orders(id INTEGER PRIMARY KEY, person REFERENCES people(id) ON DELETE CASCADE)",
        "CREATE VIEW names AS SELECT name FROM people",
    )
    browser.open(node, "#/schema/orders")
    browser.wait("[data-table=names]", "view")
    assert "people(id)" in browser.wait("[data-table=orders] table", "person")
    browser.wait("[data-table=orders] .hint", "No index begins with person")
    assert browser.run("return document.querySelectorAll('.relation').length") == 1
    assert not browser.barriers(), browser.barriers()

    browser.click("Drop table…", "[data-table=orders]")
    drop = browser.button("Drop table", "dialog")
    assert not drop.is_enabled()
    browser.find("dialog input").send_keys("order")
    assert not drop.is_enabled()
    browser.find("dialog input").send_keys("s")
    drop.click()
    wait_for(lambda: not browser.run("return document.querySelector('[data-table=orders]')"), "it is gone")
    assert node.rows("SELECT count(*) FROM sqlite_schema WHERE name='orders'") == [[0]]


def test_a_table_is_made_filled_and_followed(console):
    node, browser = console.node, console.browser
    browser.open(node, "#/schema")
    browser.click("New table")
    browser.wait("dialog .statement", "The table needs a name.")
    browser.find("dialog .field input").send_keys("people")
    browser.find("dialog [aria-label='Name of column 2']").send_keys("name")
    made = 'CREATE TABLE "people"(\n  "id" INTEGER PRIMARY KEY,\n  "name" TEXT\n) STRICT;'
    assert browser.text("dialog .statement") == made
    assert not browser.barriers(), browser.barriers()
    browser.click("Create", "dialog")
    browser.wait("details[open] summary", "people")

    browser.open(node, "#/data/people")
    browser.wait(".toolbar [role=status]", "No rows yet.")
    path = os.path.join(os.path.dirname(node.dir), "people.csv")
    with open(path, "w", encoding="utf-8") as file:
        file.write('Name;Id\r\n"a ""b""; c";7\r\nGr\u00fc\u00dfe;8\r\n')
    browser.click("Import")
    browser.find("dialog input[type=file]").send_keys(path)
    browser.wait("dialog [role=status]", "2 rows")
    browser.click("Import", "dialog")
    browser.wait(".toolbar [role=status]", "1 to 2 of 2")
    assert node.rows("SELECT * FROM people") == [[7, 'a "b"; c'], [8, "Gr\u00fc\u00dfe"]]

    assert not browser.complaints()

    # What others write is seen without a click, also where changes aren't captured.
    browser.run("document.querySelector(\"[title='Refresh when rows change'] input\").click()")

    def seen():
        node.execute("INSERT INTO people(name) VALUES('new')")
        return "new" in browser.text(".grid")

    wait_for(seen, "a row that somebody else wrote", 60, pause=0.5)


def test_a_transaction_stays_open(console):
    node, browser = console.node, console.browser
    node.execute("CREATE TABLE t(n INT)", "INSERT INTO t VALUES(5)")
    run_sql(browser, node, "BEGIN; UPDATE t SET n = 4; SELECT n FROM t", 3)
    browser.wait(".held", "Transaction open")
    wait_cells(browser, [["integer", "4"]])
    assert node.rows("SELECT n FROM t") == [[5]]
    assert not browser.barriers(), browser.barriers()
    browser.click("COMMIT", ".held")
    wait_for(lambda: not browser.find(".held").is_displayed(), "its end")
    assert node.rows("SELECT n FROM t") == [[4]]

    browser.click("BEGIN")
    browser.wait(".held", "Transaction open")
    browser.click("Run")  # the text begins another one within it: nothing of that run is done
    browser.wait(".result.failed", "cannot start a transaction within a transaction")
    browser.wait(".results > .hint", "still open")
    browser.click("ROLLBACK", ".held")
    wait_for(lambda: not browser.find(".held").is_displayed(), "its end")
    assert node.rows("SELECT n FROM t") == [[4]]
    assert not browser.complaints()


def test_a_concurrent_transaction_shows_its_conflict(console):
    node, browser = console.node, console.browser
    node.execute("CREATE TABLE t(n INT)", "INSERT INTO t VALUES(5)")
    run_sql(browser, node, "BEGIN CONCURRENT; SELECT n FROM t; UPDATE t SET n = n * 2", 3)
    browser.wait(".held", "Transaction open")
    node.execute("UPDATE t SET n = 6")
    browser.click("COMMIT", ".held")
    assert "SELECT n FROM t" in browser.wait(".result.failed", "SQLITE_BUSY_SNAPSHOT")
    browser.wait(".results > .hint", "rolled back")
    wait_for(lambda: not browser.find(".held").is_displayed(), "the end of the transaction")
    assert node.rows("SELECT n FROM t") == [[6]]

    browser.click("Run")
    browser.wait(".held", "Transaction open")
    browser.click("COMMIT", ".held")
    wait_for(lambda: not browser.find(".held").is_displayed(), "the commit")
    assert node.rows("SELECT n FROM t") == [[12]]
    assert not browser.complaints()


def test_a_script_stops_at_an_error_in_its_transaction(console):
    """The judge is plain SQLite, whose executescript() stops at the first error."""
    node, browser = console.node, console.browser
    setup = [
        "CREATE TABLE people(id INTEGER PRIMARY KEY, email TEXT CHECK(email != ''))",
        "INSERT INTO people VALUES(1, 'a'), (2, NULL), (3, 'c')",
    ]
    rebuild = (
        "CREATE TABLE new(id INTEGER PRIMARY KEY, email TEXT %s); INSERT INTO new SELECT * FROM people; "
        "DROP TABLE people; ALTER TABLE new RENAME TO people;"
    )
    fails, change = "UPDATE people SET email = '' WHERE id = 1;", "UPDATE people SET email = email || 'x';"
    for script, results in (
        ("BEGIN; %s COMMIT;" % (rebuild % "NOT NULL"), 3),
        ("BEGIN; %s COMMIT; SELECT * FROM people" % (rebuild % "UNIQUE"), 7),
        ("%s BEGIN; %s COMMIT; BEGIN; %s %s COMMIT; DELETE FROM people" % (change, change, change, fails), 7),
    ):
        console.drop_all()
        node.execute(*setup)
        plain = sqlite3.connect(":memory:", isolation_level=None)
        plain.executescript(";".join(setup))
        error = None
        try:
            plain.executescript(script)
        except sqlite3.Error as failure:
            error = str(failure)
            plain.rollback()
        run_sql(browser, node, script, results)
        if error:
            browser.wait(".result.failed", error)
            browser.wait(".results > .hint", "rolled back")
        for query in ("SELECT name FROM sqlite_schema WHERE name NOT LIKE 'sqlite%'", "SELECT * FROM people"):
            got, wanted = node.rows(query, "strong"), [list(row) for row in plain.execute(query)]
            assert got == wanted, (script, got, wanted)


def test_a_setting_belongs_to_its_tab_and_an_abort_says_why(console):
    browser = console.browser
    with Cluster(1, ["-tx-timeout", "1s"]) as cluster:
        node = cluster.start().nodes[0]
        node.execute("CREATE TABLE t(a)")
        run_sql(browser, node, "PRAGMA foreign_keys = ON; /* \u00e4\U0001f600 */ PRAGMA foreign_keys", 2)
        browser.wait(".result .note", "only to this tab")
        browser.wait(".result:nth-of-type(2) .result-title", "PRAGMA foreign_keys")
        wait_cells(browser, [["integer", "1"]], ".result:nth-of-type(2)")
        run_sql(browser, node, "PRAGMA foreign_keys", 1)
        wait_cells(browser, [["integer", "0"]])

        run_sql(browser, node, "BEGIN; INSERT INTO t VALUES(1)", 2)
        assert "too long" in browser.wait(".held", "Transaction aborted")
        browser.click("ROLLBACK", ".held")
        wait_for(lambda: not browser.find(".held").is_displayed(), "its end")
        assert node.rows("SELECT count(*) FROM t") == [[0]]
        browser.open("about:blank", "")


def open_cell(browser, column):
    browser.run("document.querySelector('.grid').focus()")
    browser.driver.switch_to.active_element.send_keys(Keys.HOME, *[Keys.ARROW_RIGHT] * column, Keys.ENTER)
    browser.wait("dialog .statement", "UPDATE")


def confirm(browser, button):
    browser.click(button, "dialog")
    wait_for(lambda: not browser.run("return document.querySelector('dialog, .grid[aria-busy]')"), "the dialog closes")


def test_the_editor_respects_column_types(console):
    node, browser = console.node, console.browser
    node.execute(
        "CREATE TABLE t(empty TEXT, lines TEXT, latin TEXT, bytes BLOB, amount DECIMAL)",
        "INSERT INTO t VALUES(NULL, 'a' || char(13, 10) || 'b', CAST(x'4dfc' AS TEXT), NULL, NULL)",
    )
    stored = "SELECT quote(empty), hex(lines), typeof(latin) || hex(latin), quote(bytes) FROM t"
    browser.open(node, "#/data/t")
    browser.wait(".toolbar [role=status]", "1 to 1 of 1")
    open_cell(browser, 0)
    confirm(browser, "Save")
    assert node.rows(stored)[0][0] == "NULL"
    for column, text in enumerate(["3.10", "c", "6c", "cafe"]):
        open_cell(browser, column)
        browser.find("dialog textarea").send_keys(Keys.CONTROL, Keys.END, Keys.NULL, text)
        confirm(browser, "Save")
    assert node.rows(stored) == [["'3.10'", "610D0A6263", "text4DFC6C", "X'CAFE'"]]
    wait_column(browser, 3, ["cafe"])
    browser.click("Delete row")
    confirm(browser, "Delete")

    browser.click("Insert row")
    for column, text in (("empty", "12345678901234567.89"), ("bytes", "cafe"), ("amount", "12345678901234567.89")):
        browser.find("dialog textarea[aria-label=%s]" % column).send_keys(text)
    browser.wait("dialog .hint:not(:empty)", "rounded")
    assert not browser.barriers(), browser.barriers()
    confirm(browser, "Insert")
    assert node.rows("SELECT quote(empty), quote(bytes) FROM t") == [["'12345678901234567.89'", "X'CAFE'"]]


def test_tables_and_views_are_paged_and_exported_in_full(console):
    node, browser = console.node, console.browser
    node.execute(
        "CREATE VIRTUAL TABLE words USING fts5(n)",
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<1500) INSERT INTO words SELECT i FROM n",
        "CREATE VIEW listed AS SELECT n FROM words",
    )
    for table in ("words", "listed"):
        browser.open(node, "#/data/" + table)
        browser.wait("h1", table)
        browser.wait(".toolbar [role=status]", "1 to 200 of 1,500")
        for button, first in (("Next", 201), ("Last", 1301), ("Previous", 1101), ("Previous", 901), ("Next", 1101)):
            browser.click(button)
            browser.wait(".toolbar [role=status]", "{:,} to {:,} of".format(first, first + 199))
            wait_cells(browser, [["integer", str(first)]])
        browser.run(
            "window.saved = undefined;"
            "URL.createObjectURL = (blob) => { blob.text().then((text) => { window.saved = text; }); return ''; };"
            "HTMLAnchorElement.prototype.click = () => {};"
        )
        browser.click("Export")
        assert not browser.barriers(), browser.barriers()
        confirm(browser, "Export")
        saved = wait_for(lambda: browser.run("return window.saved"), "the file")
        assert saved.split() == ["n"] + [str(i) for i in range(1, 1501)]
    browser.click("Query", ".actions")
    browser.click("Run")
    browser.wait(".result header", "1,000+ rows")  # "Save as" loads the others
    assert not browser.complaints()

    browser.open(node, "#/queries")
    assert "pragma_table" not in browser.wait("[aria-label='Slow and frequent'] tbody", "INSERT INTO words")
    browser.press(".actions [type=checkbox]")
    browser.wait("[aria-label='Slow and frequent'] tbody", "pragma_table")
    browser.run("window.fetch = () => Promise.reject(new TypeError())")
    browser.wait(".page > .error", "No contact")
    browser.open("about:blank", "")


def test_a_restore_is_checked_first(console):
    node, browser = console.node, console.browser
    node.execute("CREATE TABLE t(a)", "INSERT INTO t VALUES('before')")
    with urllib.request.urlopen("http://%s/db/backup" % node.http_addr, timeout=30) as answer:
        whole = answer.read()
    node.execute("UPDATE t SET a='after'")
    folder = os.path.dirname(node.dir)
    for name, content in (("whole.sqlite", whole), ("cut.sqlite", whole[: len(whole) // 2])):
        with open(os.path.join(folder, name), "wb") as file:
            file.write(content)

    browser.open(node, "#/backup")
    browser.wait(".drop")
    browser.find(".drop input").send_keys(os.path.join(folder, "cut.sqlite"))
    assert "cut.sqlite can't be restored" in browser.wait(".stack .error", "cut.sqlite")
    browser.wait("div.stack", "Nothing was changed.")
    assert node.rows("SELECT a FROM t") == [["after"]]
    assert not browser.barriers(), browser.barriers()

    browser.find(".drop input").send_keys(os.path.join(folder, "whole.sqlite"))
    browser.wait("div.stack", "a valid SQLite database with 1 table")
    browser.click("Replace the database…")
    replace = browser.button("Replace", "dialog")
    assert not replace.is_enabled()
    browser.find("dialog input").send_keys("replace")
    replace.click()
    browser.wait("div.stack .badge", "Done")
    browser.wait("[aria-label='Recent restores'] li", "restored the database")
    assert node.rows("SELECT a FROM t") == [["before"]]
    assert not browser.complaints()


def test_what_runs_is_seen_and_stopped(console):
    node, browser = console.node, console.browser
    node.execute("CREATE TABLE t(a)", ["INSERT INTO t VALUES(?)", 1])
    ended = []

    def ask():
        ended.append(node.json("POST", "/db/query", [ENDLESS], timeout=120))

    thread = threading.Thread(target=ask)
    thread.start()
    browser.open(node, "#/queries")
    browser.wait("[aria-label='Running now'] tbody", "WITH RECURSIVE")
    browser.wait("[aria-label='Slow and frequent'] tbody", "INSERT INTO t VALUES(?)")
    assert not browser.barriers(), browser.barriers()
    browser.click("Cancel", "[aria-label='Running now']")
    thread.join(30)
    assert ended and "error" in str(ended[0]), ended
    browser.click("Explain", ".causes")
    browser.wait(".causes ol", "WITH RECURSIVE")
    assert not browser.barriers(), browser.barriers()


def test_a_click_on_a_peak_explains_it(console):
    node, browser = console.node, console.browser
    node.execute(f'CREATE TABLE peak(id INTEGER PRIMARY KEY, "{IMAGE}")')
    node.execute(ENDLESS.replace("SELECT count(*) FROM n", "INSERT INTO peak SELECT i, i FROM n LIMIT 50000"))
    node.json("POST", "/db/query", [f'SELECT id FROM peak WHERE "{IMAGE}" = 0'] * 50)
    browser.open(node, "#/queries")
    browser.wait(".causes > p", "cost clients about")
    browser.wait(".causes ol", f'ON "peak" ("{IMAGE}");')
    whole = browser.text(".causes > p")

    def click_at(share):
        plot = browser.find(".causes .u-over")
        offset = (share - 0.5) * (plot.size["width"] - 4)
        ActionChains(browser.driver).move_to_element_with_offset(plot, offset, 0).click().perform()

    click_at(0)
    browser.wait(".causes > p", "Nothing was wrong")
    assert not browser.text(".causes ol")
    click_at(1)
    browser.wait(".causes ol", 'ON "peak"')
    assert 0 < browser.find(".causes .u-select").size["width"] < browser.find(".causes .u-over").size["width"] / 2
    assert not browser.barriers(), browser.barriers()
    browser.click("Whole period", ".causes")
    assert browser.text(".causes > p") == whole and not browser.complaints()


def test_a_write_that_blocks_the_cluster_is_seen_and_stopped(console):
    node, browser = console.node, console.browser
    node.execute("CREATE TABLE t(a)")
    runaway = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) INSERT INTO t SELECT i FROM n WHERE i < 0"
    ended = []
    thread = threading.Thread(target=lambda: ended.append(node.json("POST", "/db/execute?timeout=2m", [runaway], 120)))
    thread.start()
    browser.open(node, "#/cluster")
    browser.wait(".summary .badge", "Writes blocked")
    browser.click("Show the statement")
    browser.wait("[aria-label='Running now'] tbody", "applying entry")
    browser.click("Cancel", "[aria-label='Running now']")
    thread.join(30)
    assert ended and "error" in ended[0]["results"][0], ended

    node.json("POST", "/db/request?tx=begin", ["SELECT a FROM t"])
    browser.wait("[aria-label='Open transactions'] tbody", "SELECT a FROM t")
    browser.click("Cancel", "[aria-label='Open transactions']")
    browser.wait("[aria-label='Open transactions'] tbody", "No transaction is open")
    browser.open(node, "#/cluster")
    browser.wait(".summary .badge", "Healthy")
    assert not browser.complaints()


def test_a_cancelled_read_ends_where_it_runs(console):
    browser, node = console.browser, console.cluster.followers()[0]  # the leader reads for it
    browser.open(node, "#/query?" + urlencode({"sql": ENDLESS}, quote_via=quote))
    browser.click("Run")

    def running():
        return [one for one in node.json("GET", "/console/api/statements")["running"] if "RECURSIVE" in one["text"]]

    wait_for(running, "the statement runs", pause=0.05)
    browser.click("Cancel")
    browser.wait(".output .error", "Canceled.")
    wait_for(lambda: not running(), "its end", 15, pause=0.05)  # the time limit is 30 s


def test_texts_stay_texts(console):
    node, browser = console.node, console.browser
    table = '"%s"' % IMAGE
    node.execute("CREATE TABLE %s(%s TEXT, n INTEGER PRIMARY KEY)" % (table, table))
    node.execute(*[["INSERT INTO %s VALUES(?, ?)" % table, text, i] for i, text in enumerate(ODD)])
    shown = [text.replace("\n", "↵") for text in ODD]
    browser.open(node, "#/data/" + quote(IMAGE, safe=""))
    browser.wait("h1", IMAGE)
    browser.wait(".toolbar [role=status]", "1 to 5")
    wait_column(browser, 0, shown)
    run_sql(browser, node, "SELECT * FROM " + table, 1)
    wait_column(browser, 0, shown)
    browser.open(node, "#/schema/" + quote(IMAGE, safe=""))
    browser.wait("details[open] summary", IMAGE)
    assert browser.run("return document.querySelectorAll('main img').length") == 0
    run_sql(browser, node, "VALUES('=1+1', -1)", 1)
    browser.run("navigator.clipboard.writeText = async (text) => { window.copied = text; }")
    browser.click("Copy")
    browser.wait(".notice.warn", "apostrophe")
    assert browser.run("return window.copied").endswith("\n'=1+1\t-1")
    assert not browser.complaints()
