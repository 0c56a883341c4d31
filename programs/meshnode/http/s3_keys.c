/* SPDX-License-Identifier: Apache-2.0 */
/* Presents a space as a bucket. Its keys are VERSION/COLLECTION/PATH, or VERSION/PATH for a pushed
 * path. The unlisted directory S3_TAGS tells a client which tag to name instead of an alias, since
 * S3 has no way to keep the requests of one copy at one version. */
#include <stdio.h>
#include <string.h>

#include "http/gateway.h"

enum { S3_ROOT_BYTES = 2 * (S3_PART_BYTES + 1) + 1 };

bool s3_open_version(struct request *request, const char *name)
{
    /* The current state of a pushed path can be half of a push. */
    const char *now = request->gateway->pushed != NULL ? "main" : NULL;
    return gateway_open_version(request, strcmp(name, GATEWAY_NOW) == 0 ? now : name);
}

/* Gets the name of the directory that follows `root` in a key, and returns false if there is none.
 * A name that is too long stays too long. */
static bool s3_child(const char *key, const char *root, char name[S3_PART_BYTES + 1])
{
    const char *rest = strncmp(key, root, strlen(root)) == 0 ? key + strlen(root) : "";
    const size_t len = strcspn(rest, "/");
    const size_t kept = len < S3_PART_BYTES ? len : S3_PART_BYTES;
    memcpy(name, rest, kept);
    name[kept] = '\0';
    (void)s3_part_parse(name);
    return rest[len] == '/';
}

/* Copies a key up to the end of that directory, as the key spells it. Returns `whole`. */
static char *s3_child_root(const char *key, const char *root, char whole[S3_ROOT_BYTES])
{
    const size_t len = strlen(root) + strcspn(key + strlen(root), "/") + 1;
    (void)snprintf(whole, S3_ROOT_BYTES, "%.*s", (int)len, key);
    return whole;
}

static meshsync_status s3_collect(struct file_listing *listing, struct listed_array *roots,
                                  const char *root, const char *name)
{
    char whole[S3_ROOT_BYTES];
    char part[S3_PART_BYTES];
    s3_part_format(name, part);
    (void)stpcpy(stpcpy(stpcpy(whole, root), part), "/");
    return !listing_wants(listing, whole) || listed_append(roots, whole) ? MESHSYNC_OK
                                                                         : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status s3_add_files(struct gateway *gateway, const char *collection,
                                    const char *root)
{
    const meshsync_status status =
        listing_wants(&gateway->listing, root) ? gateway_verify(gateway, collection) : MESHSYNC_OK;
    return status == MESHSYNC_OK
               ? listing_add_files(&gateway->listing, &gateway->reading, collection, root)
               : status;
}

static bool s3_list_collections(struct request *request, const char *root)
{
    struct gateway *gateway = request->gateway;
    struct reading *reading = &gateway->reading;
    struct file_listing *listing = &gateway->listing;
    struct listed_array roots = {.count = 0};
    char name[S3_PART_BYTES + 1];
    meshsync_status status = MESHSYNC_OK;
    if (s3_child(listing->prefix, root, name)) {
        if (!gateway_open_collection(request, name)) {
            return false;
        }
        char whole[S3_ROOT_BYTES];
        status = listed_append(&roots, s3_child_root(listing->prefix, root, whole))
                     ? MESHSYNC_OK
                     : MESHSYNC_E_NO_MEMORY;
    } else {
        for (name[0] = '\0'; status == MESHSYNC_OK;) {
            status = msy_revision_next_collection(reading->space, name, &reading->error);
            status = status == MESHSYNC_OK ? s3_collect(listing, &roots, root, name) : status;
        }
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    listed_sort(&roots);
    for (size_t i = 0; status == MESHSYNC_OK && i < roots.count && !listing->has_more; i++) {
        const char *each = roots.at[i]->name;
        (void)s3_child(each, root, name);
        status = gateway_probe(gateway, name);
        if (status == MESHSYNC_E_NOT_FOUND) {
            status = gateway_verify(gateway, name); /* All its files may have been erased. */
            continue;
        }
        status = status == MESHSYNC_OK ? listing_add_directory(listing, each) : status;
        status = status == MESHSYNC_OK ? s3_add_files(gateway, name, each) : status;
    }
    listed_fini(&roots);
    return gateway_check(request, status);
}

/* Lists the version with which a key starts. The one in which the last page ended stays the same,
 * even if its alias has moved. */
static bool s3_list_version(struct request *request, const char *key)
{
    struct gateway *gateway = request->gateway;
    struct gateway_cursor *cursor = &gateway->cursor;
    struct file_listing *listing = &gateway->listing;
    const size_t before = listing->page.count;
    char root[S3_ROOT_BYTES];
    char name[S3_PART_BYTES + 1];
    (void)s3_child(key, "", name);
    (void)s3_child_root(key, "", root);
    const bool resumes = cursor->commit[0] != '\0' && strncmp(cursor->key, root, strlen(root)) == 0;
    if (!s3_open_version(request, resumes ? cursor->commit : name) ||
        !gateway_is_complete(request)) {
        return false;
    }
    listing->hlc = resumes ? cursor->hlc : gateway->revision.hlc;
    const bool good = gateway->pushed == NULL
                          ? s3_list_collections(request, root)
                          : gateway_check(request, s3_add_files(gateway, gateway->pushed, root));
    if (listing->page.count > before) {
        memcpy(cursor->commit, gateway->commit, sizeof cursor->commit);
        cursor->hlc = listing->hlc;
    }
    return good;
}

/* ---- The tags for which names stand ---- */

/* Like msy_revision_find(), but only for the names that S3_TAGS lists. */
static meshsync_status s3_resolve(struct gateway *gateway, const char *name,
                                  char tag[S3_PART_BYTES])
{
    struct reading *reading = &gateway->reading;
    meshsync_status status =
        msy_revision_find_tag(&gateway->set, name, &gateway->revision, &reading->error);
    if (status != MESHSYNC_E_NOT_FOUND && gateway->pushed != NULL) {
        status = msy_revision_find(&gateway->set, name, &gateway->revision, &reading->error);
    }
    s3_part_format(status == MESHSYNC_OK ? gateway->revision.tag : "", tag);
    return status;
}

static bool s3_lacks_tag(struct request *request, const char *name)
{
    return gateway_is_complete(request) &&
           request_refuse(gateway_code(request, "NoSuchKey"), 404,
                          "'%s' has no tag or alias '%.64s' on this node; list '" S3_TAGS
                          "/' to see them, or create one with 'meshnode tag'",
                          gateway_shown(request->gateway), name);
}

bool s3_open_tag(struct request *request, const char *name)
{
    struct gateway *gateway = request->gateway;
    char tag[S3_PART_BYTES];
    meshsync_status status = s3_resolve(gateway, name, tag);
    if (status == MESHSYNC_E_NOT_FOUND && !gateway_look_for(request, name)) {
        return false;
    }
    if (gateway->revision.moves) {
        gateway_refresh(request);
    }
    status = s3_resolve(gateway, name, tag);
    const meshsync_value text = {.type = MESHSYNC_VALUE_STRING, .bytes = meshsync_bytes_of(tag)};
    gateway->hlc = gateway->revision.hlc;
    return status == MESHSYNC_E_NOT_FOUND
               ? s3_lacks_tag(request, name)
               : gateway_check(request, status) &&
                     (!gateway->revision.moves || gateway_is_current(request)) &&
                     gateway_offer(request, &text);
}

/* A name that cannot be resolved is listed as an empty file, whose download gives the error. */
static meshsync_status s3_add_tag(struct gateway *gateway, const char *key)
{
    char name[S3_PART_BYTES + 1];
    char tag[S3_PART_BYTES];
    (void)s3_child(key, S3_TAGS "/", name);
    (void)s3_resolve(gateway, name, tag);
    const meshsync_value text = {.type = MESHSYNC_VALUE_STRING, .bytes = meshsync_bytes_of(tag)};
    struct listed item = {.bytes = text.bytes.len, .hlc = gateway->revision.hlc};
    listing_file_id(&text, item.id);
    return listing_offer(&gateway->listing, &item, key);
}

/* Gets the sorted keys of all tags and aliases after a root, each followed by `end`. */
static bool s3_collect_tags(struct request *request, struct listed_array *keys, const char *root,
                            char end)
{
    struct reading *reading = &request->gateway->reading;
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = msy_revision_next(&request->gateway->set, &tag,
                                                                &reading->error)) == MESHSYNC_OK) {
        status = s3_collect(&request->gateway->listing, keys, root, tag.name);
    }
    for (size_t i = 0; i < keys->count; i++) {
        strchr(keys->at[i]->name, '\0')[-1] = end;
    }
    listed_sort(keys);
    return status == MESHSYNC_E_END ? gateway_is_complete(request) : gateway_check(request, status);
}

