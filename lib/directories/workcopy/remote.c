/* SPDX-License-Identifier: Apache-2.0 */
/* Dials the members of a path, and waits for their versions and for their copies. */
#include "workcopy/remote.h"

#include <unistd.h>

#include <meshsync/catch_up.h>
#include <meshsync/space_relay.h>

#include "api/check_arguments.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "net/net.h"
#include "node/node_status.h"
#include "system/clock.h"
#include "workcopy/manifest.h"
#include "workcopy/report.h"
#include "workcopy/storage.h"

enum {
    REMOTE_POLL_MS = 10,
    REMOTE_BACKLOG_BYTES_MAX = 1 << 26, /* The ids of three million versions. */
    REMOTE_HANDOVER_MS = 2000,          /* Without progress. */
    REMOTE_SLICE_MS = 100,
    REMOTE_DIAL_MS = 4000,   /* For an address that neither accepts nor refuses. */
    REMOTE_FURTHER_MS = 500, /* For further members, once one has answered. */
    REMOTE_REPORT_MS = 2000  /* For a member to say whether it keeps files. */
};

static meshsync_node *remote_node(const struct msy_wc_call *call)
{
    meshsync_node *node = NULL;
    return msy_check_node(call->node, &node, NULL) == MESHSYNC_OK ? node : NULL;
}

/* Returns -1 if there is no relay. */
static int32_t remote_relay_state(const struct msy_wc_call *call)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    return meshsync_space_relay_get(call->space, &relay, NULL) == MESHSYNC_OK ? relay.state : -1;
}

static bool remote_has_peer(const struct msy_wc_call *call)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    for (uint32_t i = 0; meshsync_space_peer_at(call->space, i, &peer, NULL) == MESHSYNC_OK; i++) {
        if (peer.metered == 0 || peer.lag_changes == 0) { /* Or else it waits for a sync round. */
            return true;
        }
    }
    return false;
}

/* True if nobody else can have or want the path. */
static bool remote_is_alone(const struct msy_wc_call *call)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_space_relay relay = {.size = sizeof relay};
    meshsync_catch_up gap = {.size = sizeof gap};
    return call->options.peers_count == 0 &&
           meshsync_space_get_info(call->space, &info, NULL) == MESHSYNC_OK && info.members <= 1 &&
           meshsync_space_catch_up_get(call->space, &gap, NULL) == MESHSYNC_OK &&
           gap.cause == MESHSYNC_GAP_NONE &&
           meshsync_space_relay_get(call->space, &relay, NULL) == MESHSYNC_E_NOT_FOUND;
}

static bool remote_is_own(meshsync_node *node, const char *address)
{
    char own[MESHSYNC_ADDRESS_BYTES_MAX];
    for (uint32_t i = 0; msy_node_listen_at(node, i, own) == MESHSYNC_OK; i++) {
        if (strcmp(own, address) == 0) {
            return true;
        }
    }
    return false;
}

void msy_wc_pin_own_addresses(struct msy_wc_call *call)
{
    char own[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_node *node = remote_node(call);
    const struct msy_wc_pin old = call->pin;
    call->pin.addresses_count = 0;
    for (uint32_t i = 0; node != NULL && msy_node_listen_at(node, i, own) == MESHSYNC_OK; i++) {
        (void)msy_wc_pin_add_address(&call->pin, own);
    }
    for (uint32_t i = 0; i < old.addresses_count; i++) {
        (void)msy_wc_pin_add_address(&call->pin, old.addresses[i]);
    }
}

static meshsync_status remote_dial(struct msy_wc_call *call, meshsync_node *node)
{
    struct msy_advertised_address saved;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; status == MESHSYNC_OK && i < call->options.peers_count; i++) {
        status = meshsync_peer_add(call->node, call->options.peers[i], call->error);
        call->has_addresses = true;
    }
    /* A node that keeps running would dial the addresses of every old pin forever. */
    for (uint32_t i = 0; i < call->pin.addresses_count && !remote_has_peer(call); i++) {
        const char *address = call->pin.addresses[i];
        call->has_addresses |= !remote_is_own(node, address) &&
                               meshsync_peer_add(call->node, address, NULL) == MESHSYNC_OK;
    }
    call->has_addresses |= call->owns_node && node->client == NULL && node->remember != NULL &&
                           (msy_addrfile_peer_at(node->remember, 0, saved.text) ||
                            msy_addrfile_advertised_at(node->remember, 0, &saved));
    return status;
}

