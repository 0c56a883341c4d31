/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the bytes and lists that a peer requested: by priority, within its credit, and compressed
 * where that is faster. */
#include "transfer/machine.h"

enum {
    PIECES_SAMPLE_US = 20000,
    PIECES_RAW_STREAK =
        8, /* After this many incompressible small pieces, one in as many is tried. */
    PIECES_FAST_BYTES_PER_S = 150000000, /* On a faster link, compression loses time. */
    PIECES_FAST_SAMPLES = 8,   /* Of the last 16. A burst can pass a slow link at any rate. */
    PIECES_LOAD_MAX = 8,       /* Below 5 MB/s, compression costs little even on a busy host. */
    PIECES_PROBE_SAMPLES = 16, /* Compression may itself limit the rate, so it pauses this often. */
    PIECES_REPORT_US = 20000,  /* The least time between reports of new spans to a peer. */
    PIECES_JOB_WORK_BYTES = 2048, /* What a lookup counts towards the work of a step. */
    PIECES_COMPLAINTS_MAX = 64    /* CORRUPT records in a row that cause a check. */
};

/* A busy host achieves less than its link carries. TCP measures only the first hop of a forwarded
 * port, so the load must explain the difference. */
static bool pieces_link_is_fast(const struct xfer_peer *peer)
{
    const struct msy_transfer_port *port = &peer->space->transfer->port;
    return __builtin_popcount(peer->fast_samples) >= PIECES_FAST_SAMPLES &&
           peer->send_rate.bytes_per_s >
               PIECES_FAST_BYTES_PER_S / 4 / xfer_min(port->load(port->user), PIECES_LOAD_MAX);
}

void msy_xfer_on_sent(struct xfer_peer *peer, const struct msy_content_link *sent)
{
    const uint64_t bytes = sent->count;
    msy_xfer_spare_keep(peer->space->transfer, sent);
    peer->fast_samples =
        (uint16_t)(peer->fast_samples << 1 | (sent->link_bytes_per_s > PIECES_FAST_BYTES_PER_S));
    peer->queued_bytes -= xfer_min(peer->queued_bytes, bytes);
    if (msy_xfer_rate_add(&peer->send_rate, bytes, peer->space->transfer->now_us,
                          PIECES_SAMPLE_US)) {
        uint64_t rate = peer->send_rate.bytes_per_s;
        peer->is_fast = rate > PIECES_FAST_BYTES_PER_S || pieces_link_is_fast(peer) ||
                        (rate > PIECES_FAST_BYTES_PER_S / 4 &&
                         peer->compressed_samples++ % PIECES_PROBE_SAMPLES == 0);
    }
}

static bool pieces_should_compress(const struct xfer_job *job)
{
    const struct xfer_peer *peer = job->peer;
    bool is_futile = job->get.root.levels == 0 && peer->raw_streak > PIECES_RAW_STREAK &&
                     peer->raw_streak % PIECES_RAW_STREAK != 0;
    return job->get.has_base || (!peer->is_fast && !is_futile);
}

static void pieces_load_tensors(struct xfer_space *space, const struct msy_content_root *root,
                                struct msy_tensor_map *map)
{
    const struct msy_buf *bytes = &space->transfer->bytes;
    size_t length = 0;
    if (msy_xfer_read(space, root, xfer_span(0, MSY_TENSOR_PREFIX_BYTES)) == MESHSYNC_OK) {
        length = msy_tensor_header_bytes(msy_buf_bytes(bytes), root->size);
    }
    if (length > 0 && msy_xfer_read(space, root, xfer_span(0, length)) != MESHSYNC_OK) {
        length = 0;
    }
    msy_tensor_map_init(map, space->alloc, msy_bytes(bytes->data, length), root->size);
}

static void pieces_forget(struct xfer_encoding *encoding)
{
    if (encoding->space != NULL) {
        msy_tensor_map_fini(&encoding->tensors);
        encoding->space = NULL;
    }
}

void msy_xfer_encodings_drop(struct xfer_space *space)
{
    for (size_t i = 0; i < XFER_ENCODINGS; i++) {
        if (space->transfer->encodings[i].space == space) {
            pieces_forget(&space->transfer->encodings[i]);
        }
    }
}

