/* SPDX-License-Identifier: Apache-2.0 */
/* Record framing: splits the incoming bytes of a link into records, and encrypts its outgoing
 * messages into records (docs/internals/protocol.md, sections 1 and 2). */
#include "mesh/framing.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "base/error.h"
#include "mesh/handshake.h"
#include "mesh/progress.h"
#include "mesh/session.h"
#include "mesh/teardown.h"
#include "peer/peer.h"
#include "presence/presence.h"
#include "sync/sync.h"
#include "wire/link_preamble.h"

/* Maximum plaintext size of a record: the most that Noise can encrypt in one message. */
#define MSY_RECORD_PLAIN_BYTES_MAX 65519u
/* Size of the records that carry changes. A lost connection wastes the incomplete record. */
#define MSY_RECORD_CHANGES_BYTES 8192u

enum { LINK_PREAMBLE_BYTES = 4 };

static const uint8_t link_preamble[] = MSY_LINK_PREAMBLE;

void msy_mesh_link_free(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    msy_session_unindex(mesh, link);
    msy_channels_free(mesh, link);
    msy_sync_close_link(mesh, link);
    msy_presence_close_link(mesh, link);
    msy_noise_fini(&link->noise);
    msy_noise_cipher_wipe(&link->sending);
    msy_noise_cipher_wipe(&link->receiving);
    msy_buf_fini(&link->in);
    msy_buf_fini(&link->message);
    msy_buf_fini(&link->former);
    msy_buf_fini(&link->peer_ids);
    msy_buf_fini(&link->plain);
    msy_buf_fini(&link->out);
    msy_free(mesh->alloc, link->expected, link->expected_cap * sizeof *link->expected);
    msy_wipe(link->pad_key, sizeof link->pad_key);
    msy_free(mesh->alloc, link, sizeof *link);
}

/* --- input ------------------------------------------------------------------------------------ */

/* Asks the host to close a connection, without sending anything on it. */
static void link_emit_close(struct msy_mesh *mesh, uint32_t number)
{
    struct msy_mesh_effect *effect = msy_effect_add(mesh, MSY_MESH_CLOSE);
    if (effect != NULL) {
        effect->link = number;
    }
}

void msy_mesh_link_up(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_mesh_link *link = msy_mesh_link_find(mesh, event->link);
    const char *remote = event->text != NULL ? event->text : "";
    if (event->accepted != 0 && link == NULL && !mesh->stopping) {
        link = msy_mesh_link_new(mesh, event->link, true);
    } else if (event->accepted != 0 || (link != NULL && link->state != MSY_LINK_DIALING)) {
        link = NULL;
    }
    if (link == NULL) {
        link_emit_close(mesh, event->link);
        return;
    }
    msy_mesh_link_touch(mesh, link);
    msy_mesh_link_move(link, MSY_LINK_GREETING);
    const uint64_t connect_ms = msy_min_u64(mesh->now_ms - link->heard_ms, MSY_HANDSHAKE_MS_MAX);
    link->heard_ms = mesh->now_ms;
    size_t n = strlen(remote);
    if (n < sizeof link->remote) {
        memcpy(link->remote, remote, n + 1);
    }
    link->greet_by_ms = mesh->now_ms + MSY_HANDSHAKE_MS_MAX + 3 * connect_ms;
    msy_mesh_link_wake(mesh, link, &link->heartbeat_at_ms, link->greet_by_ms);
    meshsync_status status = msy_buf_append(&link->out, link_preamble, LINK_PREAMBLE_BYTES);
    if (status != MESHSYNC_OK) {
        msy_mesh_link_close(mesh, link, status, "out of memory");
        return;
    }
    msy_handshake_start(mesh, link);
    msy_handshake_limit(mesh);
}

/* Returns the number of bytes that link->in must hold before it can be processed. That is the size
 * of the preamble, a length prefix or a whole record. Returns 0 if the record length is invalid. */
