#!/usr/bin/env python3
"""links.py DIRECTORY: follows the relative links and pictures of the Markdown pages, from README.md on.

Prints each link that leads to no file of DIRECTORY or to no heading, and each file of docs/ that no link
leads to. Exits with 1 if it has printed any."""
import pathlib
import re
import sys


def prose(page):
    return re.sub(r"^```.*?^```$", "", page.read_text(encoding="utf-8"), flags=re.S | re.M)


def anchors(page):
    """The headings, as GitHub names them in a link, and the anchors that stand without a heading."""
    titles = re.findall(r"^#+ (.*)", prose(page), flags=re.M)
    headings = {re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in titles}
    return headings | set(re.findall(r'<a id="([^"]+)"></a>', prose(page)))


def faults(root):
    reached = [root / "README.md"]
    for page in reached:  # it grows meanwhile
        if page.suffix != ".md":
            continue
        for link in re.findall(r"\]\((?!https?://)([^)]*)\)", prose(page)):
            path, _, anchor = link.partition("#")
            target = (page.parent / path).resolve() if path else page
            if root not in target.parents or not target.is_file():
                yield f"{page.relative_to(root)}: no such file: {link}"
                continue
            if anchor and anchor not in anchors(target):
                yield f"{page.relative_to(root)}: no such heading: {link}"
            if target not in reached:
                reached.append(target)
    for file in sorted((root / "docs").rglob("*")):
        if file.is_file() and file not in reached:
            yield f"{file.relative_to(root)}: no link leads here"


sys.exit("\n".join(faults(pathlib.Path(sys.argv[1]).resolve())) or 0)
