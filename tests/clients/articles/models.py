"""The page type of editors_site.py."""

from django.db import models
from wagtail.models import Page
from wagtail.search import index


class Article(Page):
    body = models.TextField(blank=True)
    search_fields = (*Page.search_fields, index.SearchField("body"))
