/* SPDX-License-Identifier: Apache-2.0 */
/* meshsync_workcopy_clone(): joins with a ticket or opens a read key, and then pulls. */
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "bucket/bucket.h"
#include "node/git_ignore.h"
#include "secure/ticket_format.h"
#include "workcopy/all_pins.h"
#include "workcopy/new_space.h"
#include "workcopy/path_choice.h"
#include "workcopy/project_file.h"
#include "workcopy/pull.h"
#include "workcopy/report.h"
#include "workcopy/session.h"
#include "workcopy/summary.h"

struct clone_arguments {
    const char *ticket, *path;
    char *learned;        /* Receives the default path if another command has locked it. */
    struct msy_buf *pins; /* Receives those of a project, which remain to be pulled. */
};

struct clone {
    struct msy_wc_call *call;
    struct msy_ticket ticket; /* Of a read key, only the space is set. */
    struct msy_wc_manifest manifest;
    struct msy_wc_place place; /* These two serve the search for a pin. */
    struct msy_wc_pin pin;
    char path[PATH_MAX];
    char *learned;
    struct msy_buf *pins;
    bool has_sought, has_opened; /* The search for a pin, and the opening of the path, are done. */
    meshsync_error failure;      /* Of those steps. */
    bool has_joined;             /* True if this call has made the node join. */
};

static bool clone_has_pin(struct clone *clone, const char *path, bool must_be_tracked)
{
    struct msy_wc_place *place = &clone->place;
    const bool has = msy_wc_place_open(place, clone->call->alloc, path, NULL) == MESHSYNC_OK &&
                     msy_wc_pin_read(place, &clone->pin, NULL) == MESHSYNC_OK &&
                     memcmp(clone->pin.space, clone->ticket.space, sizeof clone->pin.space) == 0 &&
                     (!must_be_tracked || msy_git_tracks_path(place->parent, place->pin_name));
    msy_wc_place_close(place);
    if (has) {
        (void)snprintf(clone->path, sizeof clone->path, "%s", path);
    }
    return has;
}

/* Sets clone->path if this is the path itself, if it is here, or if Git has brought its pin. */
static meshsync_status clone_find_pin(struct clone *clone)
{
    struct msy_buf paths;
    const bool is_in_git = getcwd(clone->path, PATH_MAX) != NULL && msy_git_is_around(clone->path);
    clone->path[0] = '\0';
    const char *name = clone->ticket.name;
    if (clone_has_pin(clone, ".", false) ||
        (name[0] != '.' && strchr(name, '/') == NULL && clone_has_pin(clone, name, false)) ||
        !is_in_git) {
        return MESHSYNC_OK;
    }
    msy_buf_init(&paths, clone->call->alloc, MSY_WC_PINS_BYTES_MAX);
    const meshsync_status status = msy_wc_pin_find_all(".", &paths, clone->call->error);
    for (size_t at = 0; at < paths.len && !clone_has_pin(clone, (char *)paths.data + at, true);) {
        at += strlen((char *)paths.data + at) + 1;
    }
    msy_buf_fini(&paths);
    return status;
}

static void clone_begin_pin(struct clone *clone)
{
    struct msy_wc_pin *pin = &clone->call->pin;
    if (memcmp(pin->space, clone->ticket.space, sizeof pin->space) != 0) {
        pin->collection[0] = clone->call->collection[0] = '\0';
    }
    memcpy(pin->space, clone->ticket.space, sizeof pin->space);
    for (uint32_t i = 0; i < clone->ticket.addresses_count; i++) {
        if (strcmp(clone->ticket.addresses[i], clone->ticket.relay_address) != 0) {
            (void)msy_wc_pin_add_address(pin, clone->ticket.addresses[i]);
        }
    }
}