static struct xfer_encoding *pieces_encoding(struct xfer_space *space,
                                             const struct msy_get_record *get)
{
    struct msy_transfer *transfer = space->transfer;
    for (size_t i = 0; i < XFER_ENCODINGS; i++) {
        struct xfer_encoding *known = &transfer->encodings[i];
        if (known->space == space && msy_root_same(&known->root, &get->root) &&
            msy_root_same(&known->base, &get->base)) {
            return known;
        }
    }
    struct xfer_encoding *encoding =
        &transfer->encodings[transfer->next_encoding++ % XFER_ENCODINGS];
    pieces_forget(encoding);
    *encoding = (struct xfer_encoding){.space = space, .root = get->root, .base = get->base};
    pieces_load_tensors(space, &get->root, &encoding->tensors);
    if (get->base.size > 0 && encoding->tensors.tensors.len > 0) {
        struct msy_tensor_map base;
        pieces_load_tensors(space, &get->base, &base);
        msy_tensor_map_match(&encoding->tensors, &base);
        msy_tensor_map_fini(&base);
    }
    return encoding;
}

static void pieces_send(struct xfer_job *job, struct msy_piece_record *record)
{
    struct xfer_peer *peer = job->peer;
    struct msy_buf *out = msy_xfer_record(peer, MSY_CONTENT_PIECE);
    size_t before = out->len;
    record->number = job->get.number;
    msy_piece_record_encode(record, out);
    int64_t bytes = (int64_t)(out->len - before);
    struct msy_transfer *transfer = peer->space->transfer;
    if (transfer->serve_bytes != UINT64_MAX) {
        transfer->serve_bytes -= xfer_min(transfer->serve_bytes, (uint64_t)bytes);
        transfer->due_us = transfer->serve_bytes == 0 ? transfer->now_us : transfer->due_us;
    }
    peer->served_us = transfer->now_us;
    peer->piece_bytes_out += (uint64_t)bytes;
    peer->small_lead_bytes += job->get.root.size > MSY_CONTENT_PART_BYTES_MAX ? -bytes : bytes;
    peer->complaints_left += peer->complaints_left < PIECES_COMPLAINTS_MAX;
}

/* Keeps a piece within one tensor. Returns the shift to the same tensor in the base, or `shift`. */
static int64_t pieces_align(const struct msy_tensor_map *tensors, struct msy_byte_span *span,
                            struct msy_codec_piece *piece, int64_t shift)
{
    const struct msy_tensor *tensor = msy_tensor_map_find(tensors, span->first);
    if (tensor == NULL) {
        return shift;
    }
    if (tensor->first > span->first) {
        span->end = xfer_min(span->end, tensor->first);
        return shift;
    }
    span->end = xfer_min(span->end, tensor->end);
    piece->word_bytes = tensor->word_bytes;
    piece->offset = span->first - tensor->first;
    return tensor->base_first > 0 ? (int64_t)tensor->base_first - (int64_t)tensor->first : shift;
}

static meshsync_status pieces_send_bytes(struct xfer_job *job)
{
    struct xfer_space *space = job->peer->space;
    struct msy_transfer *transfer = space->transfer;
    const struct msy_get_record *get = &job->get;
    struct msy_byte_span span = job->spans.items[0];
    struct msy_codec_piece piece = {.offset = span.first};
    struct msy_codec_choice *choice = &job->peer->small_choice;
    int64_t shift = get->shift;
    bool compresses = pieces_should_compress(job);
    span.end = xfer_min(
        span.end, span.first + xfer_min(transfer->serve_bytes, msy_xfer_piece_bytes(job->peer)));
    if (job->is_partial) {
        struct msy_cstore_range present = {0, 0};
        meshsync_status found = msy_cstore_present(space->store, &get->root, span.first, &present);
        if (found != MESHSYNC_OK || present.first > span.first) {
            return found == MESHSYNC_E_NO_MEMORY ? found : MESHSYNC_E_NOT_FOUND;
        }
        span.end = xfer_min(span.end, present.end);
    }
    if (compresses && (get->has_base || get->root.size > MSY_CONTENT_PART_BYTES_MAX / 4)) {
        struct xfer_encoding *encoding = pieces_encoding(space, get);
        choice = &encoding->choice;
        shift = pieces_align(&encoding->tensors, &span, &piece, shift);
    }
    meshsync_status status = msy_xfer_read(space, &get->root, span);
    if (status != MESHSYNC_OK) {
        return status;
    }
    piece.plain = msy_buf_bytes(&transfer->bytes);
    struct msy_piece_record record = {.length = (uint32_t)piece.plain.len,
                                      .encoded = piece.plain,
                                      .base_offset = span.first + (uint64_t)shift};
    msy_buf_reset(&transfer->list);
    if (record.base_offset < get->base.size &&
        record.length <= get->base.size - record.base_offset &&
        msy_buf_reserve(&transfer->list, record.length) == MESHSYNC_OK &&
        msy_cstore_read_raw(space->store, &get->base, record.base_offset, transfer->list.data,
                            record.length) == MESHSYNC_OK) {
        piece.base = msy_bytes(transfer->list.data, record.length);
    }
    if (compresses) {
        record.encoded = msy_codec_encode(transfer->codec, choice, &piece, &record.coding);
    }
    if (get->root.levels == 0) {
        job->peer->raw_streak = record.coding.kind == MSY_CODEC_RAW ? job->peer->raw_streak + 1 : 0;
    }
    pieces_send(job, &record);
    (void)msy_spans_remove(space->alloc, &job->spans, span); /* A prefix needs no memory. */
    return MESHSYNC_OK;
}

