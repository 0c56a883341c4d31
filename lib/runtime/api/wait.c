/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that wait for replication, and that create, format and parse version tokens. */
#include <meshsync/sync.h>

#include <string.h>

#include "api/check_arguments.h"
#include "base/buf.h"
#include "node/portable_version.h"
#include "state/version_name.h"
#include "system/clock.h"

meshsync_status meshsync_space_version(meshsync_space *space, meshsync_token *token,
                                       meshsync_error *error)
{
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(token, "token", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    token->len = 0;
    return msy_version_current(space, token, error);
}

/* Waits until wait.k peers, or the peer in wait.peer, hold the token's version. */
static meshsync_status sync_wait(meshsync_space *space, const meshsync_token *token,
                                 struct msy_wait wait, uint64_t timeout_ms, meshsync_error *error)
{
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_version_awaited(space, token, tips, &wait.count, error);
    }
    /* A node that has left can only tell whether it has a given version itself. */
    if (status == MESHSYNC_OK && (wait.k > 0 || wait.count == 0)) {
        status = msy_wait_check_member(space, error);
    }
    if (status == MESHSYNC_OK && timeout_ms > 0) { /* A timeout of 0 only polls. */
        status = msy_node_may_wait(space->node, true, error);
    }
    wait.is_hasty =
        status == MESHSYNC_OK && msy_node_may_wait(space->node, true, NULL) != MESHSYNC_OK;
    wait.tips = tips;
    const struct msy_deadline deadline = msy_deadline_of(msy_clock_mono_ms(), timeout_ms);
    wait.deadline_ms = deadline.at_ms;
    wait.stall_ms = deadline.stall_ms;
    return status == MESHSYNC_OK ? msy_wait_for(space, &wait, error) : status;
}

meshsync_status meshsync_wait(meshsync_space *space, const meshsync_token *token, uint32_t k,
                              uint64_t timeout_ms, meshsync_error *error)
{
    const struct msy_wait wait = {.k = k, .files = MSY_WAIT_VERSION_FILES};
    return sync_wait(space, token, wait, timeout_ms, error);
}

meshsync_status meshsync_wait_commit(meshsync_space *space, const meshsync_token *token, uint32_t k,
                                     uint64_t timeout_ms, meshsync_error *error)
{
    const bool has_commit = token != NULL && token->len > 0;
    const struct msy_wait wait = {.k = k,
                                  .files = has_commit ? MSY_WAIT_COMMIT_FILES : MSY_WAIT_NO_FILES};
    return sync_wait(space, token, wait, timeout_ms, error);
}

meshsync_status meshsync_wait_peer(meshsync_space *space, const meshsync_token *token,
                                   const uint8_t peer[MESHSYNC_NODE_ID_BYTES], uint64_t timeout_ms,
                                   meshsync_error *error)
{
    const struct msy_wait wait = {.k = 1, .peer = peer, .files = MSY_WAIT_VERSION_FILES};
    const meshsync_status status = msy_check_given(peer, "peer", error);
    return status == MESHSYNC_OK ? sync_wait(space, token, wait, timeout_ms, error) : status;
}

meshsync_status meshsync_wait_changes(meshsync_space *space, const meshsync_token *token,
                                      uint32_t k, const uint8_t *peer, uint64_t timeout_ms,
                                      meshsync_error *error)
{
    const struct msy_wait wait = {.k = peer != NULL ? 1 : k, .peer = peer};
    return sync_wait(space, token, wait, timeout_ms, error);
}

meshsync_status meshsync_wait_agreed(meshsync_space *space, const meshsync_token *token, uint32_t k,
                                     uint64_t timeout_ms, meshsync_error *error)
{
    const struct msy_wait wait = {.k = k, .agreed = true, .files = MSY_WAIT_VERSION_FILES};
    return sync_wait(space, token, wait, timeout_ms, error);
}

meshsync_status meshsync_space_wait_synced(meshsync_space *space, uint64_t timeout_ms,
                                           meshsync_error *error)
{
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_node_may_wait(space->node, true, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_wait_check_member(space, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_node *node = space->node;
    if (msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    struct msy_deadline deadline = msy_deadline_of(msy_clock_mono_ms(), timeout_ms);
    meshsync_error why = {.status = MESHSYNC_OK};
    do {
        status = msy_wait_synced(space, deadline.at_ms, &why);
    } while (status == MESHSYNC_E_TIMEOUT && deadline.stall_ms != 0 &&
             !msy_node_is_late(node, space->number, &deadline));
    msy_progress_leave(&node->progress);
    if (status != MESHSYNC_OK && error != NULL) {
        *error = why;
    }
    return status;
}

meshsync_status meshsync_space_transfer_idle(meshsync_space *space, uint32_t peers,
                                             uint64_t *idle_ms, meshsync_error *error)
{
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(idle_ms, "idle_ms", error);
    }
    if (status == MESHSYNC_OK) {
        *idle_ms = msy_node_transfer_idle_ms(space->node, space->number, peers);
    }
    return status;
}

void meshsync_token_format(const meshsync_token *token, char *out)
{
    if (token == NULL || out == NULL) {
        return;
    }
    size_t len = token->len <= MESHSYNC_TOKEN_BYTES_MAX ? token->len : 0;
    (void)msy_base64url_encode(out, token->bytes, len);
}

meshsync_status meshsync_token_parse(const char *text, meshsync_token *token, meshsync_error *error)
{
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    uint32_t count = 0;
    size_t len = 0;
    meshsync_status status = msy_check_given(text, "text", error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(token, "token", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(token, 0, sizeof *token);
    size_t text_len = strnlen(text, (size_t)2 * MESHSYNC_TOKEN_BYTES_MAX);
    bool good = msy_base64url_decode(text, text_len, token->bytes, sizeof token->bytes, &len);
    token->len = good ? (uint32_t)len : 0;
    if (!good || (!msy_local_token_read(token, NULL) &&
                  msy_token_read(token, tips, &count) != MESHSYNC_OK)) {
        memset(token, 0, sizeof *token);
        return msy_fail(error, MESHSYNC_E_INVALID, "\"%.64s\" is not a version token", text);
    }
    return MESHSYNC_OK;
}
