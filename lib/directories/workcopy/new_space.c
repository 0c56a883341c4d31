/* SPDX-License-Identifier: Apache-2.0 */
/* Reserves the name of a path's space, and creates the space or resumes with an unused one. */
#include "workcopy/new_space.h"

#include <stdio.h>

#include "base/buf.h"
#include "base/internal_collections.h"
#include "files/shared_file.h"
#include "secure/crypto.h"
#include "workcopy/call.h"
#include "workcopy/data_set.h"
#include "workcopy/manifest.h"
#include "workcopy/recovery_file.h"

/* A collection of the local space of shares, which maps the names of spaces to paths. */
#define NEW_SPACE_RESERVATIONS "reservations"

static bool new_space_is_reserved(meshsync_space *local, const char *name, const char *path)
{
    const meshsync_bytes key = msy_key_name(name);
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    const bool is_reserved = meshsync_snapshot_open(local, &snapshot, NULL) == MESHSYNC_OK &&
                             meshsync_get(snapshot, NEW_SPACE_RESERVATIONS,
                                          &(meshsync_path){&key, 1}, &entry, NULL) == MESHSYNC_OK &&
                             msy_bytes_equal(entry.value.bytes, msy_key_name(path));
    meshsync_snapshot_close(snapshot);
    return is_reserved;
}

static bool new_space_was_written(meshsync_space *space, const char *collection)
{
    const meshsync_feed_options options = {
        .size = sizeof options, .collection = collection, .rules = MESHSYNC_RULES_IGNORE};
    meshsync_feed *feed = NULL;
    meshsync_event event;
    const bool was_written = meshsync_feed_open(space, &options, &feed, NULL) != MESHSYNC_OK ||
                             meshsync_feed_next(feed, 0, &event, NULL) != MESHSYNC_E_TIMEOUT;
    meshsync_feed_close(feed);
    return was_written;
}

/* Reservations outlast their use, and other data must not reach the members of an earlier space. */
static bool new_space_is_unused(meshsync_space *space, const char *own)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_collection_info found = {.size = sizeof found};
    meshsync_status status = meshsync_space_get_info(space, &info, NULL);
    if (status != MESHSYNC_OK || info.joined == 0 || info.left != 0 || info.members > 1) {
        return false;
    }
    for (uint32_t i = 0; (status = meshsync_collection_at(space, i, &found, NULL)) == MESHSYNC_OK;
         i++) {
        if (own == NULL || (strcmp(found.name, MSY_SHARE_MANIFEST) != 0 &&
                            (strcmp(found.name, own) != 0 || new_space_was_written(space, own)))) {
            return false;
        }
    }
    return status == MESHSYNC_E_END;
}

bool msy_wc_space_is_abandoned(meshsync_space *space)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_collection_info found = {.size = sizeof found};
    meshsync_invite invite = {.size = sizeof invite};
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_status status = meshsync_space_get_info(space, &info, NULL);
    if (status != MESHSYNC_OK || info.joined == 0 || info.left != 0 || info.members > 1 ||
        meshsync_invite_next(space, &invite, NULL) != MESHSYNC_E_END ||
        meshsync_tag_next(space, "", &tag, NULL) != MESHSYNC_E_END) {
        return false;
    }
    for (uint32_t i = 0; (status = meshsync_collection_at(space, i, &found, NULL)) == MESHSYNC_OK;
         i++) {
        if (strcmp(found.name, MSY_SHARE_MANIFEST) != 0 &&
            (found.entries > 0 || new_space_was_written(space, found.name))) {
            return false;
        }
    }
    return status == MESHSYNC_E_END;
}

static meshsync_status new_space_reserve(meshsync_space *local, const char *name, const char *path,
                                         meshsync_error *error)
{
    const meshsync_value value = meshsync_value_bytes(path, strlen(path));
    const meshsync_status status = meshsync_collection_ensure(
        local, NEW_SPACE_RESERVATIONS, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0, error);
    return status == MESHSYNC_OK ? meshsync_put(local, NEW_SPACE_RESERVATIONS, msy_key_name(name),
                                                &value, NULL, error)
                                 : status;
}

static meshsync_status new_space_create(meshsync_node *node, const char *name,
                                        struct msy_wc_call *push, meshsync_space **space,
                                        meshsync_error *error)
{
    char key[MESHSYNC_RECOVERY_KEY_BYTES];
    meshsync_status status =
        meshsync_space_create_with(node, name, NULL, push != NULL ? key : NULL, space, error);
    if (status == MESHSYNC_OK && push != NULL) {
        status = msy_wc_recovery_save(push, *space, key);
    }
    msy_wipe(key, sizeof key);
    return status;
}

meshsync_status msy_wc_create_space(meshsync_node *node, const struct msy_wc_new_space *wanted,
                                    meshsync_space **space, meshsync_error *error)
{
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    meshsync_space *local = NULL;
    meshsync_status status = meshsync_local_ensure(node, MSY_SHARED_FILE_SPACE, &local, error);
    *space = NULL;
    for (unsigned number = 1; status == MESHSYNC_OK && *space == NULL; number++) {
        meshsync_space *found = NULL;
        (void)snprintf(name, sizeof name, number == 1 ? "%s" : "%s-%u", wanted->stem, number);
        if (meshsync_space_find(node, name, &found, NULL) == MESHSYNC_OK) {
            if (!new_space_is_reserved(local, name, wanted->path)) {
                continue;
            }
            /* An attempt that ended before it saved the recovery key has lost that key. */
            if (new_space_is_unused(found, wanted->collection) &&
                (wanted->push == NULL || msy_wc_recovery_find(found, wanted->push->scratch))) {
                *space = found;
                break;
            }
            /* A push and a share lay their spaces out differently. */
            if (!msy_wc_space_is_abandoned(found) ||
                meshsync_space_leave(found, MESHSYNC_LEAVE_DISCARD, NULL) != MESHSYNC_OK) {
                continue;
            }
        } else if (msy_data_set_is_path(node, name)) {
            continue;
        }
        status = new_space_reserve(local, name, wanted->path, error);
        if (status == MESHSYNC_OK) {
            status = new_space_create(node, name, wanted->push, space, error);
        }
        if (status == MESHSYNC_E_EXISTS) { /* A simultaneous command may have taken the name. */
            status = meshsync_space_find(node, name, &found, error);
        }
    }
    return status;
}

bool msy_wc_undo_join(meshsync_space *space)
{
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    const meshsync_access_question question = {
        .size = sizeof question, .device = self, .action = MESHSYNC_ACTION_READ};
    meshsync_access access = {.size = sizeof access};
    return meshsync_node_id(meshsync_space_node(space), self) == MESHSYNC_OK &&
           meshsync_access_explain(space, &question, &access, NULL) == MESHSYNC_OK &&
           access.reason == MESHSYNC_ACCESS_INVITED &&
           meshsync_space_leave(space, MESHSYNC_LEAVE_ERASE, NULL) == MESHSYNC_OK;
}

void msy_wc_space_name(meshsync_node *node, const char *wanted, char name[MSY_WC_NAME_BYTES])
{
    meshsync_space *other = NULL;
    msy_wc_space_stem(wanted, name);
    const size_t len = strlen(name);
    for (unsigned i = 2; meshsync_space_find(node, name, &other, NULL) == MESHSYNC_OK ||
                         msy_data_set_is_path(node, name);
         i++) {
        (void)snprintf(name + len, MSY_WC_NAME_BYTES - len, "-%u", i);
    }
}