static meshsync_status clone_open_path(struct clone *clone)
{
    struct msy_wc_call *call = clone->call;
    for (char *slash = strchr(clone->path + 1, '/');
         slash != NULL && slash[strspn(slash, "/")] != '\0'; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        (void)mkdir(clone->path, 0777); /* Opening the path reports a failure. */
        *slash = '/';
    }
    const meshsync_status status = msy_wc_open_path(call, clone->path, true);
    if (status == MESHSYNC_OK && call->pin_error.status == MESHSYNC_E_NOT_FOUND) {
        clone_begin_pin(clone);
    }
    if (status == MESHSYNC_OK &&
        memcmp(call->pin.space, clone->ticket.space, sizeof call->pin.space) != 0) {
        return msy_fail(call->error, MESHSYNC_E_EXISTS,
                        "'%s.mesh' pins other data than this ticket shares; name another path",
                        call->shown);
    }
    return status;
}

static meshsync_status clone_join(struct clone *clone, const char *text)
{
    static const meshsync_content_rule ask = {.size = sizeof ask, .want = MESHSYNC_WANT_ASK};
    struct msy_wc_call *call = clone->call;
    meshsync_space_info info = {.size = sizeof info};
    char name[MSY_WC_NAME_BYTES];
    meshsync_space *known = NULL;
    meshsync_status status = msy_wc_find_space(call, clone->ticket.space, &known);
    status = known != NULL ? meshsync_space_get_info(known, &info, call->error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_wc_space_name(call->node, clone->ticket.name, name);
    status = meshsync_space_join(call->node, text, known != NULL ? NULL : name, &call->space,
                                 call->error);
    clone->has_joined = known == NULL && status == MESHSYNC_OK;
    /* Another clone may be running. */
    if (msy_wc_find_space(call, clone->ticket.space, &known) != MESHSYNC_OK) {
        return call->error->status;
    }
    /* A device that has joined needs only the addresses, so the ticket may have expired. */
    if (known != NULL && info.left == 0 &&
        (status == MESHSYNC_E_EXISTS || status == MESHSYNC_E_INVALID)) {
        call->space = known;
        status = MESHSYNC_OK;
        for (uint32_t i = 0; status == MESHSYNC_OK && i < clone->ticket.addresses_count; i++) {
            if (strcmp(clone->ticket.addresses[i], clone->ticket.relay_address) != 0) {
                status = meshsync_peer_add(call->node, clone->ticket.addresses[i], call->error);
            }
        }
        if (info.joined != 0 && (clone->ticket.role & ~info.rights & MESHSYNC_ACTION_WRITE) != 0) {
            msy_wc_note(call, "this device stays a reader; the sharer can change that by granting "
                              "it the role pusher");
        }
    }
    /* No data has arrived yet if an earlier clone was killed here. */
    if (status == MESHSYNC_OK &&
        (info.joined == 0 ||
         msy_wc_manifest_read(call, &clone->manifest) == MESHSYNC_E_NOT_FOUND)) {
        status = meshsync_content_set_rules(call->space, &ask, 1, call->error);
    }
    return status;
}

/* Opens the path if the user or a pin names it. */
static meshsync_status clone_open_known(struct clone *clone)
{
    if (clone->has_sought) {
        return MESHSYNC_OK;
    }
    clone->has_sought = true;
    const meshsync_status status = clone->path[0] == '\0' ? clone_find_pin(clone) : MESHSYNC_OK;
    clone->has_opened = clone->path[0] != '\0';
    clone_begin_pin(clone);
    return status == MESHSYNC_OK && clone->has_opened ? clone_open_path(clone) : status;
}

/* Otherwise the path gets the name that the sharer gave it. */
static meshsync_status clone_open_default(struct clone *clone, const char *name)
{
    const struct msy_wc_place *place = &clone->call->place;
    if (clone->has_opened) {
        return MESHSYNC_OK;
    }
    clone->has_opened = true;
    (void)snprintf(clone->path, PATH_MAX, "%s" MSY_WC_PIN_SUFFIX, name);
    const meshsync_status status = clone_open_path(clone);
    if (status == MESHSYNC_E_BUSY) {
        memcpy(clone->learned, place->pin_name, sizeof place->pin_name);
    }
    return status;
}

/* A pin that came with a project selects the data for its code. An earlier clone's does not. */
static const char *clone_target(const struct msy_wc_call *call)
{
    const bool follows_pin = call->pin_error.status != MESHSYNC_E_NOT_FOUND &&
                             (call->record.state.base.name[0] == '\0' ||
                              msy_git_tracks_path(call->place.parent, call->place.pin_name));
    return call->options.at != NULL || follows_pin ? call->options.at : MSY_WC_MAIN;
}

static meshsync_status clone_pull(struct clone *clone)
{
    struct msy_wc_call *call = clone->call;
    const char *at = clone_target(call);
    return at == call->options.at || strcmp(clone->manifest.format, MSY_WC_FORMAT) == 0
               ? msy_wc_pull_to(call, &clone->manifest, at)
               : msy_fail(call->error, MESHSYNC_E_INVALID,
                          "this ticket is for a live share; choose one of its tags with `at`");
}

static meshsync_status clone_learn_space(struct clone *clone)
{
    meshsync_space_info info = {.size = sizeof info};
    const meshsync_status status =
        meshsync_space_get_info(clone->call->space, &info, clone->call->error);
    memcpy(clone->ticket.space, info.id, sizeof info.id);
    return status;
}

static meshsync_status clone_use_summary(struct msy_wc_call *call, struct msy_wc_summarized *found)
{
    struct clone *clone = call->shortcut_user;
    meshsync_status status = clone_learn_space(clone);
    status = status == MESHSYNC_OK ? clone_open_known(clone) : status;
    if (status == MESHSYNC_OK && found->manifest.is_project && call->collection[0] == '\0') {
        return MESHSYNC_E_END;
    }
    if (status == MESHSYNC_OK && found->is_vouched) {
        status = clone_open_default(clone, found->manifest.name);
    }
    if (status != MESHSYNC_OK) { /* The log would not help, so this ends the opening of the key. */
        clone->failure = *call->error;
        clone->failure.status = status;
        return MESHSYNC_OK;
    }
    return clone->has_opened ? msy_wc_pull_summarized(call, found, clone_target(call))
                             : MESHSYNC_E_END;
}

static meshsync_status clone_shortcut(void *call, const char *url, meshsync_error *error)
{
    return msy_wc_pull_shortcut(call, url, clone_use_summary, error);
}

static meshsync_status clone_open_key(struct clone *clone, const char *text)
{
    struct msy_wc_call *call = clone->call;
    call->shortcut = clone_shortcut;
    call->shortcut_user = clone;
    const meshsync_status status = msy_wc_open_key(call, text, NULL);
    if (clone->failure.status != MESHSYNC_OK) {
        *call->error = clone->failure;
        return clone->failure.status;
    }
    return status == MESHSYNC_OK ? clone_learn_space(clone) : status;
}

/* True if the path or the version was refused before anything was written. With a pin, the path
 * belongs to the space all the same, and its changes can be pushed. */
static bool clone_is_refused(const struct clone *clone, meshsync_status status)
{
    const struct msy_wc_call *call = clone->call;
    return status == MESHSYNC_E_EXISTS ||
           (call->pin_error.status == MESHSYNC_E_NOT_FOUND &&
            call->record.state.pulling.name[0] == '\0' &&
            (status == MESHSYNC_E_CONFLICT || status == MESHSYNC_E_INVALID ||
             (status == MESHSYNC_E_NOT_FOUND && call->options.at != NULL)));
}

/* ---- Projects ---- */

/* Lists the pins of the ticket's project that are here. Sets *has_file if .meshproject names it. */
static meshsync_status clone_find_project(struct clone *clone, bool *has_file)
{
    struct msy_wc_call *call = clone->call;
    struct msy_buf *pins = clone->pins;
    *has_file = getcwd(call->scratch, PATH_MAX) != NULL &&
                msy_wc_project_read(call->alloc, call->scratch, &clone->pin, NULL) == MESHSYNC_OK &&
                memcmp(clone->pin.space, clone->ticket.space, sizeof clone->pin.space) == 0;
    const meshsync_status status = msy_wc_find_pins(false, pins, call->error);
    const size_t end = status == MESHSYNC_OK ? pins->len : 0;
    pins->len = 0;
    for (size_t at = 0, size = 0; at < end; at += size) {
        const char *pin = (const char *)pins->data + at;
        size = strlen(pin) + 1;
        memset(&clone->pin, 0, sizeof clone->pin);
        const meshsync_status read =
            msy_wc_place_open(&clone->place, call->alloc, pin, NULL) == MESHSYNC_OK
                ? msy_wc_pin_read(&clone->place, &clone->pin, NULL)
                : MESHSYNC_E_INVALID;
        msy_wc_place_close(&clone->place);
        /* A damaged pin may be the project's, so its pull must report it. */
        if (read == MESHSYNC_OK || read == MESHSYNC_E_CONFLICT
                ? clone->pin.collection[0] != '\0' &&
                      memcmp(clone->pin.space, clone->ticket.space, sizeof clone->pin.space) == 0
                : *has_file) {
            memmove(pins->data + pins->len, pin, size);
            pins->len += size;
        }
    }
    return status;
}

static meshsync_status clone_join_project(struct clone *clone, const char *text, bool has_file)
{
    struct msy_wc_call *call = clone->call;
    meshsync_status status = has_file
                                 ? msy_wc_project_open(call, ".", true)
                                 : msy_wc_open_path(call, (const char *)clone->pins->data, true);
    clone_begin_pin(clone);
    status =
        status == MESHSYNC_OK ? msy_wc_open_node(call, MSY_WC_WRITES | MSY_WC_CREATES) : status;
    status = status == MESHSYNC_OK ? clone_join(clone, text) : status;
    status = status == MESHSYNC_OK && has_file ? msy_wc_project_remember(call) : status;
    return status == MESHSYNC_OK ? msy_wc_pull_begin(call, &clone->manifest) : status;
}

/* Without a pin, the destination's name selects a path of the project. */
static meshsync_status clone_choose_path(struct clone *clone)
{
    struct msy_wc_call *call = clone->call;
    struct msy_wc_path_choice choice = {.text = call->place.path, .at_end = true};
    const meshsync_status status = msy_wc_path_choose(call, "", &choice);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (choice.len == 0 || choice.is_tied) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "this is a project with several paths; clone it in its Git checkout "
                        "without a path%s%s",
                        choice.best.shown[0] != '\0' ? ", or name one of them, such as " : "",
                        choice.best.shown);
    }
    memcpy(call->pin.collection, choice.best.collection, sizeof call->collection);
    memcpy(call->collection, choice.best.collection, sizeof call->collection);
    return msy_wc_manifest_read(call, &clone->manifest);
}

