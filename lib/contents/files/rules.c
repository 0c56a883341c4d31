/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes, validates and matches the rules that say which contents a node wants. */
#include "files/rules.h"

#include "base/error.h"
#include "base/glob.h"

#define RULES_TAGGED "//tagged" /* No path of a file looks like this. */

static bool rules_read_text(struct msy_cursor *in, size_t len_max, meshsync_bytes *text)
{
    uint8_t len = 0;
    return msy_cursor_u8(in, &len) && len <= len_max && msy_cursor_bytes(in, len, text);
}

static bool rules_read(struct msy_cursor *in, struct msy_rule *rule)
{
    uint64_t want = 0;
    uint64_t until = 0;
    if (!msy_cursor_varint(in, &rule->bytes_min) || !msy_cursor_varint(in, &rule->bytes_max) ||
        !msy_cursor_varint(in, &want) || !msy_cursor_varint(in, &until) ||
        want > MESHSYNC_WANT_NONE || until > MESHSYNC_CONTENT_HOLDERS_MAX) {
        return false;
    }
    rule->want = (meshsync_want)want;
    rule->until = (uint32_t)until;
    rule->is_ignored = false;
    return rules_read_text(in, MESHSYNC_NAME_BYTES_MAX, &rule->collection) &&
           rules_read_text(in, MESHSYNC_CONTENT_PATTERN_BYTES_MAX, &rule->pattern);
}

static const char *rules_complaint(const meshsync_content_rule *rule)
{
    if (memchr(rule->collection, 0, sizeof rule->collection) == NULL ||
        memchr(rule->pattern, 0, sizeof rule->pattern) == NULL) {
        return "the collection and the pattern must be zero-terminated";
    }
    if (!msy_utf8_valid(msy_key_name(rule->collection))) {
        return "the collection's name must be UTF-8";
    }
    if (rule->want < MESHSYNC_WANT_ALL || rule->want > MESHSYNC_WANT_NONE) {
        return "want must be all, ask or none";
    }
    if (rule->until > (rule->want == MESHSYNC_WANT_ALL ? 0u : MESHSYNC_CONTENT_HOLDERS_MAX)) {
        return "until needs the rule ask or none, and is at most 32";
    }
    if (strcmp(rule->pattern, RULES_TAGGED) == 0 &&
        (rule->want != MESHSYNC_WANT_ASK || rule->collection[0] != '\0' ||
         (rule->bytes_min | rule->bytes_max | rule->until) != 0)) {
        return "the pattern " RULES_TAGGED " takes the rule ask, and no other condition";
    }
    return rule->bytes_max != 0 && rule->bytes_min > rule->bytes_max
               ? "the minimum size exceeds the maximum"
               : NULL;
}

static void rules_append_text(struct msy_buf *rules, const char *text)
{
    (void)msy_buf_append_u8(rules, (uint8_t)strlen(text));
    (void)msy_buf_append(rules, text, strlen(text));
}

meshsync_status msy_rules_append(const meshsync_content_rule *rule, struct msy_buf *rules,
                                 meshsync_error *error)
{
    const char *complaint = rules_complaint(rule);
    if (complaint != NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "invalid rule: %s", complaint);
    }
    const size_t start = msy_buf_begin(rules);
    (void)msy_buf_append_varint(rules, rule->bytes_min);
    (void)msy_buf_append_varint(rules, rule->bytes_max);
    (void)msy_buf_append_varint(rules, (uint64_t)rule->want);
    (void)msy_buf_append_varint(rules, rule->until);
    rules_append_text(rules, rule->collection);
    rules_append_text(rules, rule->pattern);
    return msy_buf_end(rules, start);
}

bool msy_rules_valid(meshsync_bytes rules)
{
    struct msy_cursor in;
    struct msy_rule rule;
    msy_cursor_init(&in, rules);
    for (uint32_t count = 0; msy_cursor_left(&in) > 0; count++) {
        if (count == MESHSYNC_CONTENT_RULES_MAX || !rules_read(&in, &rule)) {
            return false;
        }
    }
    return true;
}

bool msy_rules_at(meshsync_bytes rules, uint64_t index, meshsync_content_rule *rule)
{
    struct msy_cursor in;
    struct msy_rule found;
    msy_cursor_init(&in, rules);
    do {
        if (!rules_read(&in, &found)) {
            return false;
        }
    } while (index-- > 0);
    *rule = (meshsync_content_rule){.size = sizeof *rule,
                                    .bytes_min = found.bytes_min,
                                    .bytes_max = found.bytes_max,
                                    .want = (int32_t)found.want,
                                    .until = found.until};
    if (found.collection.len > 0) {
        memcpy(rule->collection, found.collection.data, found.collection.len);
    }
    if (found.pattern.len > 0) {
        memcpy(rule->pattern, found.pattern.data, found.pattern.len);
    }
    return true;
}

/* As in a .gitignore file, a pattern without an inner slash matches at any depth, and a directory
 * stands for its files. The pattern is not empty. */
static bool rules_select(meshsync_bytes pattern, meshsync_bytes key)
{
    if (msy_glob_match(pattern, key)) { /* A key need not be a relative path. */
        return true;
    }
    const size_t last_slash = pattern.data[pattern.len - 1] == '/' ? 1 : 0;
    const size_t len = pattern.len - last_slash;
    const uint8_t *slash = (const uint8_t *)memchr(pattern.data, '/', len);
    const size_t root = slash == pattern.data                                 ? 1
                        : slash == pattern.data + 1 && pattern.data[0] == '.' ? 2
                                                                              : 0;
    const meshsync_bytes glob = {pattern.data + root, len - root};
    for (size_t start = 0, at = 1; at + last_slash <= key.len; at++) {
        if (at == key.len || key.data[at] == '/') {
            if (msy_glob_match(glob, msy_bytes(key.data + start, at - start))) {
                return true;
            }
            start = slash == NULL ? at + 1 : 0;
        }
    }
    return false;
}

struct msy_rule msy_rules_match(meshsync_bytes rules, meshsync_bytes collection, meshsync_bytes key,
                                uint64_t size)
{
    struct msy_cursor in;
    struct msy_rule rule;
    msy_cursor_init(&in, rules);
    while (rules_read(&in, &rule)) {
        if (size >= rule.bytes_min && (rule.bytes_max == 0 || size <= rule.bytes_max) &&
            (rule.collection.len == 0 || msy_bytes_equal(rule.collection, collection)) &&
            (rule.pattern.len == 0 || rules_select(rule.pattern, key))) {
            return rule;
        }
    }
    return (struct msy_rule){.want = MESHSYNC_WANT_ALL};
}

bool msy_rules_want_tagged(meshsync_bytes rules)
{
    struct msy_cursor in;
    struct msy_rule rule;
    msy_cursor_init(&in, rules);
    while (rules_read(&in, &rule)) {
        if (msy_bytes_equal(rule.pattern, meshsync_bytes_of(RULES_TAGGED))) {
            return false;
        }
    }
    return true;
}

bool msy_rules_want_all(meshsync_bytes rules)
{
    struct msy_cursor in;
    struct msy_rule rule;
    msy_cursor_init(&in, rules);
    while (rules_read(&in, &rule)) {
        if (rule.want != MESHSYNC_WANT_ALL) {
            return false;
        }
    }
    return true;
}
