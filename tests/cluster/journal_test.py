#!/usr/bin/env python3
"""The journal of changes on all members: who switches it on, who has what another one lacks, what a recovery leaves.

usage: journal_test.py [name...]
"""
import http.client
import json
import os
import shutil

import harness
from harness import SHORT_TIMEOUTS, Cluster, Node, Writers, run_tests, wait_for
from recovery_test import write_peers


def journal(node):
    return node.status()["journal"]


def sends(node):
    """The flags with which a node sends changes to a file of its own."""
    return ["-cdc-config", "file:%s.changes" % node.dir]


def sent(*nodes):
    """What these nodes have sent, in the order of the log: {(index, seq): element}. What came twice is equal."""
    elements = {}
    for node in nodes:
        path = node.dir + ".changes"
        if not os.path.exists(path):
            continue
        with open(path, encoding="utf-8") as f:
            for line in f.read().split("\n")[:-1]:
                for element in json.loads(line)["payload"]:
                    place = element["index"], element.get("seq", 0)
                    known = elements.setdefault(place, element)
                    assert known.get("events") == element.get("events"), place
    return dict(sorted(elements.items()))


def values(elements):
    """Of the column v, of rows inserted into t."""
    return [
        event["after"]["v"]
        for element in elements.values()
        for event in element.get("events", [])
        if event["table"] == "t" and event["op"] == "INSERT"
    ]


def resets(*nodes):
    return [element["index"] for element in sent(*nodes).values() if "reset" in element]


def first_told(node, since, what):
    """The first of the changes behind that place that has a member `what`, which isn't empty."""
    connection = http.client.HTTPConnection(node.host, node.http, timeout=30)
    try:
        connection.request("GET", "/db/changes?since=" + since, headers={"Accept": "application/json"})
        answer = connection.getresponse()
        return next(told[what] for told in map(json.loads, answer) if told.get(what))
    finally:
        connection.close()


def lead(cluster, node):
    def leads():
        if node.state() == "Leader":
            return True
        cluster.leader().request("POST", "/leader?wait", {"id": node.id})
        return node.state() == "Leader"

    wait_for(leads, node.id + " to lead")


def test_one_member_is_enough_to_switch_it_on():
    with Cluster(3, SHORT_TIMEOUTS) as c:
        c.start()
        c.nodes[0].execute("CREATE TABLE t(v)", "INSERT INTO t VALUES('before')")
        assert [journal(n) for n in c.nodes] == [{"on": False}] * 3
        last = c.followers()[-1]
        last.kill()
        last.start(extra=sends(last)).wait_ready()
        wait_for(lambda: all(journal(n)["on"] for n in c.nodes), "changes to be captured everywhere")
        assert len({journal(n)["first_index"] for n in c.nodes}) == 1, "from one entry on"
        lead(c, last)
        wait_for(lambda: resets(last), "word that what was before isn't known")
        c.nodes[0].execute("INSERT INTO t VALUES('behind')")
        wait_for(lambda: values(sent(last)) == ["behind"], "the change")
        # The others don't want any, and it stays on when they lead.
        last.kill()
        c.leader().execute("INSERT INTO t VALUES('later')")
        assert journal(c.leader())["on"]
        last.start(extra=sends(last)).wait_ready()
        lead(c, last)
        wait_for(lambda: values(sent(last)) == ["behind", "later"], "the change of meanwhile")


def test_a_new_cluster_has_everything():
    with Cluster(3) as c:
        for node in c.nodes:
            node.args = sends(node)
        c.start()
        c.nodes[1].execute("CREATE TABLE t(v)", "INSERT INTO t VALUES('first')")
        wait_for(lambda: values(sent(*c.nodes)) == ["first"], "the first change")
        assert all(journal(n)["first_index"] == 1 for n in c.nodes)
        assert not resets(*c.nodes)


