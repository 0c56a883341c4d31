/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, announces and adopts the blob secret. */
#include "courier/blob_secret.h"

void msy_blob_secret_offer(struct msy_courier *courier, struct msy_note *note)
{
    struct msy_ledger *ledger = &courier->ledger;
    struct msy_blob_secret *secret = &ledger->secret;
    if (secret->since == 0) {
        secret->since = ledger->at.cursor + 1;
        memcpy(secret->revoked, courier->view.revoked, sizeof secret->revoked);
        courier->node->entropy.fill(courier->node->entropy.user, secret->key, sizeof secret->key);
    }
    if (note->base.count == 0 || !ledger->secret_is_shared) {
        note->secret = *secret;
    }
}

/* The older secret wins, because more files are stored under it. */
static int secret_compare(const struct msy_blob_secret *a, const struct msy_blob_secret *b)
{
    if (a->since != b->since) {
        return a->since < b->since ? -1 : 1;
    }
    return memcmp(a->key, b->key, sizeof a->key);
}

void msy_blob_secret_take(struct msy_courier *courier, const struct msy_ledger_item *item,
                          bool members_only)
{
    const struct msy_relay_view *view = &courier->view;
    struct msy_ledger *ledger = &courier->ledger;
    const struct msy_note *note = item->note;
    if (note->secret.since == 0 || !members_only ||
        memcmp(note->secret.revoked, view->revoked, sizeof view->revoked) != 0) {
        /* The envelopes before a root may be dropped. */
        ledger->secret_is_shared = ledger->secret_is_shared && note->base.count > 0;
        return;
    }
    const bool wins =
        ledger->secret.since == 0 || secret_compare(&note->secret, &ledger->secret) <= 0;
    if (wins) {
        msy_ledger_retire_secret(ledger);
        ledger->secret = note->secret;
        for (size_t i = 0; i < ledger->earlier_count; i++) {
            if (memcmp(ledger->earlier[i], note->secret.key, sizeof *ledger->earlier) == 0) {
                memmove(ledger->earlier[i], ledger->earlier[--ledger->earlier_count],
                        sizeof *ledger->earlier);
            }
        }
    }
    ledger->secret_is_shared = wins && item->for_all;
    if (memcmp(item->sender, view->self, sizeof view->self) != 0) {
        ledger->secret_is_tentative = false;
    }
}

void msy_blob_secret_keep(struct msy_courier *courier, const struct msy_ledger_item *item)
{
    struct msy_ledger *ledger = &courier->ledger;
    const meshsync_bytes tags = item->note->tags;
    /* The members may have used the secret of a sender that was revoked later. Such senders must
     * not fill the list, however. */
    const size_t max =
        MSY_LEDGER_EARLIER_MAX / (msy_relay_view_may(&courier->view, item->sender, 0) ? 1u : 2u) -
        1;
    if (item->note->secret.since != 0 && ledger->earlier_count < max) {
        msy_ledger_keep_secret(ledger, item->note->secret.key);
    }
    for (size_t at = 0; at < tags.len && ledger->earlier_count < max; at += MSY_NOTE_TAG_BYTES) {
        if (tags.data[at + MSY_TAG_ID_BYTES] == MSY_NOTE_EARLIER_SECRET) {
            msy_ledger_keep_secret(ledger, tags.data + at);
        }
    }
}

void msy_blob_secret_discard_earlier(struct msy_courier *courier)
{
    if (courier->ledger.earlier_count > 0) {
        msy_wipe(courier->ledger.earlier, sizeof courier->ledger.earlier);
        courier->ledger.earlier_count = 0;
        courier->save_ms = msy_node_mono_ms(courier->node);
    }
}

meshsync_status msy_blob_secret_check(const struct msy_courier *courier, meshsync_error *error)
{
    const struct msy_relay_view *view = &courier->view;
    struct msy_relay_view now;
    msy_relay_view_init(&now, view->space);
    now.erasures_lsn = view->erasures_lsn; /* It need not count them again. */
    const meshsync_status status = msy_relay_view_open(&now, error);
    bool holds = memcmp(now.revoked, courier->ledger.secret.revoked, sizeof now.revoked) == 0;
    for (size_t at = 0; at < view->members.len && holds; at += 32) {
        holds = msy_relay_view_may(&now, view->members.data + at, 0);
    }
    msy_relay_view_fini(&now);
    return status == MESHSYNC_OK && !holds ? MESHSYNC_E_TIMEOUT : status;
}
