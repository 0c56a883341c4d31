/* SPDX-License-Identifier: Apache-2.0 */
/* Ranks the paths of a project by how well a text names them. */
#include "workcopy/path_choice.h"

#include <stdio.h>

#include "workcopy/data_set.h"
#include "workcopy/manifest.h"
#include "workcopy/project_file.h"

/* Returns the length of a name that makes up whole components of the text, or else 0. */
static size_t choice_match(const struct msy_wc_path_choice *choice, const char *name)
{
    const size_t len = strlen(name), whole = strlen(choice->text);
    if (len > whole) {
        return 0;
    }
    const char *at = choice->text + (choice->at_end ? whole - len : 0);
    const bool is_delimited = len == whole || (choice->at_end ? at[-1] : at[len]) == '/';
    return is_delimited && strncmp(at, name, len) == 0 ? len : 0;
}

static void choice_rank(struct msy_wc_path_choice *choice, const char *path,
                        const struct msy_wc_candidate *candidate)
{
    char stem[MSY_WC_NAME_BYTES];
    const char *slash = strrchr(path, '/'), *last = slash != NULL ? slash + 1 : path;
    msy_wc_space_stem(last, stem);
    const char *const names[] = {stem, last, candidate->collection, path};
    if (choice->len == 0) {
        choice->best = *candidate;
    }
    for (uint32_t kind = 0; kind < sizeof names / sizeof *names; kind++) {
        const size_t len = choice_match(choice, names[kind]);
        if (len > choice->len || (len > 0 && len == choice->len && kind > choice->kind)) {
            choice->len = len;
            choice->kind = kind;
            choice->best = *candidate;
            choice->is_tied = false;
        } else if (len > 0 && len == choice->len && kind == choice->kind &&
                   !MSY_WC_SAME_DATA(candidate, &choice->best)) {
            choice->rival = *candidate;
            choice->is_tied = true;
        }
    }
}

meshsync_status msy_wc_path_choose(struct msy_wc_call *call, const char *project,
                                   struct msy_wc_path_choice *choice)
{
    struct msy_data_set set;
    struct msy_wc_candidate candidate = {.project = ""};
    const uint8_t *id = meshsync_space_id(call->space);
    if (id == NULL) { /* It was erased meanwhile. */
        return MESHSYNC_OK;
    }
    memcpy(candidate.space, id, sizeof candidate.space);
    (void)snprintf(candidate.project, sizeof candidate.project, "%s", project);
    meshsync_status status = msy_data_set_open(call->space, &set, call->error);
    while (status == MESHSYNC_OK &&
           (status = msy_data_set_next(&set, call->error)) == MESHSYNC_OK) {
        memcpy(call->collection, set.collection, sizeof set.collection);
        memcpy(candidate.collection, set.collection, sizeof set.collection);
        status = msy_wc_project_path(call, call->scratch);
        (void)msy_wc_show(call->scratch, candidate.shown);
        choice_rank(choice, call->scratch, &candidate);
    }
    call->collection[0] = '\0';
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