def test_a_member_that_came_by_image_sends_what_it_never_had():
    """The leader doesn't send, and is killed; the next one has an image and a journal that began behind all that."""
    with Cluster(3, args=[*SHORT_TIMEOUTS, "-raft-snap-int", "100ms"]) as c:
        n1, n2, n3 = c.nodes
        for node in c.nodes:
            node.start(join=None if node is n1 else [n1.raft_addr], extra=sends(node)).wait_ready()
        c.wait_voters(3)
        n1.execute("CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, v)", "INSERT INTO t(v) VALUES(0)")
        wait_for(lambda: all(journal(n)["delivered_index"] > 1 for n in c.nodes), "the position of the first change")
        n1.kill()
        n1.start().wait_ready()
        lead(c, n1)
        with Writers(lambda: [n1]) as writers:
            wait_for(lambda: len(writers.acknowledged) > 100, "writes", 60)
            c.outgrow_log()
            n3.kill()
            shutil.rmtree(n3.dir)
            n3.start(join=[n1.raft_addr], extra=sends(n3)).wait_ready()
            wait_for(lambda: len(writers.acknowledged) > 200, "more writes", 60)
        assert journal(n3)["first_index"] > journal(n1)["first_index"] + 10, "n3 lacks the beginning"
        lead(c, n3)
        n1.kill()
        n3.execute("INSERT INTO t(v) VALUES('end')")
        stored = [v for (v,) in n3.rows("SELECT v FROM t ORDER BY id", "strong")]
        wait_for(lambda: "end" in values(sent(n3)), "all changes", 60)
        assert values(sent(*c.nodes)) == stored
        assert not resets(*c.nodes)
        n3.wait_log("are read from node n")


def test_a_recovery_begins_the_journal_anew():
    """Two of three are lost with entries that the survivor never had: their indexes are used again."""
    with Cluster(3) as c:
        for node in c.nodes:
            node.args = sends(node)
        c.start()
        n1, n2, n3 = c.nodes
        n1.execute("CREATE TABLE t(v)")
        lead(c, n1)
        c.settle()
        n3.kill()
        for i in range(20):
            n1.execute("INSERT INTO t VALUES('lost %d')" % i)
        wait_for(lambda: len(values(sent(n1))) == 20, "changes of what will be lost")
        told = max(sent(n1))[0]
        for node in (n1, n2):
            node.kill()
        write_peers([n3], [n3])
        n3.start().wait_ready()
        wait_for(lambda: resets(n3), "word that all is to be read anew")
        n3.execute("INSERT INTO t VALUES('new')")
        wait_for(lambda: values(sent(n3)) == ["new"], "the first change of the new cluster")
        changes = list(sent(n3).values())
        assert "reset" in changes[0] and changes[0]["index"] < told, (changes, told)
        assert changes[-1]["index"] < told, "the test must see an index that is used again"
        assert journal(n3)["first_index"] > 1
        # Positions in the log say which history they are of.
        assert "recovered" in first_told(n3, str(changes[0]["index"]), "error")
        place = first_told(n3, "", "id")
        assert int(place.split("-")[0]) >= changes[-1]["index"] and int(place.split("-")[1]) > 0, place
        n3.execute("INSERT INTO t VALUES('heard')")
        assert first_told(n3, place, "events")[0]["after"] == {"v": "heard"}
        # It stays so: the recovery isn't told again, and a member that joins knows as much.
        n4 = Node(c.base, "n4")
        n4.args = sends(n4)
        c.nodes.append(n4)
        n4.start(join=[n3.raft_addr]).wait_ready()
        wait_for(lambda: journal(n3)["delivered_index"] >= changes[-1]["index"], "the position to be noted")
        lead(c, n4)
        n4.execute("INSERT INTO t VALUES('newer')")
        wait_for(lambda: "newer" in values(sent(n4)), "changes from the new member")
        assert first_told(n4, place, "events")[0]["after"] == {"v": "heard"}
        assert not resets(n4)


def test_a_directory_of_the_first_release():
    """Its entries know no capture: that begins once the cluster has gone over to the rules of this version."""
    with Cluster(1) as c:
        node = c.unpack("646ad61")
        node.start(extra=sends(node)).wait_ready()
        wait_for(lambda: resets(node), "changes to be captured")
        node.execute("INSERT INTO parent(name) VALUES('d')")
        wait_for(
            lambda: [e["after"]["name"] for x in sent(node).values() for e in x["events"]] == ["d"], "the new row"
        )


def test_a_journal_from_before_apply_rules_5():
    """Its records, position and IDs keep their meaning. DDL is reported from the upgrade on."""
    with Cluster(1) as c:
        node = c.unpack("74f27e6-journal")
        node.start(extra=sends(node)).wait_ready()
        wait_for(lambda: node.json("GET", "/db/proof")["apply_rules"] >= 5, "the new apply rules")
        node.execute("INSERT INTO t VALUES('new')", "INSERT INTO f VALUES('new')", "DROP TABLE t")
        wait_for(lambda: resets(node), "a reset")
        rows, reset = sent(node).values()
        assert [event["after"] for event in rows["events"]] == [{"v": "new"}] and "history" not in rows, rows
        assert first_told(node, "0", "reset") == reset["reset"] == "table t was dropped"
        assert first_told(node, "0&tables=t", "events")[0]["after"] == {"v": "old"}
        assert first_told(node, "", "id").isdigit()


if __name__ == "__main__":
    run_tests("journal", globals())