static size_t link_need(const struct msy_mesh_link *link)
{
    if (!link->greeted) {
        return LINK_PREAMBLE_BYTES;
    }
    if (link->in.len < MSY_LINK_LENGTH_BYTES) {
        return MSY_LINK_LENGTH_BYTES;
    }
    size_t len = msy_get_be16(link->in.data);
    size_t len_max =
        link->state == MSY_LINK_LIVE ? MSY_NOISE_MESSAGE_BYTES_MAX : MSY_GREETING_BYTES_MAX;
    if (len < MSY_NOISE_TAG_BYTES || len > len_max) {
        return 0;
    }
    return MSY_LINK_LENGTH_BYTES + len;
}

/* Processes the complete preamble or record in link->in. */
static void link_unit(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    if (!link->greeted) {
        link->greeted = true;
        if (memcmp(link->in.data, link_preamble, 3) != 0) {
            msy_mesh_link_close(mesh, link, MESHSYNC_E_PROTOCOL, "not a meshsync peer");
        } else if (link->in.data[3] != link_preamble[3]) {
            msy_mesh_link_close(mesh, link, MESHSYNC_E_UNSUPPORTED, "unsupported protocol version");
        }
        msy_buf_reset(&link->in);
        return;
    }
    meshsync_bytes record = {link->in.data + MSY_LINK_LENGTH_BYTES,
                             link->in.len - MSY_LINK_LENGTH_BYTES};
    if (link->state == MSY_LINK_LIVE) {
        msy_session_record(mesh, link, record);
    } else {
        /* The answer to this record may wait in a slow link's queue, or be lost once. */
        link->greet_by_ms = mesh->now_ms + (uint64_t)3 * MSY_HANDSHAKE_MS_MAX;
        msy_handshake_record(mesh, link, record);
    }
    msy_buf_reset(&link->in);
}

/* A session records its time of contact this often, so that a crash does not lose it. */
enum { LINK_CONTACT_MS = 3600 * 1000 };

void msy_mesh_link_bytes(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_bytes bytes)
{
    mesh->stats.bytes_in += bytes.len;
    link->bytes_in += bytes.len;
    msy_flow_count(&link->flow_in, bytes.len, mesh->now_ms);
    const bool is_new_hour =
        link->state == MSY_LINK_LIVE && (mesh->now_ms - link->live_ms) / LINK_CONTACT_MS !=
                                            (link->heard_ms - link->live_ms) / LINK_CONTACT_MS;
    link->heard_ms = mesh->now_ms;
    link->heard_unix_ms = mesh->unix_ms;
    for (uint32_t i = 0; is_new_hour && i < link->channels_count; i++) {
        msy_since_note_contact(mesh, link, link->channels[i]->space);
    }
    /* An event without bytes says that the link is congested, so the answer may still come. */
    link->probed_ms = bytes.len > 0 || link->probed_ms == 0 ? 0 : mesh->now_ms;
    while (bytes.len > 0 && (link->state == MSY_LINK_GREETING || link->state == MSY_LINK_LIVE)) {
        size_t need = link_need(link);
        if (need == 0) {
            msy_mesh_link_close(mesh, link, MESHSYNC_E_PROTOCOL, "invalid record length");
            return;
        }
        size_t n = need - link->in.len;
        n = n < bytes.len ? n : bytes.len;
        meshsync_status status = msy_buf_append(&link->in, bytes.data, n);
        if (status != MESHSYNC_OK) {
            msy_mesh_link_close(mesh, link, status, "out of memory");
            return;
        }
        bytes.data += n;
        bytes.len -= n;
        /* After a length prefix, loop again to read the record that follows it. */
        if (link->in.len == need && need != MSY_LINK_LENGTH_BYTES) {
            link_unit(mesh, link);
        }
    }
    msy_moving_on_bytes(mesh, link);
}

/* --- output ----------------------------------------------------------------------------------- */

meshsync_status msy_mesh_link_put_record(struct msy_mesh_link *link, meshsync_bytes sealed)
{
    meshsync_status status = msy_buf_append_be16(&link->out, (uint16_t)sealed.len);
    return status == MESHSYNC_OK ? msy_buf_append(&link->out, sealed.data, sealed.len) : status;
}

/* Gets the output of this step in the memory of the effects: link->out, then the messages as
 * encrypted records. */
