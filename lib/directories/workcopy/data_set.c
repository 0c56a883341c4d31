/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the paths of a project, and finds one by name. */
#include "workcopy/data_set.h"

#include <stdio.h>

#include "api/check_arguments.h"
#include "workcopy/manifest.h"
#include "workcopy/project_file.h"
#include "workcopy/revision.h"

enum { DATA_SET_HEX_BYTES = 2 * MESHSYNC_SPACE_ID_BYTES + 1 };

meshsync_status msy_data_set_call_new(const struct msy_data_set *set, struct msy_wc_call **made,
                                      meshsync_error *error)
{
    meshsync_space *space = NULL;
    const meshsync_status status = msy_check_space(set->space, &space, error);
    struct msy_wc_call *call = *made =
        status == MESHSYNC_OK ? msy_new(&space->node->alloc, sizeof *call) : NULL;
    if (call == NULL) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NO_MEMORY : status;
    }
    call->alloc = &space->node->alloc;
    call->error = error;
    call->space = set->space;
    call->record.dir_fd = -1;
    memcpy(call->collection, set->collection, sizeof call->collection);
    call->shown =
        msy_wc_show(set->collection[0] != '\0' ? set->collection : space->name, call->place.shown);
    return MESHSYNC_OK;
}

void msy_data_set_call_free(struct msy_wc_call *call)
{
    if (call != NULL) {
        msy_free(call->alloc, call, sizeof *call);
    }
}

meshsync_status msy_data_set_open(meshsync_space *space, struct msy_data_set *set,
                                  meshsync_error *error)
{
    struct msy_wc_call *call = NULL;
    struct msy_wc_manifest manifest;
    *set = (struct msy_data_set){.space = space};
    meshsync_status status = msy_data_set_call_new(set, &call, error);
    if (call == NULL) {
        return status;
    }
    status = msy_wc_manifest_read(call, &manifest);
    set->is_pushed = status == MESHSYNC_OK && strcmp(manifest.format, MSY_WC_FORMAT) == 0;
    set->is_project = set->is_pushed && manifest.is_project;
    msy_data_set_call_free(call);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_data_set_select(struct msy_data_set *set, const char *collection,
                                    meshsync_error *error)
{
    meshsync_collection_info info = {.size = sizeof info};
    char shown[MSY_WC_SHOWN_BYTES];
    const meshsync_status status =
        set->is_project && msy_wc_is_collection(collection)
            ? meshsync_collection_find(set->space, collection, &info, error)
            : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_OK) {
        memcpy(set->collection, collection, strlen(collection) + 1);
    }
    return status != MESHSYNC_E_NOT_FOUND
               ? status
               : msy_fail(
                     error, status,
                     set->is_project
                         ? "no path of the project has the collection '%s'; a pin names its own"
                         : "only a project has paths to select; omit the collection '%s'",
                     msy_wc_show(collection, shown));
}

