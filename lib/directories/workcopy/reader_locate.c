/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the data that a path or a name stands for, and its pin. */
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/hide_keys.h"
#include "fs/fs.h"
#include "secure/ticket_format.h"
#include "workcopy/all_pins.h"
#include "workcopy/data_set.h"
#include "workcopy/reader.h"
#include "workcopy/report.h"

struct locate_search {
    const char *name;
    bool has_space; /* A read key or the node has a space or a path of that name. */
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    char collection[MSY_WC_COLLECTION_BYTES];
    struct msy_ticket key;
    struct msy_wc_place place;
    struct msy_wc_pin pin, best_pin;
    const char *best, *rival;
    uint32_t best_rank;
};

/* A damaged pin counts, so that it is reported instead of being passed over. */
static bool locate_read_pin(struct msy_wc_call *call, const char *path, struct msy_wc_place *place,
                            struct msy_wc_pin *pin)
{
    const meshsync_status status = msy_wc_place_open(place, call->alloc, path, NULL) == MESHSYNC_OK
                                       ? msy_wc_pin_read(place, pin, NULL)
                                       : MESHSYNC_E_NOT_FOUND;
    msy_wc_place_close(place);
    return status != MESHSYNC_E_NOT_FOUND && status != MESHSYNC_E_TYPE;
}

/* Only the choice of the node is taken from the record. */
static meshsync_status locate_use_pin(meshsync_workcopy_reader *reader, const char *path)
{
    struct msy_wc_call *call = &reader->call;
    const meshsync_status status = msy_wc_open_path(call, path, false);
    msy_wc_record_close(&call->record);
    call->record.state.base = (struct msy_wc_ref){.name = ""};
    reader->has_pin = true;
    return status;
}

static bool locate_is_called(const char *own, const char *name)
{
    char stem[MSY_WC_NAME_BYTES];
    msy_wc_space_stem(own, stem);
    return strcmp(own, name) == 0 || strcmp(stem, name) == 0;
}

/* Accepts the name of a key's space, or that name with a dot and the collection of a path. */
static bool locate_is_in_key(struct locate_search *search)
{
    const size_t len = strlen(search->key.name);
    if (locate_is_called(search->name, search->key.name)) {
        return true;
    }
    const bool is_path = strncmp(search->name, search->key.name, len) == 0 &&
                         search->name[len] == '.' && msy_wc_is_collection(search->name + len + 1);
    (void)snprintf(search->collection, sizeof search->collection, "%s",
                   is_path ? search->name + len + 1 : "");
    return is_path;
}

static meshsync_status locate_key(struct msy_wc_call *call, struct locate_search *search)
{
    const char *keys = call->options.node == NULL || call->options.key != NULL
                           ? msy_key_text(call->options.key)
                           : NULL;
    meshsync_status status = MESHSYNC_OK;
    for (const char *at = keys != NULL ? keys : ""; status == MESHSYNC_OK && !search->has_space &&
                                                    *(at += strspn(at, MSY_KEY_SEPARATORS)) != '\0';
         at += strcspn(at, MSY_KEY_SEPARATORS)) {
        meshsync_error cause;
        status = msy_read_key_decode(at, strcspn(at, MSY_KEY_SEPARATORS), &search->key, &cause);
        if (status != MESHSYNC_OK) {
            (void)msy_fail(call->error, status, "a read key is invalid: %s", cause.message);
        } else if (locate_is_in_key(search)) {
            memcpy(search->space, search->key.space, sizeof search->space);
            search->has_space = true;
        }
    }
    msy_ticket_wipe(&search->key);
    return status;
}

/* A pin may select another node, so a failure matters only if there is no pin. */
static meshsync_status locate_space(struct msy_wc_call *call, struct locate_search *search)
{
    struct msy_data_set set;
    meshsync_status status = msy_wc_open_node(call, MSY_WC_READS);
    if (status == MESHSYNC_OK) {
        status = msy_data_set_find(call->node, search->name, NULL, &set, call->error);
    }
    const uint8_t *id = status == MESHSYNC_OK ? meshsync_space_id(set.space) : NULL;
    if (id != NULL) {
        memcpy(search->space, id, sizeof search->space);
        memcpy(search->collection, set.collection, sizeof search->collection);
        search->has_space = true;
    }
    msy_wc_release_node(call);
    return status;
}

/* A pin of that name comes first, because the node's space of that name may belong to another
 * project. */
static void locate_rank(struct msy_wc_call *call, struct locate_search *search, const char *path)
{
    const struct msy_wc_pin *pin = &search->pin, *best = &search->best_pin;
    if (!locate_read_pin(call, path, &search->place, &search->pin)) {
        return;
    }
    const uint32_t rank = 2U * locate_is_called(search->place.name, search->name) +
                          (search->has_space && MSY_WC_SAME_DATA(pin, search));
    if (rank > search->best_rank) {
        search->best_rank = rank;
        search->best = path;
        search->best_pin = *pin;
        search->rival = NULL;
    } else if (rank > 0 && rank == search->best_rank &&
               (!MSY_WC_SAME_DATA(pin, best) ||
                (call->options.at == NULL && strcmp(pin->version.name, best->version.name) != 0))) {
        search->rival = path;
    }
}