meshsync_status msy_wc_connect(struct msy_wc_call *call)
{
    meshsync_owner_info owner = {.size = sizeof owner};
    meshsync_node *node = remote_node(call);
    if (call->has_connected || node == NULL || node->options.mode == MESHSYNC_MODE_READ ||
        call->key.node != NULL || msy_wc_has_flag(call, MESHSYNC_WORKCOPY_OFFLINE) ||
        remote_is_alone(call)) {
        return MESHSYNC_OK;
    }
    call->has_connected = true;
    meshsync_status status = remote_dial(call, node);
    /* A node with nobody to dial would only visit the storage a second time. */
    const bool is_needed = call->storage.session == NULL || call->has_addresses ||
                           node->client != NULL || remote_relay_state(call) >= 0;
    if (status == MESHSYNC_OK && call->owns_node && is_needed) {
        status = meshsync_node_start(call->node, call->error);
    }
    call->is_online = status == MESHSYNC_OK &&
                      meshsync_node_owner(call->node, &owner, NULL) == MESHSYNC_OK &&
                      owner.started != 0;
    return status;
}

/* ---- Receiving ---- */

struct remote_survey {
    bool is_synced, is_fetching, is_greeting, is_dialling, is_connected;
    bool is_newcomer; /* The node has had no data of the space during this call. */
};

static void remote_survey_links(const struct msy_wc_call *call, struct remote_survey *survey)
{
    meshsync_peer_info link = {.size = sizeof link};
    uint32_t count = 0;
    for (; meshsync_peer_at(call->node, count, &link) == MESHSYNC_OK; count++) {
        survey->is_connected |= link.state >= MESHSYNC_PEER_SYNCING || link.bytes_in > 0;
        survey->is_dialling |= link.state <= MESHSYNC_PEER_DIALING && link.last_heard_ms == 0 &&
                               link.last_error == MESHSYNC_OK;
        survey->is_greeting |=
            link.outbound != 0 && link.behind_changes == 0 &&
            ((link.state == MESHSYNC_PEER_GREETING && link.last_error == MESHSYNC_OK) ||
             link.state == MESHSYNC_PEER_SYNCING);
    }
    survey->is_dialling |= count == 0 && call->has_addresses;
}

static struct remote_survey remote_survey(const struct msy_wc_call *call, bool was_newcomer)
{
    struct remote_survey survey = {.is_synced = call->storage.is_read};
    meshsync_space_peer peer = {.size = sizeof peer};
    meshsync_catch_up gap = {.size = sizeof gap};
    const meshsync_node *node = remote_node(call);
    /* The list of links is not a snapshot, and an address moves within it as it connects. */
    remote_survey_links(call, &survey);
    remote_survey_links(call, &survey);
    const bool has_heard = node != NULL &&
                           meshsync_space_catch_up_get(call->space, &gap, NULL) == MESHSYNC_OK &&
                           (node->client != NULL ? gap.has_data : gap.heard) != 0;
    for (uint32_t i = 0; meshsync_space_peer_at(call->space, i, &peer, NULL) == MESHSYNC_OK; i++) {
        const bool is_compared = has_heard && peer.lag_changes != UINT64_MAX;
        survey.is_synced |= is_compared && peer.behind_changes == 0;
        survey.is_fetching |= peer.metered == 0 && peer.behind_changes > 0;
        survey.is_greeting |= peer.metered == 0 && !is_compared;
    }
    const int32_t relay = remote_relay_state(call);
    survey.is_synced |= relay == MESHSYNC_SPACE_RELAY_LIVE || relay == MESHSYNC_SPACE_RELAY_FULL;
    survey.is_greeting |= relay == MESHSYNC_SPACE_RELAY_CONNECTING;
    survey.is_dialling |= relay == MESHSYNC_SPACE_RELAY_STOPPED;
    /* A newcomer is refused until a member has admitted it. The relay then keeps its state until
     * the exchange that brings the first data has ended. */
    survey.is_newcomer = (was_newcomer || gap.has_data == 0) && !call->storage.is_read;
    survey.is_greeting |= survey.is_newcomer && relay == MESHSYNC_SPACE_RELAY_WAITING;
    if (gap.has_data == 0 && !call->storage.is_read) {
        survey.is_greeting |= survey.is_connected || survey.is_synced;
        survey.is_synced = false;
    }
    return survey;
}

