/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a bundle file, and applies its signed snapshots and changes to a space. */
#include "archive/bundle_catch_up.h"
#include "archive/bundle_excluded.h"
#include "archive/bundle_file.h"
#include "archive/bundle_install.h"
#include "archive/bundle_tags.h"
#include "node/space_create_join_leave.h"
#include "secure/crypto.h"
#include "wire/message_snapshot.h"

/* Approximate size in bytes of the batches in which a bundle's changes are submitted to the writer
 * thread. */
#define MSY_BUNDLE_BATCH_BYTES_GOOD (4u << 20)

static meshsync_status bundle_space(const struct msy_bundle *bundle, meshsync_node *node,
                                    meshsync_space **space)
{
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    for (uint32_t i = 0;; i++) {
        meshsync_status status = msy_spaces_at(node, i, space, bundle->error);
        if (status == MESHSYNC_E_END) {
            return msy_fail(bundle->error, MESHSYNC_E_NOT_FOUND,
                            "this node does not have the bundle's space: join it with a ticket");
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (memcmp((*space)->id, bundle->info.space, sizeof bundle->info.space) == 0) {
            break;
        }
    }
    meshsync_status status = msy_node_begin_read(node, &txn, bundle->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_access_row(txn, msy_space_in(txn, (*space)->number), &row);
    const bool left = status == MESHSYNC_OK && row.left;
    msy_wipe(&row, sizeof row);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return msy_fail(bundle->error, status, "space \"%s\": %s", (*space)->name,
                        meshsync_strerror(status));
    }
    return left ? msy_fail(bundle->error, MESHSYNC_E_STATE, "this node has left space \"%s\"",
                           (*space)->name)
                : status;
}

/* Fills in bundle->origin if the change has the genesis record. The space id is a hash of the
 * record's founder and nonce, so these need no signature. The replica checks the change later. */
static meshsync_status bundle_find_origin(struct msy_bundle *bundle, meshsync_bytes bytes)
{
    struct msy_ticket *origin = bundle->origin;
    struct msy_change *change = bundle->change;
    struct msy_cursor in;
    struct msy_terms terms;
    meshsync_bytes array, founder, nonce, rest;
    uint32_t count = 0;
    if (origin == NULL || origin->version != 0 || bytes.len == 0) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_change_parse(change, bytes, NULL);
    if (status != MESHSYNC_OK || change->ops_count != 1 ||
        !msy_control_is(change->ops[0].path, "genesis") ||
        !msy_control_array(change->ops[0].payload, &array)) {
        return status == MESHSYNC_E_NO_MEMORY ? msy_fail(bundle->error, status, "out of memory")
                                              : MESHSYNC_OK;
    }
    msy_cursor_init(&in, array);
    if (!msy_mp_array(&in, &count) || !msy_mp_raw(&in, &rest) || !msy_mp_bin(&in, &founder) ||
        !msy_mp_bin(&in, &nonce) || founder.len != sizeof origin->founder ||
        nonce.len != sizeof origin->nonce) {
        return MESHSYNC_OK;
    }
    const bool has_terms = count > 3 && msy_mp_bin(&in, &rest) && msy_terms_read(rest, &terms);
    memcpy(origin->founder, founder.data, founder.len);
    memcpy(origin->nonce, nonce.data, nonce.len);
    if (has_terms) {
        msy_terms_nonce(rest, origin->nonce);
    }
    msy_space_id(origin->space, origin->founder, origin->nonce);
    if (memcmp(origin->space, bundle->info.space, sizeof origin->space) == 0) {
        origin->version = has_terms ? msy_terms_version(&terms) : 1;
    }
    return MESHSYNC_OK;
}

static meshsync_status bundle_seek_origin(struct msy_bundle *bundle)
{
    bundle->origin = (struct msy_ticket *)msy_new(bundle->alloc, sizeof *bundle->origin);
    bundle->change = bundle->origin != NULL
                         ? (struct msy_change *)msy_new(bundle->alloc, sizeof *bundle->change)
                         : NULL;
    if (bundle->change == NULL) {
        return msy_fail(bundle->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    msy_change_init(bundle->change, bundle->alloc);
    return MESHSYNC_OK;
}

meshsync_status msy_bundle_submit(struct msy_bundle *bundle, const meshsync_space *space,
                                  struct msy_work **work)
{
    struct msy_answer answer;
    if (*work == NULL) {
        return MESHSYNC_OK;
    }
    (*work)->event.type = MSY_REPLICA_CHANGES;
    (*work)->event.space = space->number;
    (*work)->event.bytes = msy_buf_bytes(&(*work)->bytes);
    meshsync_status status = msy_writer_call(&space->node->writer, *work, &answer);
    *work = NULL;
    bundle->info.accepted += answer.received.accepted;
    bundle->info.duplicate += answer.received.duplicate;
    bundle->info.pending += answer.received.pending;
    bundle->info.rejected += answer.received.rejected;
    if (status == MESHSYNC_E_PROTOCOL) {
        /* Continue with the valid changes. msy_bundle_apply() reports the rejected ones at the
         * end. */
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail_from(bundle->error, status, &answer.error, "%s", answer.error.message);
}

/* A malformed change counts as whole. The replica rejects it later. */
static enum msy_change_form bundle_form(meshsync_bytes change)
{
    struct msy_change_header header;
    meshsync_bytes header_bytes, body;
    const uint8_t *signature = NULL;
    return msy_change_parse_header(change, &header, &header_bytes, &signature, &body) == MESHSYNC_OK
               ? msy_change_form_of(body)
               : MSY_FORM_FULL;
}

/*
 * Checks and counts the changes of one message.
 *
 * A redacted change is a change whose values were erased. Anyone with access to the file could have
 * removed the values, so redacted changes are accepted only if the user trusts the file.
 *
 * A partial change is a change from which compaction removed some ops. Partial changes are
 * accepted only in an image, whose signer vouches that those ops are obsolete.
 */
static meshsync_status bundle_precheck(struct msy_bundle *bundle, meshsync_bytes list)
{
    struct msy_cursor cursor;
    meshsync_bytes change;
    msy_cursor_init(&cursor, list);
    while (msy_changes_next(&cursor, &change)) {
        const enum msy_change_form form = bundle_form(change);
        bundle->info.changes += 1;
        bundle->info.redacted += form == MSY_FORM_REDACTED ? 1 : 0;
        if (bundle_find_origin(bundle, change) != MESHSYNC_OK) {
            return MESHSYNC_E_NO_MEMORY;
        }
        if (form == MSY_FORM_PARTIAL) {
            return msy_bundle_malformed(bundle);
        }
        if (form == MSY_FORM_REDACTED && !bundle->job->trusted && !bundle->job->skips_redacted) {
            return msy_fail(bundle->error, MESHSYNC_E_REFUSED,
                            "values in the bundle are marked as erased, which cannot be verified: "
                            "if nobody can have altered the file, apply it as a trusted one");
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status bundle_append(const struct msy_bundle *bundle, meshsync_bytes list,
                                     struct msy_buf *out)
{
    struct msy_cursor cursor;
    meshsync_bytes change;
    if (bundle->job->trusted || bundle->info.redacted == 0) {
        return msy_buf_append(out, list.data, list.len);
    }
    const size_t start = msy_buf_begin(out);
    msy_cursor_init(&cursor, list);
    while (msy_changes_next(&cursor, &change)) {
        if (bundle_form(change) != MSY_FORM_REDACTED) {
            (void)msy_buf_append_be32(out, (uint32_t)change.len);
            (void)msy_buf_append(out, change.data, change.len);
        }
    }
    return msy_buf_end(out, start);
}

static meshsync_status bundle_gather(struct msy_bundle *bundle, const meshsync_space *space,
                                     struct msy_work **work, meshsync_bytes content)
{
    uint32_t channel = 0;
    uint32_t flags = 0;
    meshsync_bytes list;
    if (!msy_message_get_changes(content, &channel, &flags, &list)) {
        return msy_bundle_malformed(bundle);
    }
    if (space == NULL) {
        return bundle_precheck(bundle, list);
    }
    if (*work == NULL) {
        *work = msy_work_new(space->node);
    }
    if (*work == NULL || bundle_append(bundle, list, &(*work)->bytes) != MESHSYNC_OK) {
        return msy_fail(bundle->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    return (*work)->bytes.len < MSY_BUNDLE_BATCH_BYTES_GOOD
               ? MESHSYNC_OK
               : msy_bundle_submit(bundle, space, work);
}

/* Like bundle_read_all(), but leaves the last changes in *work. */
static meshsync_status bundle_read_into(struct msy_bundle *bundle, const meshsync_space *space,
                                        struct msy_work **work)
{
    uint8_t type = 0;
    meshsync_bytes content = {NULL, 0};
    bundle->at = BUNDLE_HEADER_BYTES;
    meshsync_status status = msy_bundle_next(bundle, &type, &content);
    while (status == MESHSYNC_OK) {
        if (type == MSY_MESSAGE_CHANGES) {
            status = bundle_gather(bundle, space, work, content);
        } else if (type == MSY_MESSAGE_TAG) { /* A tag's pages need the changes before them. */
            status = space != NULL ? msy_bundle_submit(bundle, space, work) : MESHSYNC_OK;
            status = status == MESHSYNC_OK ? msy_bundle_apply_tag(bundle, space, content) : status;
        } else if (type != MSY_MESSAGE_VECTOR && type != MSY_MESSAGE_IMAGE &&
                   type < MSY_MESSAGE_TYPE_OPTIONAL) {
            status = msy_bundle_malformed(bundle);
        }
        if (status == MESHSYNC_OK) {
            status = msy_bundle_next(bundle, &type, &content);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Applies all changes and tags to the space. If space is NULL, only checks and counts them. */
static meshsync_status bundle_read_all(struct msy_bundle *bundle, const meshsync_space *space)
{
    struct msy_work *work = NULL;
    meshsync_status status = bundle_read_into(bundle, space, &work);
    status =
        status == MESHSYNC_OK && space != NULL ? msy_bundle_submit(bundle, space, &work) : status;
    if (work != NULL) {
        work->release(work);
    }
    return status;
}

/* ---- Signed snapshots ---- */

/* The passes over a bundle's snapshots. INSTALL comes before the changes, which may depend on an
 * image. ADOPT comes after them, because they may complete the cut of a certificate. */
enum bundle_pass { BUNDLE_CHECK, BUNDLE_INSTALL, BUNDLE_FINISH, BUNDLE_ADOPT };

struct bundle_snapshot {
    struct msy_buf certificate;         /* Of the last SNAPSHOT message. */
    struct msy_image_position position; /* Of the last IMAGE message, if the image has more rows. */
    bool wanted;                        /* True while the rows of the image are to be staged. */
    bool waits;                         /* True if any image is waiting for another one. */
};

/* Returns true if the rows are well-formed and continue the image, and advances the position. */
static bool bundle_check_rows(struct bundle_snapshot *at, const struct msy_image_message *message)
{
    struct msy_image_position *position = &at->position;
    struct msy_cursor cursor;
    bool good = at->certificate.len > 0 && message->rows.len > 0 &&
                msy_bytes_equal(message->after, msy_bytes(position->key, position->len));
    msy_cursor_init(&cursor, message->rows);
    while (good && msy_cursor_left(&cursor) > 0) {
        struct msy_image_row row;
        good = !msy_image_at_end(position) && msy_image_row_read(&cursor, &row) == MESHSYNC_OK &&
               msy_bytes_compare(row.key, msy_bytes(position->key, position->len)) > 0;
        if (good) {
            position->len = (uint8_t)row.key.len;
            memcpy(position->key, row.key.data, row.key.len);
        }
    }
    return good && message->status ==
                       (msy_image_at_end(position) ? MSY_IMAGE_STATUS_LAST : MSY_IMAGE_STATUS_MORE);
}

/* Offers a snapshot whose image follows, and decides whether to install it. */
static meshsync_status bundle_want(struct msy_bundle *bundle, const meshsync_space *space,
                                   struct bundle_snapshot *at)
{
    enum msy_offer_result result = MSY_OFFER_HELD;
    const meshsync_status status =
        msy_bundle_offer(space, msy_buf_bytes(&at->certificate), &result, bundle->error);
    at->wanted = result != MSY_OFFER_HELD && result != MSY_OFFER_SKIPPED;
    return status == MESHSYNC_OK && result == MSY_OFFER_REFUSED
               ? msy_fail(bundle->error, MESHSYNC_E_PROTOCOL,
                          "this node refuses a snapshot in the bundle: have a current signer or "
                          "administrator compact the space, and create the bundle again")
               : status;
}

static meshsync_status bundle_on_image(struct msy_bundle *bundle, const meshsync_space *space,
                                       enum bundle_pass pass, struct bundle_snapshot *at,
                                       meshsync_bytes content)
{
    const meshsync_bytes certificate = msy_buf_bytes(&at->certificate);
    struct msy_image_message message;
    bool complete = false;
    bool waits = false;
    if (bundle->version < BUNDLE_VERSION_IMAGES || !msy_message_get_image(content, &message) ||
        (pass == BUNDLE_CHECK && !bundle_check_rows(at, &message))) {
        return msy_bundle_malformed(bundle);
    }
    struct msy_image_row row;
    struct msy_cursor rows;
    msy_cursor_init(&rows, message.rows);
    while (bundle->origin != NULL && bundle->origin->version == 0 && msy_cursor_left(&rows) > 0 &&
           msy_image_row_read(&rows, &row) == MESHSYNC_OK) {
        if (bundle_find_origin(bundle, row.body) != MESHSYNC_OK) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    const bool first = message.after.len == 0;
    bundle->info.snapshots += pass == BUNDLE_CHECK && first ? 1 : 0;
    meshsync_status status =
        pass == BUNDLE_CHECK || !first ? MESHSYNC_OK : bundle_want(bundle, space, at);
    if (status == MESHSYNC_OK && at->wanted) {
        status = msy_bundle_stage(space, certificate, message.after, message.rows, &complete,
                                  bundle->error);
    }
    if (status != MESHSYNC_OK || !complete) {
        return status;
    }
    at->wanted = false;
    status = msy_bundle_await(space, certificate, &waits, bundle->error);
    bundle->info.installed += status == MESHSYNC_OK && pass == BUNDLE_INSTALL ? 1 : 0;
    at->waits = at->waits || waits;
    return waits && pass == BUNDLE_FINISH
               ? msy_fail(bundle->error, MESHSYNC_E_PROTOCOL,
                          "a snapshot in the bundle lacks the erasure of one of its values: create "
                          "the bundle again")
               : status;
}

static meshsync_status bundle_on_snapshot(struct msy_bundle *bundle, const meshsync_space *space,
                                          enum bundle_pass pass, struct bundle_snapshot *at,
                                          meshsync_bytes content)
{
    struct msy_snapshot_message message;
    enum msy_offer_result result = MSY_OFFER_HELD;
    if (!msy_message_get_snapshot(content, &message) || message.certificate.len == 0 ||
        message.certificate.len > MSY_CERT_BYTES_MAX ||
        (at->position.len > 0 && !msy_image_at_end(&at->position))) {
        return msy_bundle_malformed(bundle);
    }
    at->position.len = 0;
    bundle->has_snapshots = true;
    msy_buf_reset(&at->certificate);
    if (msy_buf_append(&at->certificate, message.certificate.data, message.certificate.len) !=
        MESHSYNC_OK) {
        return msy_fail(bundle->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    return pass == BUNDLE_ADOPT
               ? msy_bundle_offer(space, message.certificate, &result, bundle->error)
               : MESHSYNC_OK;
}

/* Runs one pass over the SNAPSHOT and IMAGE messages, which precede the changes. */
static meshsync_status bundle_read_snapshots(struct msy_bundle *bundle, const meshsync_space *space,
                                             enum bundle_pass pass, bool *waits)
{
    struct bundle_snapshot at = {.wanted = false};
    meshsync_bytes content = {NULL, 0};
    uint8_t type = 0;
    bool changes = false;
    msy_buf_init(&at.certificate, bundle->alloc, MSY_CERT_BYTES_MAX);
    bundle->at = BUNDLE_HEADER_BYTES;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_bundle_next(bundle, &type, &content)) == MESHSYNC_OK) {
        changes = changes || type == MSY_MESSAGE_CHANGES;
        if (changes && pass != BUNDLE_CHECK) {
            break;
        }
        if (changes && (type == MSY_MESSAGE_SNAPSHOT || type == MSY_MESSAGE_IMAGE)) {
            status = msy_bundle_malformed(bundle);
        } else if (type == MSY_MESSAGE_SNAPSHOT) {
            status = bundle_on_snapshot(bundle, space, pass, &at, content);
        } else if (type == MSY_MESSAGE_IMAGE && pass != BUNDLE_ADOPT) {
            status = bundle_on_image(bundle, space, pass, &at, content);
        }
    }
    msy_buf_fini(&at.certificate);
    *waits = at.waits;
    if (status == MESHSYNC_E_END && at.position.len > 0 && !msy_image_at_end(&at.position)) {
        return msy_bundle_malformed(bundle);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status bundle_install_all(struct msy_bundle *bundle, const meshsync_space *space)
{
    bool waits = false;
    meshsync_status status = bundle_read_snapshots(bundle, space, BUNDLE_INSTALL, &waits);
    if (status == MESHSYNC_OK && waits) { /* A later image may have brought the erasure. */
        status = bundle_read_snapshots(bundle, space, BUNDLE_FINISH, &waits);
    }
    return status;
}

static meshsync_status bundle_apply_all(struct msy_bundle *bundle, const meshsync_space *space)
{
    /* Each running erasure deletes a staged image that has its value. The pauses grow, and allow
     * the erasures about 10 seconds in all. */
    enum { TRIES_MAX = 12 };
    bool waits = false;
    meshsync_status status = bundle_install_all(bundle, space);
    for (uint32_t i = 1; i < TRIES_MAX && status == MESHSYNC_E_BUSY; i++) {
        status = MESHSYNC_OK;
        for (uint32_t polls = 0; polls < 1U << (i - 1) && status == MESHSYNC_OK; polls++) {
            status = msy_bundle_pause(space, polls, bundle->error);
        }
        status = status == MESHSYNC_OK ? bundle_install_all(bundle, space) : status;
    }
    status = status == MESHSYNC_OK ? bundle_read_all(bundle, space) : status;
    return status == MESHSYNC_OK ? bundle_read_snapshots(bundle, space, BUNDLE_ADOPT, &waits)
                                 : status;
}

meshsync_status msy_bundle_apply_excerpt(struct msy_bundle *bundle, const meshsync_space *space,
                                         bool trusted, struct msy_work **batch)
{
    static const struct msy_bundle_job jobs[] = {{.skips_redacted = true}, {.trusted = true}};
    bool waits = false;
    bundle->job = &jobs[trusted ? 1 : 0];
    bundle->has_snapshots = false;
    meshsync_status status = bundle_read_snapshots(bundle, space, BUNDLE_CHECK, &waits);
    status = status == MESHSYNC_OK ? bundle_read_all(bundle, NULL) : status;
    if (status != MESHSYNC_OK || !bundle->has_snapshots) {
        return status == MESHSYNC_OK ? bundle_read_into(bundle, space, batch) : status;
    }
    status = msy_bundle_submit(bundle, space, batch);
    return status == MESHSYNC_OK ? bundle_apply_all(bundle, space) : status;
}

static meshsync_status bundle_collect_evidence(struct msy_bundle *bundle, struct msy_buf *evidence)
{
    meshsync_bytes content = {NULL, 0}, list;
    uint32_t channel = 0, flags = 0;
    uint8_t type = 0;
    meshsync_status status = MESHSYNC_OK;
    bundle->at = BUNDLE_HEADER_BYTES;
    while (status == MESHSYNC_OK &&
           (status = msy_bundle_next(bundle, &type, &content)) == MESHSYNC_OK) {
        if (type == MSY_MESSAGE_CHANGES &&
            msy_message_get_changes(content, &channel, &flags, &list)) {
            status = msy_preview_collect(evidence, list);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_bundle_may_redact(struct msy_bundle *bundle, const meshsync_space *space,
                                      const uint8_t sender[32], bool *may)
{
    struct msy_store_txn *txn = NULL;
    struct msy_perms_cache perms;
    struct msy_buf evidence;
    *may = false;
    msy_perms_cache_init(&perms, bundle->alloc, NULL);
    msy_buf_init(&evidence, bundle->alloc, UINT32_MAX);
    meshsync_status status = bundle_collect_evidence(bundle, &evidence);
    status = status == MESHSYNC_OK ? msy_node_begin_read(space->node, &txn, bundle->error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_preview_may_delete(&perms, txn, msy_space_in(txn, space->number),
                                        msy_buf_bytes(&evidence), sender, may);
        msy_node_end_read(txn);
    }
    msy_buf_fini(&evidence);
    msy_perms_cache_fini(&perms);
    return status;
}

meshsync_status msy_bundle_apply(meshsync_node *node, const char *path,
                                 const struct msy_bundle_job *job, meshsync_bundle_info *info,
                                 meshsync_error *error)
{
    struct msy_bundle bundle;
    meshsync_space *space = NULL;
    msy_bundle_init(&bundle, &node->alloc, error);
    bundle.job = job;
    meshsync_status status = msy_bundle_open(&bundle, node, path);
    if (status == MESHSYNC_OK) {
        status = job->adopt_as != NULL ? bundle_seek_origin(&bundle)
                                       : bundle_space(&bundle, node, &space);
    }
    /* Check first, so that a refused bundle has no effect. */
    bool waits = false;
    status = status == MESHSYNC_OK ? bundle_read_snapshots(&bundle, space, BUNDLE_CHECK, &waits)
                                   : status;
    status = status == MESHSYNC_OK ? bundle_read_all(&bundle, NULL) : status;
    if (status == MESHSYNC_OK && space != NULL) {
        status = msy_bundle_check_newcomer(&bundle, space);
    }
    if (status == MESHSYNC_OK && bundle.origin != NULL) {
        status = bundle.origin->version != 0
                     ? msy_admin_adopt(node, bundle.origin, job->adopt_as, &space, error)
                     : msy_fail(error, MESHSYNC_E_INVALID,
                                "the bundle lacks the first change of its space: begin with a "
                                "bundle that is not incremental");
    }
    uint64_t mark = 0, refused = 0;
    uint8_t key[MESHSYNC_NODE_ID_BYTES] = {0};
    status = status == MESHSYNC_OK ? msy_bundle_mark_log(&bundle, space, &mark) : status;
    status = status == MESHSYNC_OK ? bundle_apply_all(&bundle, space) : status;
    status = status == MESHSYNC_OK ? msy_bundle_report(&bundle, space) : status;
    status = status == MESHSYNC_OK ? msy_bundle_count_excluded(&bundle, space, mark, &refused, key)
                                   : status;
    status = status == MESHSYNC_OK ? job->applied(job->user, &bundle, space) : status;
    if (status == MESHSYNC_OK && bundle.info.rejected > 0) {
        status = msy_fail(error, MESHSYNC_E_PROTOCOL,
                          "the bundle has invalid changes: %llu rejected, %llu applied",
                          (unsigned long long)bundle.info.rejected,
                          (unsigned long long)bundle.info.accepted);
    }
    if (status == MESHSYNC_OK && bundle.info.pending > 0) {
        status = msy_fail_because(
            error, MESHSYNC_E_NOT_FOUND, MESHSYNC_REASON_CHANGES_PENDING,
            "%llu of %llu changes were not applied, because they need earlier ones or are dated in "
            "the future: apply the earlier bundles, or correct the clock, then apply this one "
            "again",
            (unsigned long long)bundle.info.pending, (unsigned long long)bundle.info.changes);
    }
    /* An adopted space is only read, as history. */
    if (status == MESHSYNC_OK && refused > 0 && job->adopt_as == NULL) {
        status = msy_fail(error, MESHSYNC_E_PERMISSION,
                          "%llu change%s excluded, and without effect: the bundle's creator "
                          "%016llx was revoked or lacked the right to write; an administrator can "
                          "reinstate it, or a member can repeat the writes",
                          (unsigned long long)refused, refused == 1 ? "" : "s",
                          (unsigned long long)msy_get_be64(key));
    }
    *info = bundle.info;
    msy_bundle_fini(&bundle);
    return status;
}
