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
#include "workcopy/path_choice.h"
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
    struct msy_wc_pin rival_pin;
    struct msy_wc_path_choice choice;
    char text[PATH_MAX]; /* The name, and the names below it. */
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

/* Returns the first key, or "" if none applies. */
static const char *locate_keys(const struct msy_wc_call *call)
{
    const char *keys = call->options.node == NULL || call->options.key != NULL
                           ? msy_key_text(call->options.key)
                           : NULL;
    return keys != NULL ? keys + strspn(keys, MSY_KEY_SEPARATORS) : "";
}

/* Decodes the key at *at into search->key, and advances to the next. Returns E_END after all. */
static meshsync_status locate_next_key(struct msy_wc_call *call, struct locate_search *search,
                                       const char **at)
{
    meshsync_error cause;
    const size_t len = strcspn(*at, MSY_KEY_SEPARATORS);
    if (len == 0) {
        return MESHSYNC_E_END;
    }
    const meshsync_status status = msy_read_key_decode(*at, len, &search->key, &cause);
    *at += len + strspn(*at + len, MSY_KEY_SEPARATORS);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(call->error, status, "a read key is invalid: %s", cause.message);
}

static meshsync_status locate_key(struct msy_wc_call *call, struct locate_search *search)
{
    meshsync_status status = MESHSYNC_OK;
    for (const char *at = locate_keys(call);
         !search->has_space && (status = locate_next_key(call, search, &at)) == MESHSYNC_OK;) {
        if (locate_is_in_key(search)) {
            memcpy(search->space, search->key.space, sizeof search->space);
            search->has_space = true;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status locate_fail_tied(struct msy_wc_call *call,
                                        const struct msy_wc_path_choice *choice)
{
    const struct msy_wc_candidate *one = &choice->best, *other = &choice->rival;
    char shown[2][MSY_WC_SHOWN_BYTES];
    return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                    "several paths have that name; use '%s.%s' for %s, or '%s.%s' for %s",
                    msy_wc_show(one->project, shown[0]), one->collection, one->shown,
                    msy_wc_show(other->project, shown[1]), other->collection, other->shown);
}

/* Takes the chosen path if its name has at least `len_min` bytes. */
static meshsync_status locate_take_choice(struct msy_wc_call *call, struct locate_search *search,
                                          size_t len_min)
{
    const struct msy_wc_path_choice *choice = &search->choice;
    if (choice->len == 0 || choice->len < len_min) {
        return MESHSYNC_E_NOT_FOUND;
    }
    if (choice->is_tied) {
        return locate_fail_tied(call, choice);
    }
    MSY_WC_COPY_DATA(search, &choice->best);
    search->has_space = true;
    search->text[choice->len] = '\0';
    search->name = search->text;
    return MESHSYNC_OK;
}

/* A key does not list the paths of its project, so this reads the log of each key's space. */
static meshsync_status locate_path_in_keys(struct msy_wc_call *call, struct locate_search *search)
{
    meshsync_error failure = {.status = MESHSYNC_OK};
    meshsync_status status = MESHSYNC_OK;
    search->choice = (struct msy_wc_path_choice){.text = search->text};
    for (const char *at = locate_keys(call);
         status != MESHSYNC_E_CANCELLED && locate_next_key(call, search, &at) == MESHSYNC_OK;) {
        call->shown = msy_wc_show(search->key.name, call->place.shown);
        status = msy_wc_open_key(call, locate_keys(call), search->key.space);
        if (status == MESHSYNC_OK) {
            status = msy_wc_path_choose(call, search->key.name, &search->choice);
        }
        if (status != MESHSYNC_OK) {
            failure = *call->error;
            failure.status = status;
        }
        msy_key_node_close(&call->key);
        call->node = NULL;
        call->space = NULL;
        call->has_synced = call->is_online = false;
        call->storage = (struct msy_wc_storage){.session = NULL};
    }
    if (status != MESHSYNC_E_CANCELLED) {
        status = locate_take_choice(call, search, strlen(search->name));
    }
    if (status == MESHSYNC_E_NOT_FOUND && failure.status != MESHSYNC_OK) {
        *call->error = failure;
        return failure.status;
    }
    return status;
}

/* Finds a path whose name is longer than the first component, such as "a/set". */
static meshsync_status locate_nested(struct msy_wc_call *call, struct locate_search *search)
{
    search->choice = (struct msy_wc_path_choice){.text = search->text};
    for (uint32_t i = 0; meshsync_space_at(call->node, i, &call->space) == MESHSYNC_OK; i++) {
        const char *name = meshsync_space_name(call->space);
        /* One unreadable space must not hide the others. */
        (void)(name != NULL && msy_wc_path_choose(call, name, &search->choice) == MESHSYNC_OK);
    }
    call->space = NULL;
    const size_t len = strlen(search->name);
    return locate_take_choice(call, search, len + (strchr(search->name, '/') == NULL));
}

/* A pin may select another node, so a failure matters only if there is no pin. */
static meshsync_status locate_space(struct msy_wc_call *call, struct locate_search *search)
{
    struct msy_data_set set = {.space = NULL};
    meshsync_status status = msy_wc_open_node(call, MSY_WC_READS);
    if (status == MESHSYNC_OK) {
        status =
            strchr(search->text, '/') != NULL ? locate_nested(call, search) : MESHSYNC_E_NOT_FOUND;
        if (status == MESHSYNC_E_NOT_FOUND) {
            status = msy_data_set_find(call->node, search->name, NULL, &set, call->error);
        }
    }
    const uint8_t *id =
        status == MESHSYNC_OK && set.space != NULL ? meshsync_space_id(set.space) : NULL;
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
        search->rival_pin = *pin;
    }
}

static void locate_rank_all(struct msy_wc_call *call, struct locate_search *search,
                            const struct msy_buf *pins)
{
    search->best = search->rival = NULL;
    search->best_rank = 0;
    for (size_t at = 0; at < pins->len; at += strlen((const char *)pins->data + at) + 1) {
        locate_rank(call, search, (const char *)pins->data + at);
    }
}

/* Returns false unless the pin is of a project that a key or the node has. */
static bool locate_describe(struct msy_wc_call *call, struct locate_search *search,
                            const struct msy_wc_pin *pin, struct msy_wc_candidate *candidate)
{
    meshsync_space *space = NULL;
    const char *name = NULL;
    for (const char *at = locate_keys(call);
         name == NULL && locate_next_key(call, search, &at) == MESHSYNC_OK;) {
        name =
            memcmp(search->key.space, pin->space, sizeof pin->space) == 0 ? search->key.name : NULL;
    }
    if (name == NULL && msy_wc_open_node(call, MSY_WC_READS) == MESHSYNC_OK &&
        msy_wc_find_space(call, pin->space, &space) == MESHSYNC_OK && space != NULL) {
        name = meshsync_space_name(space);
    }
    MSY_WC_COPY_DATA(candidate, pin);
    (void)snprintf(candidate->project, sizeof candidate->project, "%s", name != NULL ? name : "");
    msy_wc_release_node(call);
    return name != NULL && pin->collection[0] != '\0';
}

/* The name in a URL cannot be a path, so the paths of a project get their full names. */
static meshsync_status locate_fail_rivals(struct msy_wc_call *call, struct locate_search *search)
{
    struct msy_wc_path_choice *choice = &search->choice;
    (void)msy_wc_show(search->best, choice->best.shown);
    (void)msy_wc_show(search->rival, choice->rival.shown);
    return !MSY_WC_SAME_DATA(&search->best_pin, &search->rival_pin) &&
                   locate_describe(call, search, &search->best_pin, &choice->best) &&
                   locate_describe(call, search, &search->rival_pin, &choice->rival)
               ? locate_fail_tied(call, choice)
               : msy_fail(call->error, MESHSYNC_E_CONFLICT,
                          "both '%s' and '%s' match that name, and they differ; give the path of "
                          "one, or rename the other",
                          choice->best.shown, choice->rival.shown);
}

/* Finds the data of that name. A key comes before the node, but is opened only without a pin. */
static meshsync_status locate_data(struct msy_wc_call *call, struct locate_search *search,
                                   const struct msy_buf *pins)
{
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    if (locate_keys(call)[0] != '\0' && !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_OFFLINE)) {
        locate_rank_all(call, search, pins);
        status = search->best == NULL ? locate_path_in_keys(call, search) : status;
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_CONFLICT || status == MESHSYNC_E_CANCELLED) {
        return status;
    }
    const meshsync_error key_error = *call->error;
    const meshsync_status in_node = locate_space(call, search);
    if (in_node == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        return in_node;
    }
    *call->error = key_error;
    return status;
}