static meshsync_status pieces_send_list(struct xfer_job *job)
{
    struct xfer_space *space = job->peer->space;
    struct msy_buf *list = &space->transfer->list;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(list);
    if (job->get.kind != MSY_GET_FINE) {
        status = msy_cstore_list_get(space->store, &job->get.root, job->get.node, list);
    } else {
        status = msy_xfer_read(space, &job->get.root, job->get.hull);
        meshsync_bytes bytes = msy_buf_bytes(&space->transfer->bytes);
        if (status == MESHSYNC_OK) {
            status = job->get.is_edges ? msy_xfer_edges_append(&job->spans, bytes.data, list)
                                       : msy_fine_list_append(bytes, list);
        }
    }
    if (status == MESHSYNC_OK) {
        struct msy_piece_record record = {.encoded = msy_buf_bytes(list)};
        pieces_send(job, &record);
    }
    return status;
}

/* Sends the next list node of a descent. After the last one, the job is an ordinary BYTES. */
static meshsync_status pieces_descend(struct xfer_job *job)
{
    struct msy_get_record *get = &job->get;
    struct msy_byte_span span = get->hull;
    struct msy_cstore_tree tree;
    struct msy_tree_item node;
    msy_cstore_tree_init(&tree, job->peer->space->store, &get->root);
    meshsync_status status = msy_tree_find(&tree.cursor, span.first, get->lists, &node);
    if (status == MESHSYNC_OK && get->lists == 1) {
        status = msy_xfer_descent_chunks(&tree.cursor, &span);
    }
    msy_tree_cursor_fini(&tree.cursor);
    memcpy(get->node, node.root.id, sizeof get->node);
    /* A damaged node is sent too, because the peer's CORRUPT starts the repair. */
    if ((status == MESHSYNC_OK || status == MESHSYNC_E_STORE_CORRUPT) &&
        (status = pieces_send_list(job)) == MESHSYNC_OK) {
        get->lists--;
        get->hull = job->spans.items[0] = span;
    }
    return status;
}

/* Checks a job when its turn comes, by which time a new reference may have been indexed. */
static bool pieces_check(struct xfer_job *job)
{
    struct xfer_space *space = job->peer->space;
    struct msy_cstore_info info;
    if (!msy_xfer_may_serve(job->peer, &job->get.root, &info) ||
        (!info.is_complete && info.present_bytes == 0 && job->get.kind != MSY_GET_LIST &&
         job->get.lists == 0)) {
        return false;
    }
    job->is_checked = true;
    job->is_partial = !info.is_complete;
    job->is_cached = (info.flags & MSY_CSTORE_KEEP) == 0;
    /* A delta reveals its base, so the peer must be allowed to read that too. */
    if (!msy_xfer_is_used(space, &job->get.base, &info) || !info.is_local) {
        job->get.base = (struct msy_content_root){0};
    }
    return true;
}