meshsync_status msy_data_set_next(struct msy_data_set *set, meshsync_error *error)
{
    char name[MSY_WC_NAME_BYTES];
    meshsync_status status = set->is_project ? MESHSYNC_E_NOT_FOUND : MESHSYNC_E_END;
    memcpy(name, set->collection, sizeof set->collection);
    while (status == MESHSYNC_E_NOT_FOUND) {
        status = msy_revision_next_collection(set->space, name, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        status = msy_data_set_select(set, name, error);
    }
    return status;
}

/* ---- Names ---- */

/* Gets "" for a space that was erased meanwhile. */
static const char *data_set_hex(meshsync_space *space, char hex[DATA_SET_HEX_BYTES])
{
    const uint8_t *id = meshsync_space_id(space);
    hex[0] = '\0';
    if (id != NULL) {
        msy_hex_encode(hex, id, MESHSYNC_SPACE_ID_BYTES);
    }
    return hex;
}

meshsync_status msy_data_set_find_space(meshsync_node *node, const char *name,
                                        meshsync_space **space)
{
    char hex[DATA_SET_HEX_BYTES];
    meshsync_status status = meshsync_space_find(node, name, space, NULL);
    if (status != MESHSYNC_E_NOT_FOUND && status != MESHSYNC_E_INVALID) {
        return status;
    }
    uint32_t i = 0;
    do {
        status = meshsync_space_at(node, i++, space);
    } while (status == MESHSYNC_OK &&
             (name[0] == '\0' || strcmp(data_set_hex(*space, hex), name) != 0));
    return status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
}

/* Gets the name that a path would have as a space. */
static meshsync_status data_set_stem(const struct msy_data_set *set, char stem[MSY_WC_NAME_BYTES],
                                     meshsync_error *error)
{
    struct msy_wc_call *call = NULL;
    meshsync_status status = msy_data_set_call_new(set, &call, error);
    stem[0] = '\0';
    if (call != NULL && (status = msy_wc_project_path(call, call->scratch)) == MESHSYNC_OK) {
        const char *slash = strrchr(call->scratch, '/');
        msy_wc_space_stem(slash != NULL ? slash + 1 : call->scratch, stem);
    }
    msy_data_set_call_free(call);
    return status;
}

static const char *data_set_long_name(const struct msy_data_set *set,
                                      char name[MSY_DATA_SET_NAME_BYTES])
{
    char hex[DATA_SET_HEX_BYTES];
    const char *space = meshsync_space_name(set->space);
    (void)snprintf(name, MSY_DATA_SET_NAME_BYTES, "%s%s%s",
                   space != NULL && strchr(space, '/') == NULL ? space
                                                               : data_set_hex(set->space, hex),
                   set->collection[0] != '\0' ? "." : "", set->collection);
    return name;
}

/* Sets *found to the path that has this short name, unless one was found before. */
static meshsync_status data_set_match(meshsync_space *space, const char *name,
                                      struct msy_data_set *found, meshsync_error *error)
{
    struct msy_data_set each;
    char stem[MSY_WC_NAME_BYTES], names[2][MSY_DATA_SET_NAME_BYTES];
    if (msy_data_set_open(space, &each, error) != MESHSYNC_OK) {
        return MESHSYNC_OK; /* One unreadable space must not hide the others. */
    }
    meshsync_status status = MESHSYNC_OK;
    while ((status = msy_data_set_next(&each, error)) == MESHSYNC_OK &&
           (status = data_set_stem(&each, stem, error)) == MESHSYNC_OK) {
        if (strcmp(stem, name) != 0 && strcmp(each.collection, name) != 0) {
            continue;
        }
        if (found->space != NULL) {
            return msy_fail(error, MESHSYNC_E_CONFLICT,
                            "several paths have that name; use '%s' or '%s' instead",
                            data_set_long_name(found, names[0]),
                            data_set_long_name(&each, names[1]));
        }
        *found = each;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Opens the space whose name is the first `len` bytes, or leaves set->space NULL. */
static meshsync_status data_set_open_named(meshsync_node *node, const char *name, size_t len,
                                           struct msy_data_set *set, meshsync_error *error)
{
    char part[MSY_WC_NAME_BYTES];
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    *set = (struct msy_data_set){.space = NULL};
    if (len < sizeof part) {
        (void)snprintf(part, sizeof part, "%.*s", (int)len, name);
        status = msy_data_set_find_space(node, part, &space);
    }
    return status == MESHSYNC_OK            ? msy_data_set_open(space, set, error)
           : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                            : status;
}

meshsync_status msy_data_set_find(meshsync_node *node, const char *name, const char *only,
                                  struct msy_data_set *set, meshsync_error *error)
{
    const char *dot = strrchr(name, '.');
    struct msy_data_set found = {.space = NULL};
    meshsync_space *space = NULL;
    meshsync_status status = data_set_open_named(node, name, strlen(name), set, error);
    if (status != MESHSYNC_OK || (set->space != NULL && !set->is_project)) {
        return status;
    }
    if (set->space == NULL && dot != NULL) {
        status = data_set_open_named(node, name, (size_t)(dot - name), set, error);
        status = status == MESHSYNC_OK ? msy_data_set_select(set, dot + 1, error) : status;
        if (status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
        set->space = set->is_project ? set->space : NULL;
        status = MESHSYNC_OK;
    }
    for (uint32_t i = 0;
         status == MESHSYNC_OK && (status = meshsync_space_at(node, i, &space)) == MESHSYNC_OK;
         i++) {
        const char *own = meshsync_space_name(space);
        if (own != NULL && (only == NULL || strcmp(own, only) == 0)) {
            status = data_set_match(space, name, &found, error);
        }
    }
    if (status == MESHSYNC_E_END && found.space != NULL) {
        *set = found;
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
}

bool msy_data_set_is_path(meshsync_node *node, const char *name)
{
    struct msy_data_set set;
    meshsync_error ignored;
    const meshsync_status status = msy_data_set_find(node, name, NULL, &set, &ignored);
    return (status == MESHSYNC_OK && set.is_project) || status == MESHSYNC_E_CONFLICT;
}

void msy_data_set_name(const struct msy_data_set *set, const char *only,
                       char name[MSY_DATA_SET_NAME_BYTES])
{
    meshsync_error ignored;
    meshsync_space *space = NULL;
    struct msy_data_set found;
    if (set->collection[0] == '\0' ||
        msy_check_space(set->space, &space, &ignored) != MESHSYNC_OK ||
        data_set_stem(set, name, &ignored) != MESHSYNC_OK ||
        msy_data_set_find(space->node->handle, name, only, &found, &ignored) != MESHSYNC_OK ||
        found.space != set->space || strcmp(found.collection, set->collection) != 0) {
        (void)data_set_long_name(set, name);
    }
}
