/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the records of docs/internals/publishing.md. Any writer can store a record, so the command
 * quotes its URL, and deletes only files with the names that a publisher uses. */
#include "ml/dependents/published.h"

#include <stdio.h>

#include "ml/dependents/versions.h"

enum {
    PUBLISHED_HASH_BYTES = 32,      /* The hexadecimal part of a key. */
    PUBLISHED_URL_BYTES_MAX = 1024, /* The publisher refuses longer ones. */
    PUBLISHED_DEVICE_BYTES = 8      /* As much of an id as other messages show. */
};

/* Moves the first line of `rest` to `line`, and cuts it to the capacity. */
static void published_take_line(meshsync_bytes *rest, char *line, size_t capacity)
{
    const uint8_t *end = rest->len > 0 ? memchr(rest->data, '\n', rest->len) : NULL;
    line[0] = '\0';
    if (end != NULL) {
        const size_t len = (size_t)(end - rest->data);
        (void)snprintf(line, capacity, "%.*s", (int)len, (const char *)rest->data);
        *rest = msy_bytes(end + 1, rest->len - len - 1);
    }
}

static void published_command(struct msy_command *call, const char *url)
{
    if (strncmp(url, "s3://", strlen("s3://")) == 0) {
        msy_command_raw(call, "aws s3 rm --recursive --exclude '*' --include 'meshsync*.parquet' "
                              "--exclude 'meshsync*/*'");
        msy_command_option(call, "", url);
        msy_command_raw(call, "/");
    } else {
        msy_command_raw(call, "rm -f");
        msy_command_option(call, "-- ", url);
        msy_command_raw(call, "/meshsync*.parquet");
        msy_command_option(call, "", url);
        msy_command_raw(call, "/.meshsync-*.tmp");
    }
}

struct published_search {
    struct msy_command *call;
    meshsync_dependent copy;
    char last[MESHSYNC_PATH_BYTES_MAX + 1]; /* The siblings of a key name the same place. */
    bool is_excluded;                       /* Such a record cannot be deleted. */
};

static meshsync_status published_visit(const struct msy_versions *at, meshsync_bytes key,
                                       const meshsync_value *value)
{
    struct published_search *search = at->user;
    const size_t prefix = strlen(search->copy.collection);
    char name[sizeof search->last] = "";
    size_t len = 0;
    const meshsync_status status = meshsync_entry_part(key, 0, (uint8_t *)name, &len);
    if (status != MESHSYNC_OK || len != prefix + 1 + PUBLISHED_HASH_BYTES ||
        strncmp(name, search->copy.collection, prefix) != 0 || strcmp(name, search->last) == 0) {
        return status;
    }
    memcpy(search->last, name, sizeof name);
    char url[PUBLISHED_URL_BYTES_MAX + 1], device[PUBLISHED_DEVICE_BYTES + 1];
    char reason[PUBLISHED_URL_BYTES_MAX + MSY_REASON_BYTES];
    meshsync_bytes rest = value->bytes;
    meshsync_dependent copy = search->copy;
    published_take_line(&rest, url, sizeof url);
    published_take_line(&rest, device, sizeof device);
    (void)snprintf(reason, sizeof reason,
                   "\"%s\" was published to %s%s%s (if OPTIMIZE or another program has written "
                   "there, delete the whole folder, including _delta_log)",
                   copy.collection, url, device[0] != '\0' ? " on device " : "", device);
    copy.reason = reason;
    published_command(search->call, url);
    if (!search->is_excluded) {
        msy_command_raw(search->call, " && ");
        msy_command_verb(search->call, "del");
        msy_command_arguments(search->call, copy.space, MSY_PUBLICATIONS, name);
    }
    return msy_command_report(search->call, copy);
}

static meshsync_status published_visit_event(struct msy_versions *at, const meshsync_event *event)
{
    return published_visit(at, event->key, &event->value);
}

meshsync_status msy_published_report(struct msy_command *call, meshsync_space *space,
                                     const char *collection)
{
    static const meshsync_erasable records = {.name = MSY_PUBLICATIONS, .type = MESHSYNC_REGISTER};
    struct published_search search = {.call = call,
                                      .copy = {.kind = "published",
                                               .space = meshsync_space_name(space),
                                               .collection = collection}};
    struct msy_versions at = {.call = call,
                              .space = space,
                              .collection = &records,
                              .visit = published_visit,
                              .user = &search};
    /* Revoking a device does not remove what it has published. */
    const meshsync_feed_options excluded = {
        .size = sizeof excluded, .collection = MSY_PUBLICATIONS, .excluded = 1};
    const meshsync_status status = msy_versions_at(&at, NULL);
    search.is_excluded = true;
    return status == MESHSYNC_OK ? msy_versions_of_feed(&at, &excluded, published_visit_event)
                                 : status;
}
