#!/bin/sh
# contents.sh PAGE: prints a Markdown page with a current list of its sections below the title, if the page is longer
# than two screens. generate.sh writes the files.
set -eu
awk '
    /^\*\*Contents:\*\*/, /^$/ { next }
    { line[++lines] = $0 }
    /^```/ { is_code = !is_code }
    !is_code && sub(/^## /, "") { title[++titles] = $0 }
    END {
        print line[1]
        for (i = 1; lines > 80 && i <= titles; i++) {
            anchor = tolower(title[i])
            gsub(/[^a-z0-9_ -]/, "", anchor)
            gsub(/ /, "-", anchor)
            printf "%s[%s](#%s)%s\n", i == 1 ? "\n**Contents:**\n" : "", title[i], anchor, i < titles ? " ·" : ""
        }
        for (i = 2; i <= lines; i++) print line[i]
    }' "${1:?usage: contents.sh PAGE}"
