"""Checks of the frame and the pages about the cluster."""
import re
import signal
import time

from browser import Keys
from harness import wait_for

FIRST_PAINT = "return performance.getEntriesByName('first-contentful-paint')[0]?.startTime"


def badge(node_id):
    """The head of a node's column in the table of facts."""
    return ".facts th:has(.name[title='%s']) .badge" % node_id


def leads(console):
    """The story names whoever leads: on a busy machine that may change at any time."""
    return re.match(console.cluster.leader().id + " (is|has been) the leader", console.browser.text(".story"))


def test_the_page_comes_from_the_node_at_once(console):
    node, browser = console.node, console.browser
    browser.open("http://%s/" % node.http_addr, "")
    assert browser.driver.current_url.startswith("http://%s/console/" % node.http_addr)
    browser.wait(".verdict", "Your data is not fully protected")
    browser.click("Cluster", "#nav")
    browser.wait(".quorum", "3 voters, tolerates 1 failure.")
    wait_for(lambda: leads(console), "the leader is named", 60, pause=0.1)
    loaded = browser.run("return performance.getEntriesByType('resource').map((one) => one.name)")
    assert loaded and all(one.startswith("http://%s/" % node.http_addr) for one in loaded), loaded
    assert not browser.complaints()

    # The frame is seen nearly as soon as a page without scripts would be; what comes later pushes nothing away.
    times = {"plain": [], "": []}
    for _ in range(8):
        for page, seen in times.items():
            browser.open(node, page)
            browser.wait("td")
            seen.append(wait_for(lambda: browser.run(FIRST_PAINT), "the first paint"))  # it may be told of later
    moved = browser.run(
        "return new Promise((done) => { let sum = 0;"
        "  new PerformanceObserver((list) => { for (const one of list.getEntries()) sum += one.value; })"
        "    .observe({ type: 'layout-shift', buffered: true });"
        "  setTimeout(() => done(sum), 1500); })"
    )
    plain, own = min(times["plain"]), min(times[""])
    print("     first paint after %.0f ms (a plain page: %.0f), layout shift %.4f" % (own, plain, moved))
    assert own < 2 * plain + 50, times
    assert moved < 0.02, moved


def test_the_labels_of_terms_do_not_overlap(console):
    browser = console.browser
    browser.open(console.node, "#/cluster")
    browser.wait(".quorum", "3 voters")
    for width in (1280, 420):
        browser.look(width, 900, "light")
        overlaps = browser.run(
            "return import('./pages/cluster/timeline.js').then(({ TimeLine }) => {"
            "  const line = new TimeLine(() => {}), found = [];"
            "  document.querySelector('.timeline').after(line.root);"
            "  for (let last = 900; last > 700; last -= 7) for (const gap of [5, 61, 100]) {"
            "    const times = [0, last - gap, last, 900];"
            "    line.draw(times.map((at, i) => ({ at: at * 1000, term: 10 + Math.min(i, 2), nodes: [] })));"
            "    const [a, b] = [...line.root.querySelectorAll('.terms span')].map((x) => x.getBoundingClientRect());"
            "    if (!a || (b && a.left < b.right && b.left < a.right)) found.push([last, gap]); }"
            "  line.root.remove(); return found; })"
        )
        assert not overlaps, (width, overlaps)


def test_nodes_that_fail_are_seen(console):
    cluster, browser, watched = console.cluster, console.browser, console.node
    paused = next(node for node in cluster.followers() if node is not watched)
    watched.execute("CREATE TABLE t(a)")
    browser.open(watched)
    browser.wait(badge(paused.id), "follower")

    # A paused follower lags by more and more, and catches up.
    paused.process.send_signal(signal.SIGSTOP)
    seen = []

    def lags_more():
        watched.execute("INSERT INTO t VALUES(1)")
        found = re.search(paused.id + r" is not responding and is ([\d,]+) entr", browser.text(".story"))
        shown = browser.text(badge(paused.id))
        if found and shown == "lagging":
            seen.append(int(found[1].replace(",", "")))
        elif shown == "down":  # an election took so long that it counts for gone: once more
            paused.process.send_signal(signal.SIGCONT)
            browser.wait(badge(paused.id), "follower")
            paused.process.send_signal(signal.SIGSTOP)
            seen.clear()
        return seen and seen[-1] > seen[0]

    wait_for(lags_more, "the paused node is seen to lag", 100, pause=0.1)
    paused.process.send_signal(signal.SIGCONT)
    browser.wait(".quorum", "3 voters, tolerates 1 failure.")
    wait_for(lambda: browser.text(badge(paused.id)) in ("follower", "leader"), "it catches up", 60, pause=0.1)

    # A killed leader is red within three seconds, and the next one is shown.
    for attempt in range(3):
        if cluster.leader() is watched:
            assert watched.request("POST", "/leader?wait", {"id": paused.id})[0] == 200
            wait_for(lambda: cluster.leader() is paused, "another node leads")
        killed = cluster.leader()
        browser.wait(badge(killed.id), "leader")
        begun = time.monotonic()
        killed.kill()
        browser.wait(badge(killed.id), "down")
        took = time.monotonic() - begun
        print("     the killed leader is red after %.1f s" % took)
        browser.wait(".quorum", "2 of 3 voters up, tolerates no further failure.")
        browser.wait(".findings", "start, repair or replace " + killed.id)
        wait_for(lambda: leads(console), "the next one leads", 60, pause=0.1)
        if took < 3:
            break
        assert attempt < 2, took  # a machine may be busy once
        killed.start().wait_ready()
        browser.wait(badge(killed.id), "follower")

    # Whoever comes later sees it as it was: it led, and is down since.
    browser.driver.refresh()
    lane = "return [...document.querySelectorAll('.lanes rect')].filter((one) => one.y.baseVal.value === %d)"
    at = [node.id for node in cluster.nodes].index(killed.id) * 14 + 2
    kinds = lane % at + ".map((one) => one.getAttribute('class'))"
    wait_for(lambda: browser.run(kinds)[-2:] == ["leader", "down"], "the past of the killed node", pause=0.1)
    assert "lagging" not in browser.run(kinds), browser.run(kinds)

    # The past can be looked at.
    slider = browser.find(".timeline input")
    for _ in range(12):
        slider.send_keys(Keys.ARROW_LEFT)
    browser.wait(".timeline .when", "ago")
    browser.click("Live", ".timeline")
    browser.wait(".timeline .when", "now")

    # A removal needs the typed name.
    browser.press("button[aria-label='Actions on %s']" % killed.id)
    browser.click("Remove from the cluster…")
    remove = browser.button("Remove", "dialog")
    assert not remove.is_enabled()
    browser.find("dialog input").send_keys(watched.id)
    assert not remove.is_enabled()
    browser.find("dialog input").send_keys(Keys.BACKSPACE + killed.id[-1])
    assert remove.is_enabled()
    remove.click()
    browser.wait(".quorum", "2 voters, tolerates no failure.")
    wait_for(lambda: len(watched.json("GET", "/nodes?ver=2")["nodes"]) == 2, "it is gone")


def test_everybody_can_read_the_pages(console):
    node, browser = console.node, console.browser
    for page, sign in (
        ("metrics", ".chart canvas"),
        ("events", ".event-table td"),
        ("settings", ".raw td"),
        ("cluster", ".facts td"),
    ):
        browser.open(node, "#/" + page)
        browser.wait(sign)
        for theme in ("light", "dark"):
            browser.look(1280, 900, theme)
            assert not browser.barriers(), (page, theme, browser.barriers())
    assert not browser.complaints()
