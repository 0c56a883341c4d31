/* SPDX-License-Identifier: Apache-2.0 */
/* Parsers for the paths of both protocols, and for the tokens that continue a listing. */
#ifndef MESHNODE_HTTP_GATEWAY_SYNTAX_H
#define MESHNODE_HTTP_GATEWAY_SYNTAX_H

#include "files/listing.h"
#include "http/syntax.h"

enum { GATEWAY_COMMIT_DIGITS = 40 };

/* The directory of a bucket in which each version's name holds the tag that it stands for. */
#define S3_TAGS ".tags"
enum { S3_PART_BYTES = 3 * MESHSYNC_NAME_BYTES_MAX + 1 };

/* Writes the name of a tag or collection as one part of a key. A slash becomes @2F, the first dot
 * of ".", ".." and S3_TAGS becomes @2E, and an at sign that would start an escape becomes @40.
 * Percent signs would not do, because polars escapes them twice. */
void s3_part_format(const char *name, char part[S3_PART_BYTES]);
/* Reverses that in place. */
char *s3_part_parse(char *part);

struct hub_path {
    enum hub_action { HUB_INFO, HUB_TREE, HUB_PATHS, HUB_REFS, HUB_ACCESS, HUB_FILE } action;
    const char *kind; /* "models" or "datasets". */
    const char *space;
    const char *collection; /* NULL if the repository is named by its space alone. */
    const char *revision, *path;
};
/* Parses a target that follows "/hf", up to its space. Returns the index of the next segment. */
size_t hub_path_begin(const struct http_target *target, struct hub_path *path);
/* Parses the rest, and returns false if it is no route. `is_short` lets it omit the collection. */
bool hub_path_end(struct http_target *target, size_t at, bool is_short, struct hub_path *path);

/* Returns true if the target may be the route that reads with POST. */
bool hub_path_may_post(const struct http_target *target);

/* Where a page of a listing has ended. */
struct gateway_cursor {
    uint64_t hlc;                           /* The time that the version's files show. */
    char commit[GATEWAY_COMMIT_DIGITS + 1]; /* The version of `key`, or "" for the current one. */
    char key[LISTING_NAME_BYTES];
};
/* Returns text that needs no escapes, which the caller frees, or NULL if out of memory. */
char *gateway_cursor_format(const struct gateway_cursor *cursor);
bool gateway_cursor_parse(const char *text, struct gateway_cursor *cursor);
bool gateway_is_commit(const char *text);

#endif
