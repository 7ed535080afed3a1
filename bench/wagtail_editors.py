"""Installs Wagtail, psycopg and the Python driver, and runs tests/clients/editors.py without a network."""

import sys

from django_shop import install_and_run

if __name__ == "__main__":
    sys.exit(install_and_run("editors", "wagtail==8.1.1", "modelsearch==1.3.2", "django-treebeard==5.3.1"))
