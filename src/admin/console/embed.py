#!/usr/bin/env python3
"""Packs the files of the console's page into one file, and writes the C++ source that embeds it (assets.h).

usage: embed.py FOLDER OUT    writes OUT.bin and OUT.cc

What no browser asks for (declarations of types, settings of tools) stays out: only endings of TYPES are taken.

index.html names the other files as v/VERSION/FILE, the version being made of all of them: browsers keep them for good
and ask for the page alone. Its classic scripts, and the styles that its head names, are put into it, as the first
picture needs them; the security policy (page_policy()) names them by their hashes.
"""
import base64
import gzip
import hashlib
import os
import re
import sys

TYPES = {
    ".css": "text/css; charset=utf-8",
    ".html": "text/html; charset=utf-8",
    ".ico": "image/x-icon",
    ".js": "text/javascript; charset=utf-8",
    ".json": "application/json; charset=utf-8",
    ".png": "image/png",
    ".svg": "image/svg+xml",
    ".txt": "text/plain; charset=utf-8",
    ".woff2": "font/woff2",
}
SETTINGS = ("tsconfig.json", "jsconfig.json", "biome.json", "package.json", "package-lock.json")

folder, out = sys.argv[1:]
files = {}
for root, folders, names in os.walk(folder):
    folders[:] = [name for name in folders if name != "node_modules" and not name.startswith(".")]
    for name in names:
        if os.path.splitext(name)[1] in TYPES and not name.startswith(".") and name not in SETTINGS:
            with open(os.path.join(root, name), "rb") as f:
                files[os.path.relpath(os.path.join(root, name), folder)] = f.read()

version = hashlib.sha256(b"".join(path.encode() + b"\0" + files[path] for path in sorted(files))).hexdigest()[:12]


def inline(tag, hashes):
    """A function for re.sub: the named file as an element of the page."""

    def element(link):
        text = files.pop(link[1].decode())  # nobody asks for it
        assert b"</" + tag not in text, link[1]
        hashes.append("'sha256-%s'" % base64.b64encode(hashlib.sha256(text).digest()).decode())
        return b"<%s>%s</%s>" % (tag, text, tag)

    return element


styles, scripts = [], []
head, body = files["index.html"].split(b"</head>")
head = re.sub(rb'<link rel="stylesheet" href="([^"]+)">', inline(b"style", styles), head)
page = head + b"</head>" + body
page = re.sub(rb'<script src="([^"]+)"></script>', inline(b"script", scripts), page)
files["index.html"] = re.sub(
    rb'( (?:href|src)=")([^"#]+)"',
    lambda link: link[0] if link[2].decode() not in files else b'%sv/%s/%s"' % (link[1], version.encode(), link[2]),
    page,
)
packed, rows = b"", []
for path, content in files.items():
    piece = gzip.compress(content, 9, mtime=0)
    tag = hashlib.sha256(content).hexdigest()[:16]
    rows.append((path, TYPES[os.path.splitext(path)[1]], tag, len(packed), len(piece)))
    packed += piece
rows.sort()  # find_asset() searches by halves
with open(out + ".bin", "wb") as f:
    f.write(packed)
with open(out + ".cc", "w") as f:
    f.write('#include "console/assets.h"\n\n')
    f.write('asm(".pushsection .rodata\\n.global rq_console_assets\\nrq_console_assets:\\n"\n')
    f.write('    ".incbin \\"%s.bin\\"\\n.popsection");\n' % out)
    f.write('extern "C" const char rq_console_assets[];\n\n')
    f.write("namespace rq::console {\n")
    f.write('std::string_view assets_version() { return "%s"; }\n' % version)
    policy = "script-src 'self' %s; style-src 'self' %s" % (" ".join(scripts), " ".join(styles))
    f.write('std::string_view page_policy() { return "%s"; }\n' % policy)
    f.write("std::span<const Asset> assets() {\n  static const Asset all[] = {\n")
    for path, kind, tag, begin, size in rows:
        f.write('      {"%s", "%s", "%s", {rq_console_assets + %d, %d}},\n' % (path, kind, tag, begin, size))
    f.write("  };\n  return all;\n}\n}  // namespace rq::console\n")
print("console: %d files, %d bytes packed" % (len(rows), len(packed)))