static void pieces_serve_job(struct xfer_job *job)
{
    struct xfer_space *space = job->peer->space;
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    space->transfer->work_bytes -= PIECES_JOB_WORK_BYTES;
    if (job->is_checked || pieces_check(job)) {
        status = job->get.lists > 0               ? pieces_descend(job)
                 : job->get.kind == MSY_GET_BYTES ? pieces_send_bytes(job)
                                                  : pieces_send_list(job);
    }
    if (status == MESHSYNC_E_NOT_FOUND && msy_xfer_job_hold(job)) {
        return;
    }
    if (status == MESHSYNC_E_TIMEOUT) {
        msy_xfer_append(&job->peer->parked, &job->in_peer, job);
    } else if (status != MESHSYNC_OK) {
        space->has_gained |= status == MESHSYNC_E_NO_MEMORY; /* The peer should ask again. */
        msy_xfer_job_end(job, MSY_HAVE_NOTHING);
    } else if (job->get.kind != MSY_GET_BYTES || job->spans.count == 0) {
        if (job->is_cached && job->get.kind == MSY_GET_BYTES) {
            (void)msy_cstore_touch(space->store, &job->get.root);
        }
        if (job->is_descent) {
            msy_xfer_have(job->peer, job->get.number, MSY_HAVE_NOTHING, 0);
        }
        msy_xfer_job_free(job);
    }
}

/* Parked jobs are older than the others, so they go first. */
void msy_xfer_unpark(struct xfer_peer *peer)
{
    struct xfer_job *first[XFER_LANES];
    for (unsigned lane = 0; lane < XFER_LANES; lane++) {
        first[lane] = msy_xfer_first(&peer->serving[lane]);
        if (first[lane] != NULL) {
            first[lane]->is_checked = first[lane]->is_checked && peer->parked.count == 0;
        }
    }
    uint32_t left = peer->parked.count; /* A query may park again. */
    for (struct xfer_job *job = NULL; left > 0 && (job = msy_xfer_first(&peer->parked)) != NULL;
         left--) {
        msy_xfer_unlink(&job->in_peer);
        if (job->get.kind == MSY_GET_TAKE_OVER) {
            msy_xfer_serve_query(job);
            continue;
        }
        const uint8_t lane = xfer_lane(job->get.priority, &job->get.root);
        job->is_checked = false;
        msy_xfer_insert(&peer->serving[lane], first[lane] != NULL ? &first[lane]->in_peer : NULL,
                        &job->in_peer, job);
    }
}

/* Small and large contents of the highest priority share the link by bytes. */
static struct xfer_job *pieces_next_job(struct xfer_peer *peer)
{
    for (unsigned lane = 0; lane < XFER_LANES; lane += 2) {
        struct xfer_job *small = msy_xfer_first(&peer->serving[lane]);
        struct xfer_job *large = msy_xfer_first(&peer->serving[lane + 1]);
        if (small != NULL && large != NULL) {
            return peer->small_lead_bytes <= 0 ? small : large;
        }
        if (small != NULL || large != NULL) {
            peer->small_lead_bytes = 0;
            return small != NULL ? small : large;
        }
    }
    return NULL;
}

void msy_xfer_report(struct xfer_job *watch)
{
    struct xfer_peer *peer = watch->peer;
    struct msy_have_record have = {
        .number = watch->get.number,
        .state = MSY_HAVE_SPANS,
        .spans = msy_xfer_spans(peer, watch->spans.items, watch->spans.count)};
    msy_have_record_encode(&have, msy_xfer_record(peer, MSY_CONTENT_HAVE));
    msy_spans_clear(peer->space->alloc, &watch->spans);
    msy_xfer_unlink(&watch->in_peer);
    xfer_owe_retry(peer, false);
}

void msy_xfer_serve(struct xfer_peer *peer)
{
    struct msy_transfer *transfer = peer->space->transfer;
    uint64_t queue_max = msy_xfer_queue_bytes(peer);
    for (uint32_t i = 0; transfer->serve_bytes == 0 && i < peer->jobs.end; i++) {
        if (peer->jobs.items[i] != NULL) {
            msy_xfer_job_end(peer->jobs.items[i], MSY_HAVE_PAUSED);
        }
    }
    if (peer->reporting.count > 0 && peer->queued_bytes < MSY_CONTENT_QUEUE_BYTES_MAX / 2 &&
        msy_xfer_is_due(transfer, peer->report_us)) {
        peer->report_us = transfer->now_us + PIECES_REPORT_US;
        XFER_EACH (xfer_job, watch, &peer->reporting, in_peer) {
            msy_xfer_report(watch);
        }
    }
    while (!peer->has_failed && transfer->serve_bytes > 0 && peer->piece_bytes_out < peer->credit &&
           peer->queued_bytes + peer->paced.body.len < queue_max) {
        struct xfer_job *job = pieces_next_job(peer);
        if (job == NULL) {
            return;
        }
        if (transfer->work_bytes <= 0) {
            transfer->due_us = transfer->now_us;
            return;
        }
        pieces_serve_job(job);
    }
}