static meshsync_status remote_check_access(struct msy_wc_call *call, bool is_late)
{
    if (call->key.node != NULL) {
        return msy_key_node_check(&call->key, call->error);
    }
    meshsync_refusal refusal = {.size = sizeof refusal};
    const meshsync_status status = meshsync_space_refusal(call->space, &refusal, call->error);
    if (status == MESHSYNC_OK && is_late && refusal.reason > MESHSYNC_REFUSAL_NOT_SYNCED) {
        return msy_fail(call->error, MESHSYNC_E_TIMEOUT, "%s", refusal.message);
    }
    if (is_late && remote_relay_state(call) == MESHSYNC_SPACE_RELAY_WAITING) {
        return msy_fail(call->error, MESHSYNC_E_TIMEOUT,
                        "the relay has this machine's request to join; repeat this after a member "
                        "has pushed, pulled or shared the path");
    }
    if (status != MESHSYNC_OK || refusal.reason < MESHSYNC_REFUSAL_TICKET_USED_UP) {
        return status;
    }
    return refusal.reason == MESHSYNC_REFUSAL_REMOVED
               ? msy_fail(call->error, MESHSYNC_E_REFUSED,
                          "this machine's access to %s was revoked; ask its owner", call->shown)
               : msy_fail(call->error, MESHSYNC_E_REFUSED, "%s: %s", call->shown, refusal.message);
}

/* True once the relay has held the request to join for longer than an online member needs. */
static bool remote_is_unadmitted(const struct msy_wc_call *call, uint64_t *since_ms)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    const uint64_t now_ms = msy_clock_mono_ms();
    /* Only an admitted device learns the quota. */
    if (meshsync_space_relay_get(call->space, &relay, NULL) != MESHSYNC_OK ||
        relay.state != MESHSYNC_SPACE_RELAY_WAITING || relay.quota_bytes != 0) {
        *since_ms = now_ms;
    }
    return now_ms - *since_ms > REMOTE_REPORT_MS + call->options.timeout_ms / 10;
}

static meshsync_status remote_sync_members(struct msy_wc_call *call)
{
    meshsync_status status = msy_wc_connect(call);
    struct msy_deadline deadline = msy_wc_deadline(call);
    const uint64_t begin_ms = msy_clock_mono_ms();
    const bool is_clone = call->is_online && !msy_wc_is_keeper(call);
    bool was_connected = false;
    bool was_newcomer = false;
    uint64_t asked_ms = begin_ms;
    msy_wc_phase(call, MESHSYNC_WORKCOPY_CONNECTING);
    while (status == MESHSYNC_OK && call->is_online) {
        struct remote_survey survey = remote_survey(call, was_newcomer);
        was_newcomer = survey.is_newcomer;
        /* A session may open this space after others, or break and be dialled again. */
        was_connected = was_connected || survey.is_connected;
        survey.is_dialling |= is_clone && was_connected && !survey.is_synced;
        const uint64_t waited_ms = msy_clock_mono_ms() - begin_ms;
        const bool waits =
            survey.is_fetching ||
            (survey.is_greeting && (!survey.is_synced || waited_ms < REMOTE_DIAL_MS)) ||
            (survey.is_dialling &&
             waited_ms < (survey.is_synced ? REMOTE_FURTHER_MS : REMOTE_DIAL_MS));
        call->has_synced = call->storage.is_read || (survey.is_synced && !survey.is_fetching);
        if (!waits || msy_wc_is_late(call, &deadline) ||
            (!was_connected && remote_is_unadmitted(call, &asked_ms))) {
            return remote_check_access(call, waits && !call->storage.is_read);
        }
        /* The node remembers an earlier refusal until a member has answered again. */
        status = waited_ms > REMOTE_REPORT_MS ? remote_check_access(call, false) : status;
        status = status == MESHSYNC_OK
                     ? msy_wc_pause(call, waited_ms < REMOTE_FURTHER_MS ? REMOTE_POLL_MS
                                                                        : REMOTE_SLICE_MS)
                     : status;
    }
    return status;
}

