/* SPDX-License-Identifier: Apache-2.0 */
/* meshsync_workcopy_project_create(): orders its steps so that a repeat completes them. */
#include <errno.h>

#include "fs/fs.h"
#include "workcopy/manifest.h"
#include "workcopy/new_space.h"
#include "workcopy/project_file.h"
#include "workcopy/recovery_file.h"
#include "workcopy/report.h"
#include "workcopy/session.h"
#include "workcopy/storage.h"

/* The file names the space, or else the record of an attempt that did not get to write it. Leaves
 * call->space NULL if there is none yet. */
static meshsync_status founding_open(struct msy_wc_call *call, bool has_file)
{
    char node[MSY_WC_SHOWN_BYTES];
    meshsync_status status =
        msy_wc_open_node(call, MSY_WC_WRITES | (has_file ? 0 : MSY_WC_CREATES));
    if (status == MESHSYNC_OK) {
        status = msy_wc_find_space(call, has_file ? call->pin.space : call->record.state.space,
                                   &call->space);
    }
    /* Somebody who has deleted the file may want to leave the former team behind. */
    if (!has_file && call->space != NULL && !msy_wc_space_is_abandoned(call->space)) {
        call->space = NULL;
    }
    if (has_file && call->space == NULL &&
        (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND)) {
        return msy_fail(call->error, MESHSYNC_E_EXISTS,
                        "this repository has a project, which the node in %s has not joined; clone "
                        "its ticket, or delete " MSY_WC_PROJECT_NAME " to start another one",
                        msy_wc_show(call->directory, node));
    }
    return status;
}

static meshsync_status founding_create(struct msy_wc_call *call)
{
    const char *name = strrchr(call->place.parent, '/') + 1;
    char stem[MSY_WC_NAME_BYTES];
    const struct msy_wc_new_space wanted = {.path = call->place.path, .stem = stem, .push = call};
    msy_wc_space_stem(name, stem);
    const meshsync_status status =
        msy_wc_create_space(call->node, &wanted, &call->space, call->error);
    return status == MESHSYNC_OK ? msy_wc_manifest_ensure(call, name) : status;
}

/* The file must not direct `to` at any other space of the node. */
static meshsync_status founding_check(struct msy_wc_call *call)
{
    struct msy_wc_manifest manifest;
    meshsync_status status = call->options.to != NULL ? msy_wc_sync(call) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? msy_wc_manifest_read(call, &manifest) : status;
    return status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && !manifest.is_project)
               ? msy_fail(call->error, MESHSYNC_E_INVALID,
                          MSY_WC_PROJECT_NAME " names no project that this node has received; "
                                              "restore it from Git, or repeat the clone")
               : status;
}

static meshsync_status founding_write(struct msy_wc_call *call)
{
    struct msy_buf text;
    memcpy(call->pin.space, call->record.state.space, sizeof call->pin.space);
    msy_wc_storage_pin(call);
    msy_buf_init(&text, call->alloc, MSY_WC_PIN_BYTES_MAX);
    const int failure = msy_wc_project_format(&call->pin, &text) != MESHSYNC_OK
                            ? ENOMEM
                            : msy_wc_write_file(call->place.parent_fd, MSY_WC_PROJECT_NAME,
                                                MSY_WC_WORK_NAME "/" MSY_WC_PROJECT_NAME "/new",
                                                msy_buf_bytes(&text));
    msy_buf_fini(&text);
    return failure == 0 ? MESHSYNC_OK
                        : msy_fs_fail(MSY_WC_PROJECT_NAME, failure, "writing it", call->error);
}

static meshsync_status founding_run(struct msy_wc_call *call, const void *directory)
{
    meshsync_status status = msy_wc_project_open(call, directory, true);
    const bool has_file = call->pin_error.status == MESHSYNC_OK;
    status = status == MESHSYNC_OK ? msy_wc_storage_check_target(call) : status;
    status = status == MESHSYNC_OK ? founding_open(call, has_file) : status;
    if (status == MESHSYNC_OK) {
        status = call->space == NULL ? founding_create(call) : founding_check(call);
    }
    status = status == MESHSYNC_OK ? msy_wc_project_remember(call) : status;
    if (status == MESHSYNC_OK && call->options.to != NULL) {
        status = msy_wc_storage_attach(call);
        status = status == MESHSYNC_OK ? msy_wc_storage_announce(call) : status;
        msy_wc_announce(call);
    }
    if (status != MESHSYNC_OK || (has_file && call->options.to == NULL)) {
        return status;
    }
    status = founding_write(call);
    call->report->created = status == MESHSYNC_OK && !has_file;
    if (call->report->created != 0 && msy_wc_recovery_find(call->space, call->scratch)) {
        msy_wc_note_recovery_file(call, call->scratch);
    }
    return status;
}

meshsync_status meshsync_workcopy_project_create(const char *directory,
                                                 const meshsync_workcopy_options *options,
                                                 meshsync_workcopy_report **report,
                                                 meshsync_error *error)
{
    static const struct msy_wc_command command = {"project create", MSY_WC_TAKES_TO, founding_run};
    return msy_wc_run(&command, directory != NULL ? directory : ".", options, report, error);
}
