/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the members of a source's line, and checks them against the kind of the line. */
#include "connect/source_line.h"

#include <stdio.h>
#include <string.h>

#include "connect/connector.h"

#define BIT(member) (1U << MEMBER_##member)
#define TARGET (BIT(COLLECTION) | BIT(KEY))
#define STORING (BIT(ID) | BIT(IF_REFUSED) | BIT(TYPE) | BIT(DUE_MS))
#define STRINGS (BIT(COLLECTION) | BIT(TYPE) | BIT(ID) | BIT(REASON))

static const char *const member_names[SOURCE_MEMBERS] = {
    "op",   "collection", "key",        "value",   "type",    "id",     "if_refused", "if_missing",
    "from", "field",      "delta",      "due_ms",  "update",  "reason", "raw",        "columns",
    "keep", "more",       "repeatable", "partial", "archive", "existed"};

static const struct {
    const char *name;
    unsigned required, optional;
} kinds[SOURCE_KINDS] = {
    {"put", TARGET | BIT(VALUE), STORING | BIT(FIELD) | BIT(UPDATE) | BIT(ARCHIVE)},
    {"del", TARGET, BIT(ID) | BIT(IF_REFUSED) | BIT(FIELD)},
    {"patch", TARGET | BIT(VALUE), STORING | BIT(FROM) | BIT(IF_MISSING) | BIT(EXISTED)},
    {"incr", TARGET, BIT(ID) | BIT(FIELD) | BIT(DELTA)},
    {"add", TARGET | BIT(VALUE), BIT(ID)},
    {"remove", TARGET | BIT(VALUE), BIT(ID)},
    {"mset", TARGET | BIT(FIELD) | BIT(VALUE), STORING},
    {"mdel", TARGET | BIT(FIELD), BIT(ID)},
    {"clear", BIT(COLLECTION), BIT(ID)},
    {"commit", 0, BIT(KEEP) | BIT(MORE) | BIT(REPEATABLE) | BIT(PARTIAL)},
    {"reject", BIT(REASON), BIT(RAW)},
    {"snapshot", 0, BIT(MORE)},
    {"declare", 0, BIT(TYPE) | BIT(KEY) | BIT(COLUMNS)},
    {"resync", 0, 0},
    {"refills", 0, 0},
    {"consumes", 0, 0},
    {"lag", 0, 0},
    {"waiting", 0, 0},
};

struct msy_json_span source_member(const struct source_line *line, enum source_member member)
{
    const size_t len = line->members[member].len;
    return (struct msy_json_span){len > 0 ? line->text + line->members[member].at : "", len};
}

bool source_has(const struct source_line *line, enum source_member member)
{
    return line->members[member].len > 0;
}

bool source_member_is_true(const struct source_line *line, enum source_member member)
{
    return source_has(line, member) && line->text[line->members[member].at] == 't';
}

static bool span_is(struct msy_json_span span, const char *word)
{
    size_t i = 0;
    if (span.at[0] != '"') {
        return false;
    }
    while (word[i] != '\0' && word[i] == span.at[i + 1]) {
        i++;
    }
    return word[i] == '\0' && span.len == i + 2;
}

bool source_member_is(const struct source_line *line, enum source_member member, const char *word)
{
    return span_is(source_member(line, member), word);
}

json_t *source_member_json(const struct source_line *line, enum source_member member)
{
    struct json_syntax_error unused;
    const struct msy_json_span span = source_member(line, member);
    return span.len > 0 ? json_read(span.at, span.len, &unused) : NULL;
}

static bool line_fail(char *problem, const char *name, const char *what)
{
    (void)snprintf(problem, JSON_MESSAGE_BYTES, "\"%s\" %s", name, what);
    return false;
}