meshsync_status msy_wc_sync(struct msy_wc_call *call)
{
    meshsync_status status = msy_wc_storage_read(call);
    status = status == MESHSYNC_OK ? remote_sync_members(call) : status;
    status = status == MESHSYNC_OK ? msy_wc_storage_read(call) : status; /* A peer may name one. */
    if (status == MESHSYNC_OK && call->storage.session != NULL) {
        status = remote_check_access(call, false);
    }
    /* A revoked device cannot read its own revocation. */
    return status == MESHSYNC_OK && call->storage.problem.status == MESHSYNC_E_REFUSED &&
                   call->options.to == NULL
               ? msy_wc_storage_check_latest(call)
               : status;
}

static bool remote_is_founder(const struct msy_wc_call *call)
{
    meshsync_space_info info = {.size = sizeof info};
    uint8_t current[MESHSYNC_NODE_ID_BYTES];
    const meshsync_node *node = remote_node(call);
    return node != NULL && meshsync_space_get_info(call->space, &info, NULL) == MESHSYNC_OK &&
           (memcmp(info.founder, node->id, sizeof current) == 0 ||
            (meshsync_access_current(call->space, info.founder, current, NULL) == MESHSYNC_OK &&
             memcmp(current, node->id, sizeof current) == 0));
}

static bool remote_has_address(const struct msy_wc_call *call, const uint8_t *device)
{
    meshsync_peer_info link = {.size = sizeof link};
    for (uint32_t i = 0; meshsync_peer_at(call->node, i, &link) == MESHSYNC_OK; i++) {
        if (link.outbound != 0 && memcmp(link.id, device, sizeof link.id) == 0) {
            return true;
        }
    }
    return false;
}

/* True if another device may push, and a member such as a hub listens, and could take that push. */
static bool remote_has_other_server(const struct msy_wc_call *call)
{
    meshsync_access other = {.size = sizeof other};
    const meshsync_node *node = remote_node(call);
    bool has_pusher = false, has_server = false;
    while (node != NULL && meshsync_access_next(call->space, &other, NULL) == MESHSYNC_OK) {
        if (other.allowed != 0 && memcmp(other.device, node->id, sizeof other.device) != 0) {
            has_pusher = has_pusher || (other.rights & MESHSYNC_ACTION_WRITE) != 0;
            has_server = has_server || remote_has_address(call, other.device);
        }
    }
    return has_pusher && has_server;
}

bool msy_wc_may_be_behind(const struct msy_wc_call *call)
{
    meshsync_catch_up gap = {.size = sizeof gap};
    if (call->has_synced || msy_wc_has_flag(call, MESHSYNC_WORKCOPY_OFFLINE) ||
        (remote_is_founder(call) && remote_is_alone(call) &&
         call->storage.problem.status == MESHSYNC_OK)) {
        return false;
    }
    meshsync_space_info info = {.size = sizeof info};
    /* A member may have the versions that a restore or repair has lost. */
    if (meshsync_space_catch_up_get(call->space, &gap, NULL) == MESHSYNC_OK && !gap.caught_up &&
        meshsync_space_get_info(call->space, &info, NULL) == MESHSYNC_OK && info.members > 1) {
        return true;
    }
    /* Without a relay, a storage or a hub, the members deliver their pushes to the path's owner. */
    return !msy_wc_is_keeper(call) || !remote_is_founder(call) || remote_relay_state(call) >= 0 ||
           call->options.peers_count > 0 || remote_has_other_server(call);
}

