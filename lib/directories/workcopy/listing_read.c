/* SPDX-License-Identifier: Apache-2.0 */
/* Reads listings from a collection, whose keys and values any writer can choose. */
#include <strings.h>

#include "api/check_arguments.h"
#include "folder/names.h"
#include "state/state.h"
#include "workcopy/listing.h"

enum { LISTING_POLL_MS = 20 };

bool msy_wc_path_is_allowed(const char *path)
{
    static const char *const reserved[] = {".git", MSY_WC_WORK_NAME};
    for (const char *at = path; *at != '\0'; at += *at == '/') {
        const size_t len = strcspn(at, "/");
        for (size_t i = 0; at[0] == '.' && i < sizeof reserved / sizeof *reserved; i++) {
            if (len == strlen(reserved[i]) && strncasecmp(at, reserved[i], len) == 0) {
                return false;
            }
        }
        if (len > NAME_MAX) {
            return false;
        }
        at += len;
    }
    return msy_file_path_is_valid(msy_key_name(path)) && msy_file_path_is_safe(path);
}

bool msy_wc_entry_decode(meshsync_bytes key, const meshsync_value *value, char path[PATH_MAX],
                         struct msy_wc_entry *entry)
{
    struct msy_reference reference;
    meshsync_bytes name;
    if (value->type != MESHSYNC_VALUE_CONTENT || !msy_reference_decode(value->bytes, &reference) ||
        !msy_file_path_of(key, value, &name)) {
        return false;
    }
    memcpy(path, name.data, name.len);
    path[name.len] = '\0';
    *entry = (struct msy_wc_entry){.path = path, .kind = reference.kind, .root = reference.root};
    if (msy_reference_is_inline(&reference)) {
        msy_wc_entry_set_data(entry, reference.data);
    }
    const uint64_t size = entry->root.size;
    if (reference.kind == MSY_CONTENT_BYTES || reference.kind == MSY_CONTENT_FILE) {
        entry->kind = MSY_CONTENT_FILE;
        entry->is_executable = reference.has_mode && (reference.mode & 0100) != 0;
    } else if (reference.kind == MSY_CONTENT_SYMLINK ? size == 0 || size >= PATH_MAX : size != 0) {
        return false;
    }
    return msy_wc_path_is_allowed(path);
}

static bool listing_awaits_tags(const struct msy_wc_call *call)
{
    meshsync_space *space = NULL;
    struct msy_store_txn *txn = NULL;
    if (msy_check_space(call->space, &space, NULL) != MESHSYNC_OK ||
        msy_node_begin_read(space->node, &txn, NULL) != MESHSYNC_OK) {
        return false;
    }
    const bool awaits = msy_tag_any_awaited(txn, msy_space_in(txn, space->number));
    msy_node_end_read(txn);
    return awaits;
}

/* In a compacted space, the data of the tags arrives after the first sync. */
static meshsync_status listing_open_at(struct msy_wc_call *call, const char *at,
                                       meshsync_snapshot **snapshot)
{
    struct msy_deadline deadline = msy_wc_deadline(call);
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        const bool awaits = call->has_synced && listing_awaits_tags(call);
        status = meshsync_snapshot_open_at(call->space, at, snapshot, call->error);
        if ((status != MESHSYNC_E_NOT_FOUND && status != MESHSYNC_E_FORGOTTEN) || !awaits ||
            msy_wc_is_late(call, &deadline)) {
            break;
        }
        status = msy_wc_pause(call, LISTING_POLL_MS);
    }
    return status;
}

meshsync_status msy_wc_each_value(struct msy_wc_call *call, const char *collection, const char *at,
                                  msy_wc_value_fn visit, void *user)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry found;
    uint8_t key[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    meshsync_status status = at != NULL
                                 ? listing_open_at(call, at, &snapshot)
                                 : meshsync_snapshot_open(call->space, &snapshot, call->error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_hold(snapshot, call->error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, collection, NULL, &scan, call->error);
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &found, call->error)) == MESHSYNC_OK) {
        status = meshsync_entry_part(found.key, 0, key, &len) == MESHSYNC_OK
                     ? visit(user, msy_bytes(key, len), &found)
                     : MESHSYNC_E_STORE_CORRUPT;
        meshsync_snapshot_release(snapshot);
        status = status == MESHSYNC_OK ? msy_wc_tick(call) : status;
    }
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

struct listing_reader {
    struct msy_wc_call *call;
    struct msy_wc_listing *listing;
};

static meshsync_status listing_refuse(struct msy_wc_call *call, const char *path)
{
    char shown[MSY_WC_SHOWN_BYTES];
    return msy_fail(call->error, MESHSYNC_E_PROTOCOL,
                    "this version of %s has the invalid entry \"%s\"; use another version",
                    call->shown, msy_wc_show(path, shown));
}

static meshsync_status listing_read_value(void *user, meshsync_bytes key,
                                          const meshsync_entry *found)
{
    const struct listing_reader *reader = user;
    struct msy_wc_entry entry;
    char *path = reader->call->scratch;
    if (!msy_wc_entry_decode(key, &found->value, path, &entry)) {
        memcpy(path, key.data, key.len);
        path[key.len] = '\0';
        return listing_refuse(reader->call, path);
    }
    return msy_wc_listing_add(reader->call, reader->listing, &entry);
}

meshsync_status msy_wc_listing_check(struct msy_wc_call *call, const struct msy_wc_listing *listing)
{
    struct msy_wc_entry entry = {.path = ""};
    for (uint32_t i = 0; i < listing->count; i++) {
        const char *previous = entry.path;
        msy_wc_listing_at(listing, i, &entry);
        if (strcmp(previous, entry.path) == 0 ||
            (listing->is_file
                 ? i > 0 || entry.kind != MSY_CONTENT_FILE || strchr(entry.path, '/') != NULL
                 : entry.kind != MSY_CONTENT_DIRECTORY && msy_wc_listing_is_parent(listing, i))) {
            return listing_refuse(call, entry.path);
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_wc_listing_read(struct msy_wc_call *call, const char *collection,
                                    const char *at, struct msy_wc_listing *listing)
{
    struct listing_reader reader = {call, listing};
    meshsync_status status = msy_wc_each_value(call, collection, at, listing_read_value, &reader);
    status = status == MESHSYNC_OK ? msy_wc_listing_finish(call, listing) : status;
    return status == MESHSYNC_OK ? msy_wc_listing_check(call, listing) : status;
}
