/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes unknown JSON members of a 'txn' line that were probably meant to affect the write, and
 * suggests a correction. */
#include "commands/txn_members.h"

#include <ctype.h>
#include <string.h>

enum { MEMBER_BYTES_MAX = 32 };

/* Unknown member names that were probably meant to affect the write. Each list is space-separated,
 * in lower case and without punctuation. */
static const struct {
    const char *op;    /* The operation to which the entry applies, or NULL for all. */
    const char *typos; /* Names that match within an edit distance of one. */
    const char *names; /* Names that must match exactly. */
    const char *remedy;
} instructions[] = {
    {NULL, "field fields", "path subkey column columns", "name the field as \"field\":[PART,...]"},
    {NULL, "value", "val", "give one \"value\" per line"},
    {NULL, "collection", "table", "give one \"collection\" per line"},
    {NULL, "", "key keys prefix", "give one \"key\" per line"},
    {NULL, "", "op ops", "give one \"op\" per line"},
    {NULL, "type valuetype", "jsonvalue msgpack file encoding",
     "give the data as \"value\", and its type as \"type\""},
    {NULL, "delta", "", "give the amount of incr as \"delta\""},
    {"incr", "amount increment", "by n count step inc incr add diff number",
     "give the amount as \"delta\""},
    {"del", "element elements", "member members item items",
     "delete one element with remove, or one field with mdel"},
    {NULL, "duems expires expiry expiresat expiresms expiresin expiration",
     "ttl ttlms ttls ttlsec ttlseconds timetolive due dueat",
     "give \"due_ms\" in Unix milliseconds, or --ttl for all lines"},
    {NULL,
     "ifabsent ifcontext withcontext ifexists ifnotexists ifmissing ifpresent ifmatch ifversion",
     "context if ifseen ifvalue unless condition nx overwrite replace",
     "give the condition as \"if_absent\":true, \"if_context\":C or \"with_context\":C"},
    {NULL, "", "ack peers timeout mass why job run input inputs",
     "give it as an option of the command, for all lines ('meshnode txn --help')"},
    {NULL, "update", "", "give \"update\":true to change only the given columns"},
    {NULL, "dryrun", "", "txn has no dry run, so remove it"},
};

/* Returns true if at most one insertion, deletion, substitution or transposition turns a into b. */
static bool one_edit(const char *a, const char *b)
{
    while (*a != '\0' && *a == *b) {
        a++;
        b++;
    }
    if (*a == '\0' || *b == '\0') {
        return strlen(a) + strlen(b) <= 1;
    }
    return strcmp(a + 1, b) == 0 || strcmp(a, b + 1) == 0 || strcmp(a + 1, b + 1) == 0 ||
           (a[0] == b[1] && a[1] == b[0] && strcmp(a + 2, b + 2) == 0);
}

static bool listed(const char *list, const char *name, bool typos)
{
    while (*list != '\0') {
        char word[MEMBER_BYTES_MAX] = "";
        const size_t len = strcspn(list, " ");
        memcpy(word, list, len);
        if (typos ? one_edit(word, name) : strcmp(word, name) == 0) {
            return true;
        }
        list += len + (list[len] == ' ' ? 1 : 0);
    }
    return false;
}

bool txn_member_is_known(const json_t *line, const char *op, const char *name)
{
    if (strcmp(name, "context") ==
        0) { /* Accept "context" only if the line was copied from the output of a read. Otherwise
                the user probably meant it as a write condition. */
        return json_object_get(line, "hlc") != NULL || json_object_get(line, "siblings") != NULL;
    }
    if (strcmp(name, "element") == 0 || strcmp(name, "member") == 0) {
        return strcmp(op, "del") != 0;
    }
    return listed("op collection key field value type delta due_ms space actor hlc version cursor "
                  "unpacked conflict conflicts siblings change before after row error update "
                  "if_absent if_context with_context",
                  name, false);
}

const char *txn_member_remedy(const char *op, const char *name)
{
    char plain[MEMBER_BYTES_MAX] = "";
    size_t len = 0;
    for (; *name != '\0' && len < sizeof plain - 1; name++) {
        if (strchr("_- ", *name) == NULL) {
            plain[len++] = (char)tolower((unsigned char)*name);
        }
    }
    for (size_t i = 0; i < sizeof instructions / sizeof instructions[0]; i++) {
        if ((instructions[i].op == NULL || strcmp(instructions[i].op, op) == 0) &&
            (listed(instructions[i].typos, plain, true) ||
             listed(instructions[i].names, plain, false))) {
            return instructions[i].remedy;
        }
    }
    return NULL;
}
