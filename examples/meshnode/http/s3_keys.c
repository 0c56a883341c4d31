/* SPDX-License-Identifier: Apache-2.0 */
/* Presents a space as a bucket. Its keys are VERSION/COLLECTION/PATH, or VERSION/PATH for a pushed
 * path. */
#include <stdio.h>
#include <string.h>

#include "http/gateway.h"

enum { S3_ROOT_BYTES = 2 * (MESHSYNC_NAME_BYTES_MAX + 2) + 1 };

bool s3_open_version(struct request *request, const char *name)
{
    /* The current state of a pushed path can be half of a push. */
    const char *now = request->gateway->pushed != NULL ? "main" : NULL;
    return gateway_open_version(request, strcmp(name, GATEWAY_NOW) == 0 ? now : name);
}

/* Copies the directory that follows `root` in a key, and returns false if there is none. A name
 * that is too long stays too long. */
static bool s3_child(const char *key, const char *root, char name[MESHSYNC_NAME_BYTES_MAX + 2])
{
    const char *rest = strncmp(key, root, strlen(root)) == 0 ? key + strlen(root) : "";
    const size_t len = strcspn(rest, "/");
    const size_t kept = len <= MESHSYNC_NAME_BYTES_MAX ? len : MESHSYNC_NAME_BYTES_MAX + 1;
    memcpy(name, rest, kept);
    name[kept] = '\0';
    return rest[len] == '/';
}

static meshsync_status s3_collect(struct file_listing *listing, struct listed_array *roots,
                                  const char *root, const char *name)
{
    char whole[S3_ROOT_BYTES];
    (void)stpcpy(stpcpy(stpcpy(whole, root), name), "/");
    return strchr(name, '/') != NULL || strcmp(name, ".") == 0 || strcmp(name, "..") == 0 ||
                   !listing_wants(listing, whole) || listed_append(roots, whole)
               ? MESHSYNC_OK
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
    char name[MESHSYNC_NAME_BYTES_MAX + 2];
    meshsync_status status = MESHSYNC_OK;
    if (s3_child(listing->prefix, root, name)) {
        if (!gateway_open_collection(request, name)) {
            return false;
        }
        status = s3_collect(listing, &roots, root, name);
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

/* The version in which the last page ended stays the same, even if its alias has moved. */
static bool s3_list_version(struct request *request, const char *name)
{
    struct gateway *gateway = request->gateway;
    struct gateway_cursor *cursor = &gateway->cursor;
    struct file_listing *listing = &gateway->listing;
    const size_t before = listing->page.count;
    char root[S3_ROOT_BYTES];
    (void)stpcpy(stpcpy(root, name), "/");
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

/* A prefix that names an unknown version or collection is an error. An empty listing would make
 * a client that mirrors it delete its copy. */
bool s3_list(struct request *request)
{
    struct gateway *gateway = request->gateway;
    struct file_listing *listing = &gateway->listing;
    struct listed_array roots = {.count = 0};
    meshsync_tag tag = {.size = sizeof tag};
    char name[MESHSYNC_NAME_BYTES_MAX + 2];
    if (s3_child(listing->prefix, "", name)) {
        return s3_list_version(request, name);
    }
    meshsync_status status =
        gateway->pushed == NULL ? s3_collect(listing, &roots, "", GATEWAY_NOW) : MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        memcpy(name, tag.name, sizeof tag.name);
        status = meshsync_tag_next(gateway->reading.space, name, &tag, &gateway->reading.error);
        status = status == MESHSYNC_OK ? s3_collect(listing, &roots, "", tag.name) : status;
    }
    listed_sort(&roots);
    bool good =
        status == MESHSYNC_E_END ? gateway_is_complete(request) : gateway_check(request, status);
    for (size_t i = 0; good && i < roots.count; i++) {
        const char *each = roots.at[i]->name;
        (void)s3_child(each, "", name);
        good = gateway_check(request, listing_add_directory(listing, each)) &&
               (!listing_wants(listing, each) || s3_list_version(request, name));
    }
    listed_fini(&roots);
    return good;
}
