/* SPDX-License-Identifier: Apache-2.0 */
/* Wildcard matching without recursion. Patterns come from peers, so after a mismatch only the
 * latest `*` and the latest `**` are retried, which is sufficient and bounds the time.
 * fnmatch() has no `**`, and promises no such bound. */
#include "base/glob.h"

#include <string.h>

/* Returns 1 if the named POSIX class contains the byte, 0 if not, and -1 for an unknown name. */
static int glob_class(const uint8_t *name, size_t len, uint8_t byte)
{
    static const struct {
        char name[7];
        char ranges[9];
    } classes[] = {{"alnum", "09AZaz"},   {"alpha", "AZaz"},
                   {"blank", "  \t\t"},   {"cntrl", "\x01\x1f\x7f\x7f"},
                   {"digit", "09"},       {"graph", "!~"},
                   {"lower", "az"},       {"print", " ~"},
                   {"punct", "!/:@[`{~"}, {"space", "  \t\n\r\r"},
                   {"upper", "AZ"},       {"xdigit", "09AFaf"}};
    for (size_t i = 0; i < sizeof classes / sizeof *classes; i++) {
        if (strlen(classes[i].name) != len || memcmp(classes[i].name, name, len) != 0) {
            continue;
        }
        for (const char *range = classes[i].ranges; *range != 0; range += 2) {
            if (byte >= (uint8_t)range[0] && byte <= (uint8_t)range[1]) {
                return 1;
            }
        }
        return 0;
    }
    return -1;
}

/* Matches a bracket expression whose content starts at `at`. Returns the position after it, or 0 if
 * the byte does not match. */
static size_t glob_bracket(meshsync_bytes pattern, size_t at, uint8_t byte)
{
    const uint8_t *p = pattern.data;
    bool negated = at < pattern.len && (p[at] == '!' || p[at] == '^');
    bool found = false;
    int low = -1; /* The previous byte, if it can start a range. */
    at += negated;
    for (size_t first = at; at < pattern.len; at++) {
        if (p[at] == ']' && at > first) {
            return found != negated ? at + 1 : 0;
        }
        bool more = at + 1 < pattern.len;
        const uint8_t *end =
            more && p[at] == '[' && p[at + 1] == ':' ? memchr(p + at, ']', pattern.len - at) : NULL;
        if (end != NULL && end > p + at + 2 && end[-1] == ':') {
            int member = glob_class(p + at + 2, (size_t)(end - p) - at - 3, byte);
            if (member < 0) {
                return 0;
            }
            found |= member == 1;
            at = (size_t)(end - p);
            low = -1;
            continue;
        }
        bool range = more && p[at] == '-' && low >= 0 && p[at + 1] != ']';
        at += range;
        if (p[at] == '\\' && ++at == pattern.len) {
            return 0;
        }
        found |= range ? byte >= low && byte <= p[at] : byte == p[at];
        low = range ? -1 : p[at];
    }
    return 0;
}

/* Matches one byte. Returns the next position in the pattern, or 0. */
static size_t glob_byte(meshsync_bytes pattern, size_t at, uint8_t byte)
{
    switch (pattern.data[at]) {
    case '?': return byte != '/' ? at + 1 : 0;
    case '[': return byte != '/' ? glob_bracket(pattern, at + 1, byte) : 0;
    case '\\': return at + 1 < pattern.len && pattern.data[at + 1] == byte ? at + 2 : 0;
    default: return pattern.data[at] == byte ? at + 1 : 0;
    }
}

bool msy_glob_match(meshsync_bytes pattern, meshsync_bytes path)
{
    /* A retry point is unset while its position in the pattern is 0. */
    struct position {
        size_t pattern, path;
    } at = {0, 0}, star = {0, 0}, deep = {0, 0};
    const uint8_t *p = pattern.data;
    while (at.pattern < pattern.len || at.path < path.len) {
        size_t first = at.pattern;
        while (at.pattern < pattern.len && p[at.pattern] == '*') {
            at.pattern++;
        }
        if (at.pattern > first) {
            bool twice = at.pattern > first + 1 && (first == 0 || p[first - 1] == '/');
            if (twice && at.pattern == pattern.len) {
                return true;
            }
            star = at;
            if (twice && p[at.pattern] == '/') {
                at.pattern++;
                deep = at;
                star.pattern = 0;
            }
            continue;
        }
        size_t next = at.pattern < pattern.len && at.path < path.len
                          ? glob_byte(pattern, at.pattern, path.data[at.path])
                          : 0;
        if (next != 0) {
            star.pattern = path.data[at.path] == '/' ? 0 : star.pattern;
            at = (struct position){next, at.path + 1};
        } else if (star.pattern != 0 && star.path < path.len && path.data[star.path] != '/') {
            star.path++;
            at = star;
        } else {
            const uint8_t *slash = deep.pattern != 0 && deep.path < path.len
                                       ? memchr(path.data + deep.path, '/', path.len - deep.path)
                                       : NULL;
            if (slash == NULL) {
                return false;
            }
            deep.path = (size_t)(slash - path.data) + 1;
            at = deep;
            star.pattern = 0;
        }
    }
    return true;
}