static meshsync_status link_encrypt(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes *output)
{
    size_t at = 0;
    const size_t most =
        link->changes_end > 0 ? MSY_RECORD_CHANGES_BYTES : MSY_RECORD_PLAIN_BYTES_MAX;
    const size_t records = (link->plain.len + most - 1) / most;
    const size_t len =
        link->out.len + link->plain.len + records * (MSY_LINK_LENGTH_BYTES + MSY_NOISE_TAG_BYTES);
    struct msy_buf out = {.data = msy_effect_alloc(mesh, len), .cap = len, .max = len};
    meshsync_status status = out.data != NULL ? msy_buf_append(&out, link->out.data, link->out.len)
                                              : MESHSYNC_E_NO_MEMORY;
    while (at < link->plain.len && status == MESHSYNC_OK) {
        size_t n = link->plain.len - at;
        n = n < most ? n : most;
        status = msy_buf_append_be16(&out, (uint16_t)(n + MSY_NOISE_TAG_BYTES));
        if (status == MESHSYNC_OK) {
            status =
                msy_noise_seal(&link->sending, (meshsync_bytes){link->plain.data + at, n}, &out);
        }
        at += n;
    }
    msy_buf_reset(&link->plain);
    link->changes_start = 0;
    link->changes_end = 0;
    *output = msy_buf_bytes(&out);
    return status;
}

static void link_flush(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    meshsync_bytes output = {NULL, 0};
    meshsync_status status = msy_pack_link(mesh, link);
    if (status == MESHSYNC_OK) {
        status = link_encrypt(mesh, link, &output);
    }
    struct msy_mesh_effect *effect =
        status == MESHSYNC_OK ? msy_effect_add(mesh, MSY_MESH_SEND) : NULL;
    if (effect != NULL) {
        const size_t n = output.len;
        effect->link = link->number;
        effect->bytes = output;
        if (link->out_bytes == 0) {
            msy_flow_begin(&link->flow_out, mesh->now_ms);
        }
        link->out_bytes += n;
        link->bytes_out += n;
        link->sent_ms = mesh->now_ms;
        mesh->stats.bytes_out += n;
    } else {
        /* The output could not be emitted, so close the link. The peer could not decode any later
         * output, because our cipher and compressor have already advanced. */
        msy_mesh_fail(mesh, MESHSYNC_E_NO_MEMORY);
        msy_mesh_link_close(mesh, link, MESHSYNC_E_NO_MEMORY, "out of memory");
        msy_buf_reset(&link->plain);
    }
    msy_buf_reset(&link->out);
    msy_buf_trim(&link->plain);
    msy_buf_trim(&link->message);
    msy_sync_flushed(mesh);
}

static bool link_has_output(const struct msy_mesh_link *link)
{
    return !link->lost && (link->plain.len > 0 || link->out.len > 0);
}

void msy_mesh_links_flush(struct msy_mesh *mesh)
{
    for (uint32_t i = msy_mesh_link_index(mesh, mesh->touched.first);
         i < mesh->links_count && mesh->links[i]->number < mesh->touched.end; i++) {
        if (mesh->links[i]->touched && link_has_output(mesh->links[i])) {
            link_flush(mesh, mesh->links[i]);
        }
    }
    msy_links_notify_closed(mesh);
    const struct msy_link_range touched = mesh->touched;
    mesh->touched = (struct msy_link_range){0};
    uint32_t at = msy_mesh_link_index(mesh, touched.first);
    while (at < mesh->links_count && mesh->links[at]->number < touched.end) {
        struct msy_mesh_link *link = mesh->links[at];
        if (link->state != MSY_LINK_GONE) {
            link->touched = link->touched && link_has_output(link);
            if (link->touched) { /* The end of another session has caused it. */
                msy_mesh_link_touch(mesh, link);
            }
            at += 1;
            continue;
        }
        if (!link->lost) {
            link_emit_close(mesh, link->number);
        }
        msy_digest_session_end(mesh, link);
        msy_mesh_link_free(mesh, link);
        msy_array_close_gap(mesh->links_due_ms, mesh->links_count, at, sizeof(uint64_t));
        msy_array_close_gap(mesh->links, mesh->links_count--, at, sizeof *mesh->links);
    }
}
