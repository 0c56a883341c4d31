/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of a push in Git: the pin is the parent, and the branch decides on "main". */
#include <stdio.h>

#include "base/internal_collections.h"
#include "node/git_ignore.h"
#include "node/git_run.h"
#include "workcopy/merge.h"
#include "workcopy/push.h"
#include "workcopy/report.h"

#define BRANCH_KEY "branch" /* One for all paths of a project. */
#define BRANCH_LOCAL "refs/heads/"
#define BRANCH_ORIGIN "refs/remotes/origin/"
#define MAIN_OWN_NAME "pushed" /* In .meshwork/NAME: the last version created here as "main". */
#define MAIN_HISTORY_LIMIT "--max-count=1000"
enum { BRANCH_ANSWER_BYTES_MAX = 65536, MAIN_HISTORY_BYTES_MAX = 1 << 25 };

/* ---- The branch ---- */

/* Gets the branch for which a symbolic reference stands, or "". */
static meshsync_status branch_follow(struct msy_wc_call *call, const char *reference,
                                     const char *prefix, struct msy_buf *answer, char *name)
{
    const meshsync_status status = msy_git_ask(
        call->place.parent, MSY_GIT_ARGS("symbolic-ref", "-q", reference), answer, call->error);
    const char *target = status == MESHSYNC_OK ? (const char *)answer->data : "";
    const size_t skip = strlen(prefix);
    (void)snprintf(name, MSY_WC_BRANCH_BYTES, "%s",
                   strncmp(target, prefix, skip) == 0 ? target + skip : "");
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Returns E_NOT_FOUND if a branch was renamed or deleted. A job's clone often has only one branch,
 * which says nothing about the others. */
static meshsync_status branch_may_exist(struct msy_wc_call *call, const char *name,
                                        struct msy_buf *answer)
{
    const char *directory = call->place.parent;
    char patterns[2][sizeof BRANCH_ORIGIN + MSY_WC_BRANCH_BYTES];
    (void)snprintf(patterns[0], sizeof patterns[0], BRANCH_LOCAL "%s", name);
    (void)snprintf(patterns[1], sizeof patterns[1], "refs/remotes/*/%s", name);
    meshsync_status status =
        msy_git_ask(directory, MSY_GIT_ARGS("for-each-ref", "--count=1", patterns[0], patterns[1]),
                    answer, call->error);
    if (status != MESHSYNC_OK || answer->len > 0) {
        return status;
    }
    status = msy_git_ask(directory, MSY_GIT_ARGS("rev-parse", "--is-shallow-repository"), answer,
                         call->error);
    if (status != MESHSYNC_OK || strcmp((const char *)answer->data, "true") == 0) {
        return status;
    }
    return msy_git_ask(directory,
                       MSY_GIT_ARGS("config", "--get-regexp", "^remote\\..*\\.fetch$", "^[^*]*$"),
                       answer, call->error);
}

/* The default branch is origin's, or else the recorded one, or else the current one. */
meshsync_status msy_wc_branches_find(struct msy_wc_call *call, struct msy_buf *answer,
                                     struct msy_wc_branches *is)
{
    meshsync_status status = branch_follow(call, "HEAD", BRANCH_LOCAL, answer, is->current);
    if (status == MESHSYNC_OK) {
        status = branch_follow(call, BRANCH_ORIGIN "HEAD", BRANCH_ORIGIN, answer, is->main);
    }
    if (status == MESHSYNC_OK && call->space != NULL) {
        status = msy_wc_setting_get(call, "", BRANCH_KEY, is->recorded, sizeof is->recorded);
    }
    if (status != MESHSYNC_OK || is->main[0] != '\0') {
        return status;
    }
    if (is->recorded[0] == '\0') {
        status = MESHSYNC_E_NOT_FOUND;
    } else if (strcmp(is->recorded, is->current) != 0) {
        status = branch_may_exist(call, is->recorded, answer);
    }
    memcpy(is->main, status == MESHSYNC_E_NOT_FOUND ? is->current : is->recorded, sizeof is->main);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_wc_push_ask_git(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    const struct msy_wc_place *place = &call->place;
    const struct msy_wc_branches *is = &push->branches;
    const bool has_pin = call->pin_error.status != MESHSYNC_E_NOT_FOUND;
    /* Another branch may have pushed the same path of a project, which is no reason to refuse. */
    const bool is_in_project = call->collection[0] != '\0';
    struct msy_buf answer;
    push->follows_git = place->is_in_git && is_in_project;
    if (!place->is_in_git || push->version.is_detached) {
        push->follows_git |= place->is_in_git && has_pin;
        return MESHSYNC_OK;
    }
    msy_buf_init(&answer, call->alloc, BRANCH_ANSWER_BYTES_MAX);
    meshsync_status status =
        has_pin && !is_in_project
            ? msy_git_tracks(place->parent, place->pin_name, &push->follows_git, call->error)
            : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? msy_wc_branches_find(call, &answer, &push->branches) : status;
    msy_buf_fini(&answer);
    if (status != MESHSYNC_OK && (has_pin || is_in_project)) {
        msy_wc_note(call, "only Git knows whether this push should move main; with `detach`, it "
                          "leaves main alone and does not ask");
        return status;
    }
    push->version.is_detached = push->version.is_on_branch =
        push->follows_git && push->heads.count > 0 &&
        (is->current[0] == '\0' || strcmp(is->current, is->main) != 0);
    return status == MESHSYNC_E_CANCELLED || status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
}

meshsync_status msy_wc_push_setting(struct msy_wc_call *call, const char *collection,
                                    const char *name, meshsync_value value,
                                    const meshsync_condition *condition)
{
    char stored[MSY_WC_NAME_BYTES];
    (void)msy_wc_qualify(collection, name, stored);
    const meshsync_bytes key = msy_key_name(stored);
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(call->space, &txn, call->error);
    status =
        status == MESHSYNC_OK ? meshsync_txn_set_ttl(txn, MESHSYNC_TTL_NONE, call->error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_put(txn, MSY_VERSIONS_COLLECTION, &(meshsync_path){&key, 1}, &value,
                                  condition, call->error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, NULL, call->error);
}

meshsync_status msy_wc_push_record_branch(struct msy_wc_push *push)
{
    const struct msy_wc_branches *is = &push->branches;
    return push->version.is_detached || is->main[0] == '\0' || strcmp(is->main, is->recorded) == 0
               ? MESHSYNC_OK
               : msy_wc_push_setting(push->call, "", BRANCH_KEY,
                                     meshsync_value_bytes(is->main, strlen(is->main)), NULL);
}

/* The alias comes first, because it overrides a single head. */
meshsync_status msy_wc_push_move_main(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    const struct msy_wc_heads *heads = &push->heads;
    const char *id = push->base.ref.name;
    const meshsync_condition seen = {{heads->context, heads->context_len},
                                     .kind = MESHSYNC_WITH_CONTEXT};
    if (push->version.is_detached || (strcmp(heads->main, id) == 0 && msy_wc_is_head(heads, id))) {
        return MESHSYNC_OK;
    }
    char alias[MSY_WC_NAME_BYTES];
    (void)msy_wc_qualify(call->collection, MSY_WC_MAIN, alias);
    const meshsync_status status =
        meshsync_tag_alias_anyway(call->space, alias, id, NULL, call->error);
    return status == MESHSYNC_OK
               ? msy_wc_push_setting(call, call->collection, MSY_WC_HEAD_KEY,
                                     meshsync_value_string(id), seen.context.len > 0 ? &seen : NULL)
               : status;
}

/* ---- Stale checkouts ---- */

/* What a checkout can know of the versions that were "main". Each buffer is a text with ids. */
struct main_evidence {
    struct msy_buf history;  /* The pin in the latest commits that changed it. */
    struct msy_buf accepted; /* The pin that the team has, as of the last fetch. */
    struct msy_buf own;
};

static bool main_is_in(const struct msy_buf *text, const char *id)
{
    return id[0] != '\0' && text->len > 0 && memmem(text->data, text->len, id, strlen(id)) != NULL;
}

/* What Git lacks, as in a shallow or partial clone, is no evidence, and no failure either. */
static meshsync_status main_if_fatal(struct msy_wc_call *call, meshsync_status status)
{
    return status == MESHSYNC_E_NO_MEMORY ? msy_wc_no_memory(call) : msy_wc_tick(call);
}

static meshsync_status main_read_history(struct msy_wc_call *call, const char *commit,
                                         struct msy_buf *out)
{
    const char *name = call->place.pin_name;
    struct msy_buf input;
    msy_buf_init(&input, call->alloc, MAIN_HISTORY_BYTES_MAX);
    struct msy_git_command command = {.directory = call->place.parent,
                                      .args = MSY_GIT_ARGS("--literal-pathspecs", "rev-list",
                                                           MAIN_HISTORY_LIMIT, "--full-history",
                                                           commit, "--", name)};
    meshsync_status status = msy_git_run(&command, out, NULL);
    for (size_t i = 0; status == MESHSYNC_OK && i < out->len; i++) {
        if (out->data[i] == '\n') {
            (void)msy_buf_append(&input, ":./", strlen(":./"));
            (void)msy_buf_append(&input, name, strlen(name));
        }
        status = msy_buf_append_u8(&input, out->data[i]);
    }
    command.args = MSY_GIT_ARGS("cat-file", "--batch");
    command.input = msy_buf_bytes(&input);
    status = status == MESHSYNC_OK ? msy_git_run(&command, out, NULL) : status;
    msy_buf_fini(&input);
    return main_if_fatal(call, status);
}

static meshsync_status main_gather(struct msy_wc_push *push, const char *sent,
                                   struct main_evidence *has)
{
    struct msy_wc_call *call = push->call;
    const struct msy_wc_place *place = &call->place;
    char origin[sizeof BRANCH_ORIGIN + MSY_WC_BRANCH_BYTES];
    (void)snprintf(origin, sizeof origin, BRANCH_ORIGIN "%s", push->branches.main);
    const char *commit = sent != NULL ? sent : "HEAD";
    const bool has_origin =
        sent == NULL &&
        msy_git_ask(place->parent, MSY_GIT_ARGS("rev-parse", "-q", "--verify", origin),
                    &has->accepted, NULL) == MESHSYNC_OK;
    const meshsync_status status =
        main_if_fatal(call, msy_git_read_file(place->parent, has_origin ? origin : commit,
                                              place->pin_name, &has->accepted, NULL));
    (void)msy_wc_read_file(call->record.dir_fd, MAIN_OWN_NAME, &has->own);
    return status == MESHSYNC_OK ? main_read_history(call, commit, &has->history) : status;
}

/* Git has gone past `id`, or this working copy has abandoned it. If somebody else has, that shows
 * only when the team accepts a later version. Otherwise `id` would stay "main" forever. */
static bool main_is_outdated(struct msy_wc_push *push, const struct main_evidence *has,
                             const char *id)
{
    return main_is_in(&has->history, id) ||
           (main_is_in(&has->own, id) && !main_is_in(&has->accepted, id)) ||
           (main_is_in(&has->accepted, push->base.ref.name) &&
            msy_wc_version_get(push->call, id, &push->parent) == MESHSYNC_OK &&
            push->parent.hlc < push->base.hlc);
}

meshsync_status msy_wc_push_spare_main(struct msy_wc_push *push, const char *const *ours,
                                       size_t ours_count, const char *sent)
{
    struct msy_wc_call *call = push->call;
    const struct msy_wc_heads *heads = &push->heads;
    const struct msy_wc_branches *is = &push->branches;
    char ancestor[MSY_WC_ID_BYTES];
    meshsync_status status = MESHSYNC_OK;
    if (!push->follows_git || push->version.is_detached || heads->count == 0 ||
        msy_wc_has_flag(call, MESHSYNC_WORKCOPY_FORCE) ||
        (is->recorded[0] != '\0' && strcmp(is->recorded, is->main) != 0)) {
        return status; /* In the last case, "main" came from a former default branch. */
    }
    bool may_move = false;
    for (uint32_t i = 0; status == MESHSYNC_OK && !may_move && i < heads->count; i++) {
        const char *id = heads->count == 1 ? heads->main : heads->ids[i];
        status = msy_wc_ancestor(call, ours, ours_count, id, ancestor);
        may_move = strcmp(ancestor, id) == 0;
    }
    if (status != MESHSYNC_OK || may_move) {
        return status;
    }
    struct main_evidence has;
    msy_buf_init(&has.history, call->alloc, MAIN_HISTORY_BYTES_MAX);
    msy_buf_init(&has.accepted, call->alloc, MSY_WC_PIN_BYTES_MAX + 1);
    msy_buf_init(&has.own, call->alloc, MSY_WC_ID_BYTES);
    status = main_gather(push, sent, &has);
    for (uint32_t i = 0; status == MESHSYNC_OK && !may_move && i < heads->count; i++) {
        may_move = main_is_outdated(push, &has, heads->count == 1 ? heads->main : heads->ids[i]);
    }
    msy_buf_fini(&has.history);
    msy_buf_fini(&has.accepted);
    msy_buf_fini(&has.own);
    push->is_stale = push->version.is_detached = push->version.is_on_branch = !may_move;
    return status;
}

void msy_wc_push_remember_main(struct msy_wc_push *push)
{
    /* Without the file, "main" only stays in more cases. */
    if (push->call->report->created != 0 && push->call->place.is_in_git &&
        !push->version.is_detached) {
        (void)msy_wc_write_file(push->call->record.dir_fd, MAIN_OWN_NAME, MAIN_OWN_NAME ".new",
                                msy_key_name(push->version.ref.name));
    }
}

/* ---- The pin ---- */

meshsync_status msy_wc_push_is_pulled(struct msy_wc_push *push, bool *is_pulled)
{
    struct msy_wc_call *call = push->call;
    const struct msy_wc_ref *base = &call->record.state.base, *pinned = &call->pin.version;
    const char *ours = base->name;
    char ancestor[MSY_WC_ID_BYTES] = "";
    if (call->pin.other[0] != '\0') {
        *is_pulled = msy_wc_conflict_is_merged(call, NULL);
        return *is_pulled ? MESHSYNC_OK
                          : msy_fail(call->error, MESHSYNC_E_CONFLICT,
                                     "the pin '%s.mesh' has a Git conflict; pull to merge its two "
                                     "sides, and push again",
                                     call->shown);
    }
    const meshsync_status status = msy_wc_has_unfinished_push(call)
                                       ? msy_wc_ancestor(call, &ours, 1, pinned->name, ancestor)
                                       : MESHSYNC_OK;
    *is_pulled = strcmp(ancestor, pinned->name) == 0 ||
                 (strcmp(ours, pinned->name) == 0 &&
                  memcmp(base->hash, pinned->hash, sizeof base->hash) == 0);
    return status;
}

meshsync_status msy_wc_push_adopt_pin(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    struct msy_wc_state *state = &call->record.state;
    const struct msy_wc_ref *pinned = &call->pin.version;
    uint8_t hash[MESHSYNC_DIGEST_BYTES];
    msy_wc_listing_hash(&push->edits.files, hash);
    const bool is_equal = memcmp(hash, pinned->hash, sizeof hash) == 0;
    meshsync_status status = is_equal || memcmp(state->base.hash, pinned->hash, sizeof hash) == 0
                                 ? msy_wc_version_get(call, pinned->name, &push->base)
                                 : MESHSYNC_E_NOT_FOUND;
    if (msy_wc_is_unusable(status) ||
        (status == MESHSYNC_OK && memcmp(push->base.ref.hash, pinned->hash, sizeof hash) != 0)) {
        char shown[MSY_WC_SHOWN_BYTES];
        return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                        "the pin of %s names %.21s, but the files did not come from it; pull, "
                        "which keeps your edits, and push again",
                        call->shown, msy_wc_show(pinned->name, shown));
    }
    if (status == MESHSYNC_OK && is_equal) {
        status = msy_wc_listing_save(call, &push->edits.files, hash);
    }
    if (status == MESHSYNC_OK) {
        state->base = *pinned;
        memset(&state->pushing, 0, sizeof state->pushing);
        memset(state->merged, 0, sizeof state->merged);
        msy_wc_listing_fini(&push->edits.base);
        status = msy_wc_listing_load(call, pinned, &push->edits.base);
    }
    return status;
}

void msy_wc_push_note_git(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    const struct msy_wc_place *place = &call->place;
    const struct msy_wc_branches *is = &push->branches;
    char shown[MSY_WC_SHOWN_BYTES];
    struct msy_buf answer;
    if (push->is_stale) {
        msy_wc_note(call,
                    "main stays as it is, because this checkout's history of %s lacks that "
                    "version; push again after 'git pull', or replace it with `force`",
                    call->shown);
    } else if (push->version.is_on_branch) {
        msy_wc_note(call, "main stays as it is; a push on %s%s moves it",
                    is->main[0] != '\0' ? "the branch " : "Git's default branch",
                    msy_wc_show(is->main, shown));
    }
    if (!place->is_in_git || msy_git_tracks_path(place->parent, place->pin_name)) {
        return; /* The user has made the choice. */
    }
    msy_buf_init(&answer, call->alloc, BRANCH_ANSWER_BYTES_MAX);
    (void)snprintf(call->scratch, sizeof call->scratch, "./%s", place->pin_name);
    if (msy_git_ask(place->parent, MSY_GIT_ARGS("check-ignore", "-q", "--", call->scratch), &answer,
                    NULL) == MESHSYNC_OK) {
        msy_wc_note(call, "Git ignores the pin '%s.mesh'; add it once with 'git add -f'",
                    call->shown);
    }
    msy_buf_fini(&answer);
    if (msy_git_tracks_path(place->parent, place->name)) {
        msy_wc_note(call, "Git still tracks files of '%s'; end that with 'git rm -r --cached'",
                    call->shown);
    }
}