/* ---- Sending ---- */

bool msy_wc_has_backlog(const struct msy_wc_call *call)
{
    return msy_fs_access(call->record.dir_fd, MSY_WC_UNDELIVERED_NAME, F_OK) == 0;
}

bool msy_wc_is_keeper(const struct msy_wc_call *call)
{
    meshsync_content_rule rule = {.size = sizeof rule};
    for (uint32_t i = 0; meshsync_content_rule_at(call->space, i, &rule, NULL) == MESHSYNC_OK;
         i++) {
        if (rule.want != MESHSYNC_WANT_ALL) {
            return false;
        }
    }
    return true;
}

static meshsync_status remote_await_changes(struct msy_wc_call *call)
{
    struct msy_deadline deadline = msy_wc_deadline(call);
    meshsync_status status = MESHSYNC_E_TIMEOUT;
    while (status == MESHSYNC_E_TIMEOUT && remote_has_peer(call) &&
           !msy_wc_is_late(call, &deadline)) {
        status = msy_wc_tick(call);
        if (status == MESHSYNC_OK) {
            status =
                meshsync_wait_changes(call->space, NULL, 1, NULL, REMOTE_SLICE_MS, call->error);
        }
    }
    return status;
}

/* True if a connected member fetches all files without being asked. */
static bool remote_has_keeper(struct msy_wc_call *call)
{
    meshsync_content_peer peer = {.size = sizeof peer};
    const uint64_t until_ms = msy_clock_mono_ms() + REMOTE_REPORT_MS;
    for (bool waits = true; waits;) {
        uint32_t count = 0;
        waits = false;
        for (; meshsync_content_peer_at(call->space, count, &peer, NULL) == MESHSYNC_OK; count++) {
            if (peer.reported != 0 && peer.wants_all != 0) {
                return true;
            }
            waits = waits || peer.reported == 0;
        }
        waits = (waits || count == 0) && remote_has_peer(call) && msy_clock_mono_ms() < until_ms &&
                msy_wc_pause(call, REMOTE_POLL_MS) == MESHSYNC_OK;
    }
    return false;
}

/* Tiny files travel inside the changes, so every member keeps them. */
static bool remote_has_contents(const struct msy_wc_call *call)
{
    meshsync_content_status *contents = msy_new(call->alloc, sizeof *contents);
    if (contents == NULL) {
        return true;
    }
    contents->size = sizeof *contents;
    const bool has = meshsync_content_get_status(call->space, contents, NULL) != MESHSYNC_OK ||
                     contents->count > 0;
    msy_free(call->alloc, contents, sizeof *contents);
    return has;
}

static meshsync_content_options remote_options(struct msy_wc_call *call, const char *collection)
{
    return (meshsync_content_options){.size = sizeof(meshsync_content_options),
                                      .progress = msy_wc_forward_progress,
                                      .user = call,
                                      .stall_ms = call->options.timeout_ms,
                                      .collection = collection};
}

/* Only a hand-over leaves a record that a member has the files, which a later leave relies on. The
 * version is delivered even if the member declines it. */
