/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the pins and records that say which node a command should use. */
#include "workcopy/lookup.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fs/kernel.h"
#include "fs/tree.h"
#include "node/git_ignore.h"
#include "workcopy/all_pins.h"
#include "workcopy/git_name.h"
#include "workcopy/pin.h"
#include "workcopy/project.h"
#include "workcopy/project_file.h"
#include "workcopy/remote.h"

struct lookup_copy {
    struct msy_wc_place place;
    struct msy_wc_record record;
    struct msy_wc_pin pin;
};

struct lookup_search {
    struct msy_wc_lookup *found;
    char *node;
    meshsync_error *error;
    meshsync_status status;
};

static meshsync_status lookup_read(struct lookup_copy *copy, const char *given,
                                   struct msy_wc_lookup *found, meshsync_error *error)
{
    struct msy_wc_state *state = &copy->record.state;
    meshsync_status status = msy_wc_record_open(&copy->record, &copy->place, false, error);
    if (status == MESHSYNC_OK) {
        memcpy(found->path, copy->place.parent, sizeof found->path);
        const meshsync_status pinned =
            found->is_project
                ? msy_wc_project_read(copy->place.alloc, found->path, &copy->pin, error)
                : msy_wc_pin_read(&copy->place, &copy->pin, error);
        const bool has_pin = pinned == MESHSYNC_OK || pinned == MESHSYNC_E_CONFLICT;
        /* A first push that failed may have left a record without a version. */
        const bool has_base = state->base.name[0] != '\0';
        memcpy(found->space, has_pin ? copy->pin.space : state->space, sizeof found->space);
        memcpy(found->collection, has_pin ? copy->pin.collection : state->collection,
               sizeof found->collection);
        /* A path that is new here takes the node of its project, as will a first push. */
        if (state->node[0] == '\0' && !found->is_project &&
            (has_pin ? found->collection[0] != '\0'
                     : msy_wc_project_read(copy->place.alloc, found->path, &copy->pin, NULL) ==
                           MESHSYNC_OK)) {
            msy_wc_project_node(copy->place.alloc, copy->place.parent, copy->pin.space,
                                state->node);
        }
        memcpy(found->path, copy->place.path, sizeof found->path);
        status = msy_wc_choose_node(&copy->place, given, state->node, found->node,
                                    has_pin || has_base ? error : NULL);
        if (!has_pin && !has_base) {
            status = pinned == MESHSYNC_E_TYPE ? MESHSYNC_E_NOT_FOUND : pinned;
        } else if (status == MESHSYNC_OK && found->is_project) {
            status = msy_wc_project_refuse_swapped(&copy->place, found->space, error);
        }
    }
    msy_wc_record_close(&copy->record);
    return status;
}

meshsync_status msy_wc_lookup(const char *path, const char *given, struct msy_wc_lookup *found,
                              meshsync_error *error)
{
    struct msy_alloc alloc;
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    memset(found, 0, sizeof *found);
    if (msy_wc_choose_node(NULL, given, NULL, found->node, NULL) != MESHSYNC_OK) {
        found->node[0] = '\0';
    }
    if (path == NULL) {
        return status;
    }
    struct lookup_copy *copy = msy_new(&alloc, sizeof *copy);
    if (copy == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const char *slash = strrchr(path, '/'), *name = slash != NULL ? slash + 1 : path;
    found->is_project = strcmp(name, MSY_WC_PROJECT_NAME) == 0 ||
                        strcmp(name, MSY_WC_PROJECT_NAME MSY_WC_PIN_SUFFIX) == 0;
    if (found->is_project) {
        (void)snprintf(found->path, sizeof found->path, "%.*s.", (int)(name - path), path);
        if (msy_wc_place_open_project(&copy->place, &alloc, found->path, NULL) == MESHSYNC_OK) {
            status = lookup_read(copy, given, found, error);
        }
    } else if (msy_wc_place_open(&copy->place, &alloc, path, NULL) == MESHSYNC_OK) {
        msy_wc_follow_move(&copy->place);
        status = lookup_read(copy, given, found, error);
    }
    msy_wc_place_close(&copy->place);
    msy_free(&alloc, copy, sizeof *copy);
    return status;
}

bool msy_wc_lookup_outsider(const uint8_t *project, char shown[MSY_WC_SHOWN_BYTES])
{
    struct msy_alloc alloc;
    struct msy_buf pins;
    bool has = false;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&pins, &alloc, MSY_WC_PINS_BYTES_MAX);
    struct msy_wc_lookup *found = msy_new(&alloc, sizeof *found);
    if (found != NULL && msy_wc_lookup(MSY_WC_PROJECT_NAME, NULL, found, NULL) == MESHSYNC_OK &&
        memcmp(found->space, project, sizeof found->space) == 0) {
        (void)msy_wc_find_pins(false, &pins, NULL); /* The answer is only a hint. */
    }
    for (size_t at = 0; !has && found != NULL && at < pins.len;
         at += strlen((char *)pins.data + at) + 1) {
        has = msy_wc_lookup((char *)pins.data + at, NULL, found, NULL) == MESHSYNC_OK &&
              memcmp(found->space, project, sizeof found->space) != 0;
        (void)msy_wc_show((char *)pins.data + at, shown);
    }
    msy_free(&alloc, found, sizeof *found);
    msy_buf_fini(&pins);
    return has;
}