static meshsync_status clone_work(struct clone *clone, const char *text)
{
    struct msy_wc_call *call = clone->call;
    const bool is_key = strncmp(text, "msk", 3) == 0;
    bool has_file = false;
    meshsync_status status =
        is_key ? MESHSYNC_OK : msy_ticket_decode(text, strlen(text), &clone->ticket, call->error);
    /* Opening the key explains what is wrong with it. */
    if (status == MESHSYNC_OK && clone->path[0] == '\0' &&
        (!is_key || msy_read_key_decode(text, strcspn(text, MSY_KEY_SEPARATORS), &clone->ticket,
                                        NULL) == MESHSYNC_OK)) {
        status = clone_find_project(clone, &has_file);
    }
    if (status == MESHSYNC_OK && !is_key && (has_file || clone->pins->len > 0)) {
        return clone_join_project(clone, text, has_file);
    }
    if (status != MESHSYNC_OK || clone->pins->len > 0) {
        return status;
    }
    if (is_key) {
        msy_ticket_wipe(&clone->ticket);
        status = clone_open_key(clone, text);
    }
    if (call->key.took_shortcut) {
        return status;
    }
    status = status == MESHSYNC_OK ? clone_open_known(clone) : status;
    if (status == MESHSYNC_OK && !is_key) {
        status = msy_wc_open_node(call, MSY_WC_WRITES | MSY_WC_CREATES);
        status = status == MESHSYNC_OK ? clone_join(clone, text) : status;
    }
    status = status == MESHSYNC_OK ? msy_wc_pull_begin(call, &clone->manifest) : status;
    if (status == MESHSYNC_OK && clone->manifest.is_project && call->collection[0] == '\0' &&
        call->pin_error.status == MESHSYNC_E_NOT_FOUND) {
        status = clone_choose_path(clone);
    }
    status = status == MESHSYNC_OK ? clone_open_default(clone, clone->manifest.name) : status;
    return status == MESHSYNC_OK ? clone_pull(clone) : status;
}

