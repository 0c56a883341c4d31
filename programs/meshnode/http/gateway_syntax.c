/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the paths of both protocols, and converts cursors to and from text. */
#include "http/gateway_syntax.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "values/values.h"

enum { CURSOR_BYTES = sizeof(struct gateway_cursor) + 32 };

/* Returns the character whose escape starts the text, or 0. */
static char s3_part_escaped(const char *text)
{
    return (char)(strncmp(text, "@2F", 3) == 0   ? '/'
                  : strncmp(text, "@2E", 3) == 0 ? '.'
                  : strncmp(text, "@40", 3) == 0 ? '@'
                                                 : '\0');
}

void s3_part_format(const char *name, char part[S3_PART_BYTES])
{
    if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, S3_TAGS) == 0) {
        part = stpcpy(part, "@2E");
        name++;
    }
    for (; *name != '\0'; name++) {
        if (*name == '/' || s3_part_escaped(name) != '\0') {
            part = stpcpy(part, *name == '/' ? "@2F" : "@40");
        } else {
            *part++ = *name;
        }
    }
    *part = '\0';
}

char *s3_part_parse(char *part)
{
    char *end = part;
    for (const char *at = part; *at != '\0';) {
        const char escaped = s3_part_escaped(at);
        *end++ = (char)(escaped != '\0' ? escaped : *at);
        at += escaped != '\0' ? 3 : 1;
    }
    *end = '\0';
    return part;
}

static bool hub_segment_is(const struct http_target *target, size_t at, const char *word)
{
    return at < target->segments_count && http_text_is(target->segments[at], word);
}

size_t hub_path_begin(const struct http_target *target, struct hub_path *path)
{
    const bool is_api = hub_segment_is(target, 0, "api") && (hub_segment_is(target, 1, "models") ||
                                                             hub_segment_is(target, 1, "datasets"));
    const bool is_dataset = hub_segment_is(target, is_api ? 1 : 0, "datasets");
    const size_t at = is_api ? 2 : is_dataset ? 1 : 0;
    *path = (struct hub_path){.action = is_api ? HUB_INFO : HUB_FILE,
                              .kind = is_dataset ? "datasets" : "models",
                              .space = at < target->segments_count ? target->segments[at].data : "",
                              .revision = "main",
                              .path = ""};
    return at + 1;
}

/* Sets the action if the segment at this index names one. */
static bool hub_take_verb(const struct http_target *target, size_t at, struct hub_path *path)
{
    static const char *const verbs[] = {
        [HUB_INFO] = "revision", [HUB_TREE] = "tree",         [HUB_PATHS] = "paths-info",
        [HUB_REFS] = "refs",     [HUB_ACCESS] = "auth-check", [HUB_FILE] = "resolve"};
    for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++) {
        if ((i == HUB_FILE) == (path->action == HUB_FILE) && hub_segment_is(target, at, verbs[i])) {
            path->action = (enum hub_action)i;
            return true;
        }
    }
    return false;
}

bool hub_path_may_post(const struct http_target *target)
{
    return hub_segment_is(target, 0, "api") &&
           (hub_segment_is(target, 3, "paths-info") || hub_segment_is(target, 4, "paths-info"));
}

bool hub_path_end(struct http_target *target, size_t at, bool is_short, struct hub_path *path)
{
    const size_t count = target->segments_count;
    if (at < count && !(is_short && hub_take_verb(target, at, path))) {
        path->collection = target->segments[at++].data;
    }
    if (!hub_take_verb(target, at, path)) {
        return at == count && path->action == HUB_INFO;
    }
    const bool has_revision = path->action != HUB_REFS && path->action != HUB_ACCESS;
    if (!has_revision || at + 1 == count) {
        return !has_revision && at + 1 == count;
    }
    /* Some clients do not escape the slashes in a revision that ends the path. */
    path->revision = path->action == HUB_INFO || path->action == HUB_PATHS
                         ? http_target_join(target, at + 1)
                         : target->segments[at + 1].data;
    path->path = http_target_join(target, at + 2);
    return true;
}

bool gateway_is_commit(const char *text)
{
    return strspn(text, "0123456789abcdef") == GATEWAY_COMMIT_DIGITS &&
           text[GATEWAY_COMMIT_DIGITS] == '\0';
}

char *gateway_cursor_format(const struct gateway_cursor *cursor)
{
    char plain[CURSOR_BYTES];
    (void)snprintf(plain, sizeof plain, "%" PRIu64 " %s %s", cursor->hlc, cursor->commit,
                   cursor->key);
    return base64_text(plain, strlen(plain));
}

bool gateway_cursor_parse(const char *text, struct gateway_cursor *cursor)
{
    char plain[CURSOR_BYTES];
    size_t len = 0;
    if (!msy_base64url_decode(text, strlen(text), (uint8_t *)plain, sizeof plain - 1, &len)) {
        return false;
    }
    plain[len] = '\0';
    char *key = plain;
    const char *time = strsep(&key, " ");
    const char *commit = strsep(&key, " ");
    if (key == NULL || strlen(key) >= sizeof cursor->key ||
        !parse_u64(time, UINT64_MAX, &cursor->hlc) ||
        (commit[0] != '\0' && !gateway_is_commit(commit))) {
        return false;
    }
    memcpy(cursor->commit, commit, strlen(commit) + 1);
    memcpy(cursor->key, key, strlen(key) + 1);
    return true;
}