static meshsync_status remote_await_handover(struct msy_wc_call *call)
{
    meshsync_content_status *content = msy_new(call->alloc, sizeof *content);
    if (content == NULL) {
        return msy_fail(call->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    content->size = sizeof *content;
    meshsync_status status = MESHSYNC_OK;
    uint64_t fewest = UINT64_MAX, end_ms = UINT64_MAX;
    while (status == MESHSYNC_OK && msy_clock_mono_ms() < end_ms &&
           meshsync_content_get_status(call->space, content, NULL) == MESHSYNC_OK &&
           content->handover_count > 0) {
        if (content->handover_count < fewest) {
            fewest = content->handover_count;
            end_ms = msy_clock_mono_ms() + REMOTE_HANDOVER_MS;
        }
        status = msy_wc_pause(call, REMOTE_POLL_MS);
    }
    msy_free(call->alloc, content, sizeof *content);
    return status;
}

static meshsync_status remote_await_files(struct msy_wc_call *call,
                                          const struct msy_wc_delivery *delivery,
                                          const struct msy_wc_version *version)
{
    const meshsync_content_options options =
        remote_options(call, msy_wc_files_of(version->collection));
    meshsync_token token;
    const meshsync_token *at =
        meshsync_token_parse(version->token, &token, NULL) == MESHSYNC_OK ? &token : NULL;
    meshsync_status status = meshsync_content_wait(call->space, at, 1, &options, call->error);
    /* A prune or a restore may have taken bytes from the member that only the working copy has. */
    if (status == MESHSYNC_E_TIMEOUT && !msy_wc_is_keeper(call) && remote_has_keeper(call) &&
        (status = delivery->restock(delivery->user)) == MESHSYNC_OK) {
        msy_wc_phase(call, MESHSYNC_WORKCOPY_SENDING);
        status = meshsync_content_wait(call->space, at, 1, &options, call->error);
    }
    return status;
}

/* Awaits the versions that this clone has yet to deliver, and names in delivery->others one that a
 * keeper stays without. Other incomplete versions are not this push's to deliver. */
static meshsync_status remote_await_earlier(struct msy_wc_call *call,
                                            const struct msy_wc_delivery *delivery)
{
    struct msy_wc_version *version = msy_new(call->alloc, sizeof *version);
    struct msy_buf ids;
    if (version == NULL) {
        return msy_wc_no_memory(call);
    }
    msy_buf_init(&ids, call->alloc, REMOTE_BACKLOG_BYTES_MAX);
    const int failure = msy_wc_read_file(call->record.dir_fd, MSY_WC_UNDELIVERED_NAME, &ids);
    meshsync_status status =
        failure == 0 ? MESHSYNC_OK
                     : msy_fs_fail(call->shown, failure, "reading its record", call->error);
    for (size_t at = 0; at + MSY_WC_ID_BYTES <= ids.len && status == MESHSYNC_OK;
         at += MSY_WC_ID_BYTES) {
        ids.data[at + MSY_WC_ID_BYTES - 1] = 0;
        status = msy_wc_version_get(call, (const char *)ids.data + at, version);
        if (status == MESHSYNC_OK && !version->is_pruned) {
            status = remote_await_files(call, delivery, version);
        }
        status = msy_wc_is_unusable(status) ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_E_TIMEOUT && remote_has_keeper(call)) {
        (void)msy_fail(delivery->others, MESHSYNC_E_STATE,
                       "version %.21s cannot be pulled from the other machine, which did not get "
                       "all its files; push from a copy that has them, or give it up by deleting "
                       "the tag %.21s for all its members",
                       version->ref.name, version->ref.name);
        status = MESHSYNC_OK;
    }
    msy_buf_fini(&ids);
    msy_free(call->alloc, version, sizeof *version);
    return status;
}

static meshsync_status remote_await_member(struct msy_wc_call *call,
                                           const struct msy_wc_delivery *delivery)
{
    const meshsync_content_options all = remote_options(call, NULL);
    meshsync_token token;
    meshsync_status status = remote_await_changes(call);
    if (status == MESHSYNC_OK && !delivery->is_required && remote_has_contents(call) &&
        !remote_has_keeper(call)) {
        return MESHSYNC_E_TIMEOUT;
    }
    status = status == MESHSYNC_OK ? remote_await_files(call, delivery, delivery->version) : status;
    const meshsync_token *at =
        meshsync_token_parse(delivery->version->token, &token, NULL) == MESHSYNC_OK ? &token : NULL;
    /* A wait for all tags costs more with each, and would stall for the files of another path. */
    if (status == MESHSYNC_OK && delivery->has_backlog && call->collection[0] != '\0') {
        status = remote_await_earlier(call, delivery);
    } else if (status == MESHSYNC_OK && delivery->has_backlog &&
               meshsync_content_wait(call->space, at, 1, &all, call->error) != MESHSYNC_OK) {
        status = remote_has_peer(call) ? msy_wc_tick(call) : call->error->status;
        if (status == MESHSYNC_OK && !msy_wc_is_keeper(call)) {
            status = remote_await_earlier(call, delivery);
        }
        if (delivery->others->status == MESHSYNC_OK) {
            msy_wc_note(call, "some files of earlier versions may be on no other machine");
        }
        return status;
    }
    return status == MESHSYNC_OK && !call->key.writes ? remote_await_handover(call) : status;
}

static meshsync_status remote_await_relay(struct msy_wc_call *call)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    struct msy_deadline deadline = msy_wc_deadline(call);
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        if (meshsync_space_relay_get(call->space, &relay, NULL) != MESHSYNC_OK) {
            return MESHSYNC_E_TIMEOUT;
        }
        if (relay.state > MESHSYNC_SPACE_RELAY_LIVE || msy_wc_is_late(call, &deadline)) {
            return msy_fail(call->error, MESHSYNC_E_TIMEOUT, "%s", relay.problem);
        }
        if (relay.unsent_files == 0 || relay.state < MESHSYNC_SPACE_RELAY_CONNECTING) {
            return meshsync_space_relay_wait(
                call->space, MESHSYNC_WHILE_MOVING + call->options.timeout_ms, call->error);
        }
        call->progress.done_bytes = relay.out_bytes;
        status = msy_wc_pause(call, REMOTE_SLICE_MS);
    }
    return status;
}