static meshsync_status clone_run(struct msy_wc_call *call, const void *arguments)
{
    const struct clone_arguments *given = arguments;
    if (given->ticket == NULL ||
        (given->path != NULL && (given->path[0] == '\0' || strlen(given->path) >= PATH_MAX))) {
        return msy_fail(call->error, MESHSYNC_E_INVALID, "%s",
                        given->ticket == NULL ? "ticket is NULL" : "the path is empty or too long");
    }
    if (msy_bucket_is_no_path(given->path)) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "a clone needs a local path, not an s3:// URL");
    }
    struct clone *clone = msy_new(call->alloc, sizeof *clone);
    if (clone == NULL) {
        return msy_wc_no_memory(call);
    }
    clone->call = call;
    clone->learned = given->learned;
    clone->pins = given->pins;
    (void)snprintf(clone->path, PATH_MAX, "%s", given->path != NULL ? given->path : "");
    const meshsync_status status = clone_work(clone, given->ticket);
    if (clone->has_joined && clone_is_refused(clone, status) && msy_wc_undo_join(call->space)) {
        call->space = NULL;
    }
    msy_ticket_wipe(&clone->ticket);
    msy_free(call->alloc, clone, sizeof *clone);
    return status;
}

/* Each pull uses the key, or the node that has just joined. */
static meshsync_status clone_pull_pins(const struct clone_arguments *given,
                                       const meshsync_workcopy_options *options,
                                       meshsync_workcopy_report **report, meshsync_error *error)
{
    meshsync_workcopy_options full = {.size = sizeof full};
    struct msy_alloc *alloc = given->pins->alloc;
    char *directory = msy_new(alloc, PATH_MAX); /* The first pull replaces the report. */
    if (directory == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = msy_wc_read_options(&msy_wc_pull_command, options, &full, error);
    (void)snprintf(directory, PATH_MAX, "%s", (*report)->directory);
    full.size = sizeof full;
    full.directory = full.node == NULL && directory[0] != '\0' ? directory : full.directory;
    full.key = (*report)->space[0] == '\0' ? given->ticket : "";
    if (status == MESHSYNC_OK) {
        status = msy_wc_run_each(&msy_wc_pull_command, given->pins, &full, report, error);
    }
    msy_free(alloc, directory, PATH_MAX);
    return status;
}

meshsync_status meshsync_workcopy_clone(const char *ticket, const char *path,
                                        const meshsync_workcopy_options *options,
                                        meshsync_workcopy_report **report, meshsync_error *error)
{
    static const struct msy_wc_command command = {
        "clone", MSY_WC_PULL_TAKES & ~MESHSYNC_WORKCOPY_FETCH, clone_run};
    meshsync_workcopy_report *first = NULL;
    char learned[NAME_MAX + 1] = "";
    struct msy_alloc alloc;
    struct msy_buf pins;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&pins, &alloc, MSY_WC_PINS_BYTES_MAX);
    struct clone_arguments given = {ticket, path, learned, &pins};
    meshsync_status status = msy_wc_run(&command, &given, options, &first, error);
    if (learned[0] != '\0') {
        /* That command may be waiting for the node, so the path's lock must come first. */
        meshsync_workcopy_report_free(first);
        given.path = learned;
        status = msy_wc_run(&command, &given, options, &first, error);
    }
    status = status == MESHSYNC_OK && pins.len > 0 ? clone_pull_pins(&given, options, &first, error)
                                                   : status;
    msy_buf_fini(&pins);
    if (report != NULL) {
        *report = first;
    } else {
        meshsync_workcopy_report_free(first);
    }
    return status;
}