struct lookup_revision {
    const char *path, *name;
    char *version;
};

static meshsync_status lookup_translate(struct msy_wc_call *call, const void *arguments)
{
    const struct lookup_revision *wanted = arguments;
    const bool syncs = !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_OFFLINE);
    const char *name = wanted->name;
    meshsync_status status = msy_wc_open_path(call, wanted->path, false);
    if (status != MESHSYNC_OK || !msy_wc_name_is_git(call, name)) {
        return MESHSYNC_OK;
    }
    status = msy_wc_open_space(call, syncs ? MSY_WC_WRITES | MSY_WC_OR_READS : MSY_WC_READS);
    if (status == MESHSYNC_OK && syncs) {
        (void)msy_wc_sync(call); /* The command itself says if it cannot reach the others. */
    }
    status = status == MESHSYNC_OK ? msy_wc_name_translate(call, &name) : status;
    if (status == MESHSYNC_OK && name != wanted->name) {
        (void)snprintf(wanted->version, MSY_WC_NAME_BYTES, "%s", name);
    }
    return status;
}

meshsync_status msy_wc_lookup_revision(const char *path, const char *name,
                                       const meshsync_workcopy_options *options,
                                       char version[MSY_WC_NAME_BYTES], meshsync_error *error)
{
    static const struct msy_wc_command command = {"locate", MESHSYNC_WORKCOPY_OFFLINE,
                                                  lookup_translate};
    const struct lookup_revision wanted = {path, name, version};
    version[0] = '\0';
    return msy_wc_run(&command, &wanted, options, NULL, error);
}

static void lookup_add(void *user, const char *pin)
{
    struct lookup_search *search = user;
    if (msy_wc_lookup(pin, NULL, search->found, NULL) != MESHSYNC_OK) {
        return;
    }
    if (search->status == MESHSYNC_E_NOT_FOUND) {
        memcpy(search->node, search->found->node, PATH_MAX);
        search->status = MESHSYNC_OK;
    } else if (strcmp(search->node, search->found->node) != 0) {
        search->status = msy_fail(search->error, MESHSYNC_E_INVALID,
                                  "the paths here use different nodes, such as %.80s and %.80s",
                                  search->node, search->found->node);
    }
}

static int lookup_visit(void *search, int dir_fd, const char *name)
{
    char pin[NAME_MAX + sizeof MSY_WC_PIN_SUFFIX];
    (void)dir_fd;
    (void)snprintf(pin, sizeof pin, "%s" MSY_WC_PIN_SUFFIX, name);
    lookup_add(search, pin);
    return 0;
}

meshsync_status msy_wc_lookup_here(bool or_in_project, struct msy_wc_lookup *found,
                                   meshsync_error *error)
{
    struct msy_alloc alloc;
    struct lookup_search search = {
        .node = found->node, .error = error, .status = MESHSYNC_E_NOT_FOUND};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    search.found = msy_new(&alloc, sizeof *search.found);
    if (search.found == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    /* Records that cannot be read name no node. */
    (void)msy_fs_each(AT_FDCWD, MSY_WC_WORK_NAME, lookup_visit, &search);
    if (search.status == MESHSYNC_E_NOT_FOUND && or_in_project &&
        getcwd(found->path, PATH_MAX) != NULL) {
        msy_wc_project_each(&alloc, found->path, lookup_add, &search);
    }
    msy_free(&alloc, search.found, sizeof *search.found);
    return search.status;
}

bool msy_wc_work_tree_has_pins(void)
{
    struct msy_alloc alloc;
    struct msy_buf pins;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&pins, &alloc, MSY_WC_PINS_BYTES_MAX);
    char *here = msy_new(&alloc, PATH_MAX);
    /* The command reports a search that fails. */
    const bool has = here != NULL && getcwd(here, PATH_MAX) != NULL && msy_git_is_around(here) &&
                     (msy_wc_find_pins(false, &pins, NULL) != MESHSYNC_OK || pins.len > 0);
    msy_free(&alloc, here, PATH_MAX);
    msy_buf_fini(&pins);
    return has;
}