static bool line_add(struct source_line *line, struct msy_json_span name,
                     struct msy_json_span value, unsigned *given, char *problem)
{
    int member = 0;
    while (member < SOURCE_MEMBERS && !span_is(name, member_names[member])) {
        member++;
    }
    if (member == MEMBER_MAIN || member == SOURCE_MEMBERS) {
        const bool op = member == MEMBER_MAIN;
        const struct msy_json_span word = op ? value : name;
        int kind = 0;
        while (kind < SOURCE_KINDS && !span_is(word, kinds[kind].name)) {
            kind++;
        }
        if (kind == SOURCE_KINDS || op != (kind < SOURCE_COMMIT)) {
            (void)snprintf(problem, JSON_MESSAGE_BYTES, "unknown %s %.*s",
                           op ? "operation" : "member", word.len < 64 ? (int)word.len : 0, word.at);
            return false;
        }
        line->kind = (enum source_kind)kind;
        member = MEMBER_MAIN;
    }
    if ((*given >> member & 1) != 0) {
        return member == MEMBER_MAIN
                   ? line_fail(problem, kinds[line->kind].name, "needs a line of its own")
                   : line_fail(problem, member_names[member], "occurs twice");
    }
    if (member > MEMBER_VALUE && value.at[0] == 'n') {
        return true; /* As in 'txn', an option that is null is absent. */
    }
    if ((STRINGS >> member & 1) != 0 && value.at[0] != '"') {
        return line_fail(problem, member_names[member], "must be a string");
    }
    if ((member == MEMBER_REPEATABLE || member == MEMBER_PARTIAL || member == MEMBER_EXISTED ||
         member == MEMBER_MORE) &&
        value.at[0] != 't' && value.at[0] != 'f') {
        return line_fail(problem, member_names[member], "must be true or false");
    }
    if (member == MEMBER_ARCHIVE && value.at[0] != 't' && value.at[0] != 'f' &&
        (value.len > 18 || value.at[0] == '0' || strspn(value.at, "0123456789") != value.len)) {
        return line_fail(problem, "archive", "must be true, false or a time of 1 to 18 digits");
    }
    *given |= 1U << member;
    line->members[member].at = (uint32_t)(value.at - line->text);
    line->members[member].len = (uint32_t)value.len;
    return true;
}

static bool line_check(const struct source_line *line, unsigned given, char *problem)
{
    const char *name = kinds[line->kind].name;
    const char *value = line->text + line->members[MEMBER_MAIN].at;
    const size_t len = line->members[MEMBER_MAIN].len;
    const unsigned required = kinds[line->kind].required | BIT(MAIN);
    const unsigned missing = required & ~given;
    const unsigned extra = given & ~(required | kinds[line->kind].optional);
    if ((missing | extra) != 0) {
        return line_fail(problem, member_names[__builtin_ctz(missing != 0 ? missing : extra)],
                         missing != 0 ? "is missing" : "does not apply to this line");
    }
    if ((given & BIT(ARCHIVE)) != 0 &&
        (given & (BIT(FIELD) | BIT(UPDATE) | BIT(IF_REFUSED))) != 0) {
        return line_fail(problem, "archive", "does not apply to this line");
    }
    if (source_has(line, MEMBER_IF_MISSING) &&
        !source_member_is(line, MEMBER_IF_MISSING, "reject")) {
        return line_fail(problem, "if_missing", "must be \"reject\"");
    }
    if (line->kind < SOURCE_COMMIT) {
        return !source_has(line, MEMBER_IF_REFUSED) ||
               source_member_is(line, MEMBER_IF_REFUSED, "del") ||
               line_fail(problem, "if_refused", "must be \"del\"");
    }
    if (line->kind == SOURCE_COMMIT) {
        return (value[0] != 'n' && len <= CONNECTOR_POSITION_BYTES_MAX && !line->too_deep) ||
               line_fail(problem, name, "needs a position of up to 64 KiB, other than null");
    }
    if (line->kind == SOURCE_REFILLS || line->kind == SOURCE_CONSUMES) {
        return value[0] == 't' || line_fail(problem, name, "must be true");
    }
    if (line->kind == SOURCE_LAG) {
        return strspn(value, "0123456789") == len ||
               line_fail(problem, name, "must be a whole number");
    }
    return line->kind == SOURCE_SNAPSHOT
               ? value[0] == '[' || line_fail(problem, name, "must be an array of collections")
               : value[0] == '"' || line_fail(problem, name, "must be a string");
}

bool source_line_parse(const char *text, size_t len, struct source_line *line,
                       char problem[JSON_MESSAGE_BYTES])
{
    struct msy_json_scan scan = {.at = text, .end = text + len};
    struct msy_json_span name;
    struct msy_json_span value;
    unsigned given = 0;
    *line = (struct source_line){.text = text, .len = len};
    while (msy_json_member(&scan, &name, &value)) {
        if (!line_add(line, name, value, &given, problem)) {
            return false;
        }
    }
    if (scan.at != text + len) {
        struct json_syntax_error syntax;
        json_t *json = json_read_shallow(text, len, &syntax);
        (void)snprintf(problem, JSON_MESSAGE_BYTES, "%s",
                       json == NULL ? syntax.message : "it is not a JSON object");
        json_decref(json);
        return false;
    }
    line->too_deep = scan.too_deep;
    return line_check(line, given, problem);
}
