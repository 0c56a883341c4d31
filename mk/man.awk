# SPDX-License-Identifier: Apache-2.0
# Makes the manual page of meshnode from docs/reference/cli.md: the Markdown that stands there, and no more.
# usage: awk -v version=VERSION -v docs=FOLDER -f mk/man.awk docs/reference/cli.md

BEGIN {
    print "'\\\" t"
    printf ".TH MESHNODE 1 \"\" \"meshsync %s\" \"User Commands\"\n", version
    print ".nr HY 0\n.ad l\n.SH NAME\nmeshnode \\- a node of a mesh, and every command on it\n.SH DESCRIPTION"
}

function escaped(text) {
    gsub(/\\/, "\\e", text)
    return text
}

# What is typed or printed: dashes stay dashes, so that commands can be copied.
function literal(text) {
    text = escaped(text)
    gsub(/-/, "\\-", text)
    gsub(/'/, "\\(aq", text)
    return text
}

# Code in bold, also where it goes on in the next line; links without their targets.
function inline(text,    parts, count, i, out) {
    count = split(text, parts, "`")
    for (i = 1; i <= count; i++) {
        if (i > 1) {
            in_code = !in_code
        }
        if (in_code) {
            out = out "\\fB" literal(parts[i]) "\\fR"
        } else {
            gsub(/\*\*/, "", parts[i])
            out = out escaped(parts[i])
        }
    }
    while (match(out, /\]\([^)]*\)/)) {
        out = substr(out, 1, RSTART - 1) substr(out, RSTART + RLENGTH)
        sub(/\[/, "", out)
    }
    return out
}

# A line that begins with a dot or a quote would be a command to the formatter.
function line(text) {
    print (text ~ /^[.']/ ? "\\&" : "") text
}

function end_block() {
    if (block == "code") {
        print ".EE\n.RE"
    } else if (block == "table") {
        print ".TE"
    }
    block = ""
}

function begin_code() {
    end_block()
    print ".PP\n.RS 4\n.EX"
    block = "code"
}

function table_row(text,    cells, count, i, format) {
    gsub(/\\\|/, "\001", text)
    sub(/^\| */, "", text)
    sub(/ *\|$/, "", text)
    count = split(text, cells, / *\| */)
    if (block != "table") {
        end_block()
        for (i = 1; i <= count; i++) {
            format = format (i == 1 ? "l" : " lx")
        }
        print ".PP\n.TS\ntab(\002);\n" format "."
        block = "table"
    }
    for (i = 1; i <= count; i++) {
        gsub(/\001/, "|", cells[i])
        printf "%sT{\n", i == 1 ? "" : "\002"
        line(inline(cells[i]))
        printf "T}"
    }
    print ""
}

/^```/ {
    if (fenced) {
        end_block()
    } else {
        begin_code()
    }
    fenced = !fenced
    next
}
fenced { line(literal($0)); next }
/^<!--/ || /^# / { next }
/^\|[ |-]*$/ { next }
/^\|/ { table_row($0); next }
/^    / && (block == "code" || blank) {
    if (block != "code") {
        begin_code()
    }
    line(literal(substr($0, 5)))
    blank = 0
    next
}
/^$/ { end_block(); blank = 1; in_code = 0; next }
/^## / { end_block(); print ".SH " toupper(substr($0, 4)); blank = 0; next }
/^### / { end_block(); print ".SS " substr($0, 5); blank = 0; next }
/^- / { print ".IP \\(bu 2"; line(inline(substr($0, 3))); blank = 0; next }
{
    if (blank) {
        print ".PP"
    }
    blank = 0
    sub(/^ +/, "")
    line(inline($0))
}

END {
    end_block()
    print ".SH SEE ALSO\nThe pages that are named here, and the licence, are in"
    line(literal(docs) ".")
}