static meshsync_status locate_search(meshsync_workcopy_reader *reader, struct locate_search *search,
                                     struct msy_buf *pins)
{
    struct msy_wc_call *call = &reader->call;
    char shown[2][MSY_WC_SHOWN_BYTES];
    meshsync_status status = locate_key(call, search);
    status = status == MESHSYNC_OK ? msy_wc_find_pins(false, pins, call->error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = search->has_space ? status : locate_space(call, search);
    for (size_t at = 0; at < pins->len; at += strlen((char *)pins->data + at) + 1) {
        locate_rank(call, search, (char *)pins->data + at);
    }
    if (search->rival != NULL) {
        return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                        "both '%s' and '%s' match that name, and they differ; give the path of "
                        "one, or rename the other",
                        msy_wc_show(search->best, shown[0]), msy_wc_show(search->rival, shown[1]));
    }
    if (search->best != NULL) {
        return locate_use_pin(reader, search->best);
    }
    call->shown = msy_wc_show(search->name, call->place.shown);
    if (search->has_space) {
        MSY_WC_COPY_DATA(&call->pin, search);
        memcpy(call->collection, search->collection, sizeof call->collection);
        call->pin_error.status = MESHSYNC_OK;
        call->report->path = msy_wc_report_text(call, search->name);
        return MESHSYNC_OK;
    }
    return status != MESHSYNC_E_NOT_FOUND && status != MESHSYNC_E_INVALID
               ? status
               : msy_fail(call->error, MESHSYNC_E_NOT_FOUND,
                          "no pin, read key or space is named '%s'; work beside its pin, or put "
                          "its read key in MESHNODE_KEY",
                          call->shown);
}

meshsync_status msy_wc_reader_locate_named(meshsync_workcopy_reader *reader, const char *name)
{
    struct msy_wc_call *call = &reader->call;
    struct msy_buf pins;
    if (msy_key_text_len(name) > 0) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "this is a read key, not a path; put it in MESHNODE_KEY");
    }
    struct locate_search *search = msy_new(call->alloc, sizeof *search);
    if (search == NULL) {
        return msy_wc_no_memory(call);
    }
    search->name = name;
    msy_buf_init(&pins, call->alloc, MSY_WC_PINS_BYTES_MAX);
    const meshsync_status status = locate_search(reader, search, &pins);
    msy_buf_fini(&pins);
    msy_free(call->alloc, search, sizeof *search);
    return status;
}

/* Cuts the absolute path in walk.path after the innermost pinned path, and returns the rest. */
static const char *locate_cut(meshsync_workcopy_reader *reader)
{
    struct msy_wc_call *call = &reader->call;
    char *path = reader->walk.path;
    for (size_t len = strlen(path); len > 1; len--) {
        const char cut = path[len];
        if (cut == '/' || cut == '\0') {
            path[len] = '\0';
            if (locate_read_pin(call, path, &call->place, &call->pin)) {
                return path + len + (cut == '/');
            }
            path[len] = cut;
        }
    }
    memset(&call->pin, 0, sizeof call->pin);
    return NULL;
}

meshsync_status msy_wc_reader_locate(meshsync_workcopy_reader *reader, const char *path)
{
    struct msy_wc_call *call = &reader->call;
    char *whole = reader->walk.path, *here = call->scratch;
    char shown[MSY_WC_SHOWN_BYTES];
    here[0] = '\0';
    if (path[0] != '/' && getcwd(here, PATH_MAX) == NULL) {
        return msy_fs_fail(".", errno, "cannot resolve the current directory", call->error);
    }
    const size_t skip = path[0] != '/' ? strlen(here) + 1 : 0;
    if (path[0] == '\0' ||
        snprintf(whole, PATH_MAX, "%s%s%s", here, skip > 0 ? "/" : "", path) >= PATH_MAX) {
        return msy_fail(call->error, MESHSYNC_E_INVALID, "the path is empty or too long");
    }
    const char *rest = locate_cut(reader);
    if (rest != NULL) {
        (void)snprintf(reader->start, sizeof reader->start, "%s", rest);
        return locate_use_pin(reader, strlen(whole) > skip ? whole + skip : whole);
    }
    if (path[0] == '/' || path[0] == '.') {
        return msy_fail(call->error, MESHSYNC_E_NOT_FOUND,
                        "there is no pin (PATH.mesh) at or above '%s'; give a pushed path",
                        msy_wc_show(path, shown));
    }
    const size_t len = strcspn(path, "/");
    (void)snprintf(reader->start, sizeof reader->start, "%s", path + len + (path[len] == '/'));
    whole[skip + len] = '\0';
    const meshsync_status status = msy_wc_reader_locate_named(reader, whole + skip);
    if (status == MESHSYNC_OK && !reader->has_pin && call->options.at == NULL) {
        msy_wc_note(call, "'%s' has no pin here, so this is its version \"main\"", call->shown);
    }
    return status;
}