meshsync_status msy_wc_deliver(struct msy_wc_call *call, const struct msy_wc_delivery *delivery)
{
    const char *holder = "the relay";
    meshsync_status status = MESHSYNC_E_TIMEOUT;
    msy_wc_phase(call, MESHSYNC_WORKCOPY_SENDING);
    msy_error_clear(call->error);
    if (call->storage.packs != NULL) {
        holder = "the storage";
        status = msy_wc_storage_deliver(call, delivery);
        if (status != MESHSYNC_OK) {
            msy_wc_note(
                call, "version %s is recorded here, but the pin is unchanged; push again to finish",
                delivery->version->ref.name);
            return status;
        }
        msy_wc_announce(call);
    } else if (call->is_online) {
        status = call->key.writes ? status : remote_await_relay(call);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_CANCELLED) {
            holder = "another machine";
            status = remote_await_member(call, delivery);
        }
    }
    call->report->copies = status == MESHSYNC_OK;
    if (status == MESHSYNC_OK && delivery->others->status == MESHSYNC_OK) {
        (void)unlinkat(call->record.dir_fd, MSY_WC_UNDELIVERED_NAME, 0);
    }
    if (status == MESHSYNC_OK) {
        msy_wc_note(call, "the version is held by %s%s",
                    msy_wc_is_keeper(call) ? "this machine and by " : "", holder);
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_CANCELLED) {
        return status;
    }
    if (!delivery->is_required) {
        msy_wc_note(
            call, "the version is held only on this machine%s",
            call->report->created != 0 || remote_is_alone(call) ? "" : ", as far as it can tell");
        return MESHSYNC_OK;
    }
    if (call->error->message[0] != '\0') {
        msy_wc_note(call, "%s", call->error->message);
    }
    return msy_fail(
        call->error, MESHSYNC_E_TIMEOUT,
        "version %s of %s is held only on this machine, so the pin is unchanged; push "
        "again when a machine that shares the path is reachable, or name one with `peers`",
        delivery->version->ref.name, call->shown);
}

void msy_wc_announce(struct msy_wc_call *call)
{
    if (call->is_online) {
        (void)remote_await_relay(call);
        (void)remote_await_changes(call);
    }
}