static meshsync_status locate_search(meshsync_workcopy_reader *reader, struct locate_search *search,
                                     struct msy_buf *pins)
{
    struct msy_wc_call *call = &reader->call;
    const size_t len = strlen(search->name);
    meshsync_status status = locate_key(call, search);
    status = status == MESHSYNC_OK ? msy_wc_find_pins(false, pins, call->error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = search->has_space ? status : locate_data(call, search, pins);
    const size_t found = strlen(search->name);
    if (found > len) { /* The name has taken components from the start. */
        const char *rest = reader->start + (found - len - 1);
        rest += rest[0] == '/';
        memmove(reader->start, rest, strlen(rest) + 1);
    }
    locate_rank_all(call, search, pins);
    if (search->rival != NULL) {
        return locate_fail_rivals(call, search);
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
                          "no pin, read key or space is named '%s'; work beside its pin, or %s",
                          call->shown,
                          locate_keys(call)[0] != '\0' ? "name a path that the given key covers"
                                                       : "put its read key in MESHNODE_KEY");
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
    (void)snprintf(search->text, sizeof search->text, "%s", name);
    const size_t len = strlen(search->text);
    if (reader->start[0] != '\0' && len + strlen(reader->start) + 1 < sizeof search->text) {
        search->text[len] = '/';
        memcpy(search->text + len + 1, reader->start, strlen(reader->start) + 1);
    }
    msy_buf_init(&pins, call->alloc, MSY_WC_PINS_BYTES_MAX);
    const meshsync_status status = locate_search(reader, search, &pins);
    msy_buf_fini(&pins);
    msy_ticket_wipe(&search->key);
    msy_free(call->alloc, search, sizeof *search);
    return status;
}

meshsync_status msy_wc_reader_select_namesake(meshsync_workcopy_reader *reader)
{
    struct msy_wc_call *call = &reader->call;
    struct msy_wc_path_choice choice = {.text = call->shown};
    const meshsync_status status = msy_wc_path_choose(call, call->shown, &choice);
    if (status != MESHSYNC_OK || choice.is_tied) {
        return status != MESHSYNC_OK ? status : locate_fail_tied(call, &choice);
    }
    if (choice.len > 0) {
        MSY_WC_COPY_DATA(&call->pin, &choice.best);
        memcpy(call->collection, choice.best.collection, sizeof call->collection);
    }
    return MESHSYNC_OK;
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