static bool s3_list_tags(struct request *request)
{
    struct gateway *gateway = request->gateway;
    struct listed_array keys = {.count = 0};
    char name[S3_PART_BYTES + 1];
    if (s3_child(gateway->listing.prefix, S3_TAGS "/", name)) { /* rclone tries this after HEAD. */
        return s3_open_tag(request, name) &&
               request_refuse(gateway_code(request, "NoSuchKey"), 404,
                              "'" S3_TAGS "/%.64s' is a file; read it", name);
    }
    bool good = s3_collect_tags(request, &keys, S3_TAGS "/", '\0');
    for (size_t i = 0; good && i < keys.count && !gateway->listing.has_more; i++) {
        good = gateway_check(request, s3_add_tag(gateway, keys.at[i]->name));
    }
    listed_fini(&keys);
    return good;
}

/* ---- Buckets ---- */

/* A prefix that names an unknown version or collection is an error. An empty listing would make
 * a client that mirrors it delete its copy. */
bool s3_list(struct request *request)
{
    struct gateway *gateway = request->gateway;
    struct file_listing *listing = &gateway->listing;
    struct listed_array roots = {.count = 0};
    if (strncmp(listing->prefix, S3_TAGS "/", strlen(S3_TAGS "/")) == 0) {
        return s3_list_tags(request);
    }
    if (strchr(listing->prefix, '/') != NULL) {
        return s3_list_version(request, listing->prefix);
    }
    const meshsync_status status =
        gateway->pushed == NULL ? s3_collect(listing, &roots, "", GATEWAY_NOW) : MESHSYNC_OK;
    bool good = gateway_check(request, status) && s3_collect_tags(request, &roots, "", '/');
    for (size_t i = 0; good && i < roots.count; i++) {
        const char *each = roots.at[i]->name;
        good = gateway_check(request, listing_add_directory(listing, each)) &&
               (!listing_wants(listing, each) || s3_list_version(request, each));
    }
    listed_fini(&roots);
    return good;
}
