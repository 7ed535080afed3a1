"""One run of editors.py: `editors_site.py SEED SECONDS` prints the rate, after it has checked the site.

Each request is one transaction, without retries. Editors have their own pages, and share the sections and the index.
"""

import contextlib
import json
import multiprocessing
import os
import random
import sys
import time
import uuid
from concurrent.futures import ProcessPoolExecutor

import django
from django.conf import settings
from django.core.management import call_command
from django.db import connection, transaction
from django_comparison import WARMUP_SECONDS, pause

EDITORS, SECTIONS = 8, 4
WORDS = [f"topic{number}" for number in range(20)]
FTS = "wagtailsearch_indexentry_fts"

settings.configure(
    DATABASES={"default": json.loads(os.environ["RQ_SITE_DATABASE"])},
    INSTALLED_APPS=[
        *(f"django.contrib.{name}" for name in ("auth", "contenttypes", "postgres")),
        *("taggit", "wagtail", "wagtail.admin", "wagtail.search", "wagtail.users", "articles"),
    ],
    DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
    LANGUAGE_CODE="en",
    ROOT_URLCONF="wagtail.urls",
    SECRET_KEY="benchmark",
    STATIC_URL="/static/",
)
django.setup()

from articles.models import Article  # noqa: E402
from django.contrib.auth.models import User  # noqa: E402
from wagtail.models import Page, Site  # noqa: E402


class Editor:
    """Its requests make the calls of Wagtail's admin views, without rendering HTML."""

    def __init__(self, seed, sections):
        self.dice, self.sections = random.Random(seed), sections
        self.user = User.objects.create_superuser(uuid.uuid4().hex)
        self.pages = {}  # by ID: whether the page is live, and its body
        self.drafts = {}  # the body of each page's latest revision

    def text(self):
        return " ".join(self.dice.sample(WORDS, 4))

    def own_page(self):
        return Article.objects.get(id=self.dice.choice(list(self.pages)))

    def create(self):
        page = Article(title=self.text(), slug=uuid.uuid4().hex, body=self.text(), live=False, owner=self.user)
        Page.objects.get(id=self.dice.choice(self.sections)).add_child(instance=page)
        page.save_revision(self.user, log_action=True)
        self.pages[page.id], self.drafts[page.id] = (False, page.body), page.body

    def edit(self):
        page = self.own_page().get_latest_revision_as_object()
        page.body = self.drafts[page.id] = self.text()
        page.save_revision(self.user, log_action=True)

    def publish(self):
        page = self.own_page()
        page.get_latest_revision().publish(self.user)
        self.pages[page.id] = True, self.drafts[page.id]

    def unpublish(self):
        if not (live := [key for key, (is_live, _) in self.pages.items() if is_live]):
            return self.publish()
        page = Article.objects.get(id=self.dice.choice(live))
        page.unpublish(user=self.user)
        self.pages[page.id] = False, page.body

    def search(self):
        word = self.dice.choice(WORDS)
        for page in Article.objects.search(word)[:10]:
            assert word in f"{page.title} {page.body}".split(), f"a search for {word} found {page.id}"

    def work(self, start, end):
        """Returns the number of requests between these times, and the pages. A request at a limit counts in part."""
        count = 0
        requests = [self.create, self.edit, self.edit, self.publish, self.publish, self.unpublish, self.search]
        with contextlib.closing(connection), connection.execute_wrapper(pause):
            while (begun := time.monotonic()) < end:
                with transaction.atomic():
                    self.dice.choice(requests)()
                now = time.monotonic()
                count += max(0, min(now, end) - max(begun, start)) / (now - begun)
        return count, self.pages


def prepare():
    """Returns the IDs of the sections."""
    if not connection.introspection.table_names():
        call_command("migrate", verbosity=0)
        for number in range(SECTIONS):
            Site.objects.get().root_page.add_child(instance=Article(title=f"Section {number}"))
    return list(Site.objects.get().root_page.get_children().values_list("id", flat=True))


def verify(written, earlier):
    pages = list(Article.objects.all())
    stored = {page.id: (page.live, page.body) for page in pages if page.id not in earlier}
    assert stored == written, f"the pages differ: {stored.items() ^ written.items()}"
    assert not any(problems := Page.find_problems()), f"the page tree is inconsistent: {problems}"
    for word in WORDS:
        found = sorted(page.id for page in Article.objects.search(word))
        expected = sorted(page.id for page in pages if word in f"{page.title} {page.body}".split())
        assert found == expected, f"a search for {word} found {found} instead of {expected}"
    if connection.vendor == "sqlite":
        with connection.cursor() as cursor:
            cursor.execute(f"INSERT INTO {FTS}({FTS}) VALUES('integrity-check')")
            indexed, entries = (
                cursor.execute(f"SELECT rowid, title, body, autocomplete FROM {table} ORDER BY 1").fetchall()
                for table in (FTS, FTS.removesuffix("_fts"))
            )
            assert indexed == entries, f"the triggers have not kept the index: {set(indexed) ^ set(entries)}"


def main(seed, seconds):
    sections, earlier = prepare(), set(Article.objects.values_list("id", flat=True))
    editors = [Editor(f"{seed} {number}", sections) for number in range(EDITORS)]
    for editor in editors * 2:
        with transaction.atomic():
            editor.create()
    connection.close()  # the editors must not inherit it
    start = time.monotonic() + WARMUP_SECONDS
    with ProcessPoolExecutor(EDITORS, multiprocessing.get_context("fork")) as pool:
        running = [pool.submit(editor.work, start, start + seconds) for editor in editors]
    counts, pages = zip(*(one.result() for one in running), strict=True)
    verify({key: page for own in pages for key, page in own.items()}, earlier)
    print(sum(counts) / seconds)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
