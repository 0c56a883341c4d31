/* SPDX-License-Identifier: Apache-2.0 */
/* Implements node/portable_version.h. */
#include "node/portable_version.h"

#include "base/path_encoding.h"
#include "node/control_write.h"
#include "state/version_name.h"

static meshsync_status portable_begin(meshsync_space *space, struct msy_version_state *state,
                                      meshsync_error *error)
{
    *state = (struct msy_version_state){.alloc = &space->node->alloc};
    const meshsync_status status = msy_node_begin_read(space->node, &state->txn, error);
    state->space = status == MESHSYNC_OK ? msy_space_in(state->txn, space->number) : 0;
    return status;
}

static meshsync_status portable_end(meshsync_space *space, const struct msy_version_state *state,
                                    meshsync_status status, meshsync_error *error)
{
    msy_node_end_read(state->txn);
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "cannot read the heads of \"%s\": %s",
                                            space->name, meshsync_strerror(status));
}

/* Returns false if the node cannot commit now, for example in a callback or on a full disk. */
static bool portable_merge(meshsync_space *space, meshsync_token *commit)
{
    uint8_t path[16];
    meshsync_error error;
    struct msy_intent intent = {.type = MSY_INTENT_DELETE, .path.data = path};
    (void)msy_path_append(path, &intent.path.len, sizeof path, msy_key_name("merge"));
    return (!space->node->read_only || space->node->client != NULL) &&
           msy_node_may_block(space->node, false, NULL) == MESHSYNC_OK &&
           msy_admin_write(space, &intent, commit, &error) == MESHSYNC_OK;
}

meshsync_status msy_version_current(meshsync_space *space, meshsync_token *token,
                                    meshsync_error *error)
{
    struct msy_version_state state;
    meshsync_token commit;
    uint64_t heads = 0;
    bool covers = false;
    meshsync_status status = portable_begin(space, &state, error);
    if (status == MESHSYNC_OK) {
        status = portable_end(space, &state, msy_version_name(&state, token, &heads), error);
    }
    if (status != MESHSYNC_OK || !msy_local_token_read(token, NULL) ||
        !portable_merge(space, &commit)) {
        return status;
    }
    status = portable_begin(space, &state, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* A commit omits the heads whose timestamps are in the future. */
    status = msy_version_is_covering(&state, &commit, &covers);
    if (covers) {
        *token = commit;
    } else if (status == MESHSYNC_OK) {
        status = msy_version_name(&state, token, &heads);
    }
    return portable_end(space, &state, status, error);
}

meshsync_status msy_version_make_portable(meshsync_space *space, meshsync_token *token,
                                          meshsync_error *error)
{
    struct msy_version_state state;
    meshsync_token current;
    if (!msy_local_token_read(token, NULL)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_version_current(space, &current, error);
    if (status != MESHSYNC_OK || msy_local_token_read(&current, NULL)) {
        return status;
    }
    status = portable_begin(space, &state, error);
    return status == MESHSYNC_OK
               ? portable_end(space, &state, msy_version_widen(&state, &current, token), error)
               : status;
}

meshsync_status msy_version_awaited(meshsync_space *space, const meshsync_token *token,
                                    struct msy_tip *tips, uint32_t *count, meshsync_error *error)
{
    struct msy_version_state state;
    struct msy_local_token local;
    *count = 0;
    if (token == NULL) {
        return MESHSYNC_OK;
    }
    const bool is_local = msy_local_token_read(token, &local);
    if (!is_local || local.cover.len > 0) {
        return msy_token_read(is_local ? &local.cover : token, tips, count) == MESHSYNC_OK
                   ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_INVALID, "the token is malformed");
    }
    /* The current heads of the token's own store cover it. */
    meshsync_status status = portable_begin(space, &state, error);
    if (status == MESHSYNC_OK) {
        status = msy_local_token_check(state.txn, state.space, &local, error);
        msy_node_end_read(state.txn);
    }
    return status;
}
