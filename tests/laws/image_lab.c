/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the helpers for the tests of images. */
#include "laws/image_lab.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "state/image_read.h"
#include "wire/change_trim.h"
#include "wire/msgpack_check.h"

enum { BYTES_MAX = 1 << 28, MANY_OPS = 150 };

struct lab image_lab;
struct image_author image_author;
static struct lab *const lab = &image_lab;
static struct model *const model = &image_lab.model;
static uint64_t stamps; /* Timestamps issued in this history. Also the ordinals of epochs. */

int image_setup(void **state)
{
    (void)state;
    lab_open(lab, "this test");
    lab_remember_signatures(lab);
    lab->forks = true;
    msy_builder_init(&image_author.builder, &lab->alloc);
    msy_change_init(&image_author.change, &lab->alloc);
    msy_buf_init(&image_author.hashes, &lab->alloc, BYTES_MAX);
    return 0;
}

int image_teardown(void **state)
{
    (void)state;
    msy_builder_fini(&image_author.builder);
    msy_change_fini(&image_author.change);
    msy_buf_fini(&image_author.hashes);
    lab_close(lab);
    return 0;
}

void image_must(meshsync_status status)
{
    lab_must(lab, status, "a step of the test");
}

uint32_t image_draw(uint32_t bound)
{
    return (uint32_t)msy_prng_below(&lab->prng, bound);
}

/* ---- Writing changes ---- */

void image_begin(uint32_t device, const struct msy_tip *before, bool new_epoch)
{
    struct msy_change_header *header = &image_author.header;
    stamps = before == NULL && model->count == lab->base_count ? 1 : stamps + 1;
    memset(header, 0, sizeof *header);
    memcpy(header->space, model->changes[0].parsed.header.space, sizeof header->space);
    header->hlc = ((lab->now_ms - 60000) << 16) + stamps;
    header->seq = new_epoch ? 1 : before->seq + 1;
    if (new_epoch) {
        memcpy(header->device, msy_identity_public(lab->base[device].identity), 32);
        header->ordinal = 1 + stamps;
        header->has_predecessor = before != NULL;
        header->predecessor = before != NULL ? *before : header->predecessor;
    } else {
        header->actor = before->actor;
        memcpy(header->prev, before->hash, sizeof header->prev);
    }
    msy_builder_reset(&image_author.builder);
}

static meshsync_bytes make_path(uint8_t *path, const char *key, const char *field)
{
    size_t len = 0;
    assert_true(msy_path_append(path, &len, MESHSYNC_PATH_BYTES_MAX, msy_key_name(key)));
    assert_true(field == NULL ||
                msy_path_append(path, &len, MESHSYNC_PATH_BYTES_MAX, msy_key_name(field)));
    return msy_bytes(path, len);
}

void image_op(const char *collection, uint32_t kind, const char *key, const char *field,
              meshsync_bytes payload)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint32_t index = 0;
    image_must(msy_builder_op(&image_author.builder, msy_key_name(collection), kind,
                              make_path(path, key, field), payload, &index));
}

void image_kill(const struct msy_tip *tip, uint32_t index)
{
    const struct msy_ref ref = {tip->actor, tip->seq, msy_get_be64(tip->hash)};
    msy_builder_kill(&image_author.builder, &ref, index);
}

static void sign(void *user, meshsync_bytes message, uint8_t *signature)
{
    const struct lab_replica *replica = (const struct lab_replica *)user;
    memset(signature, 7, MSY_CHANGE_SIGNATURE_BYTES);
    if (replica != NULL) {
        msy_identity_sign(replica->identity, message, signature);
    }
}

void image_finish(uint32_t device, bool valid_signature)
{
    struct image_author *author = &image_author;
    uint8_t secret[MSY_CHANGE_SECRET_BYTES];
    const struct msy_change_seal seal = {secret, &msy_hasher_default, sign,
                                         valid_signature ? &lab->base[device] : NULL};
    const struct msy_built built = {&author->change, &author->hashes, author->tip.hash};
    msy_prng_fill(&lab->prng, secret, sizeof secret);
    image_must(msy_builder_finish(&author->builder, &author->header, &seal, &built, NULL));
    author->tip.actor = author->header.actor;
    author->tip.seq = author->header.seq;
}

uint32_t image_add(void)
{
    const int32_t index = model_add(model, msy_buf_bytes(&image_author.builder.out));
    assert_true(index >= 0);
    return (uint32_t)index;
}

struct msy_tip image_tip(uint32_t index)
{
    const struct msy_change_header *header = &model->changes[index].parsed.header;
    struct msy_tip tip = {.actor = header->actor, .seq = header->seq};
    memcpy(tip.hash, model->changes[index].hash, sizeof tip.hash);
    return tip;
}

/* ---- Random histories ---- */

/* Adds kill references: mostly to what the author has seen at the path, rarely to anything. */
static void random_kills(const struct model_set *seen, const char *collection, meshsync_bytes path)
{
    const uint32_t own = image_author.builder.ops_count;
    for (uint32_t i = lab->base_count; i < model->count; i++) {
        const struct msy_change *change = &model->changes[i].parsed;
        const struct msy_tip tip = image_tip(i);
        for (uint32_t k = 0; k < change->ops_count && k < 8; k++) {
            const uint32_t op = k < 4 ? k : image_draw(change->ops_count);
            const bool here = msy_bytes_equal(change->ops[op].path, path) &&
                              msy_bytes_equal(change->collections[change->ops[op].collection],
                                              msy_key_name(collection));
            const uint32_t permille = !here ? 2 : model_set_has(seen, i) ? 600 : 40;
            if (image_draw(1000) < permille) {
                image_kill(&tip, op);
            }
        }
    }
    if (own > 0 && image_draw(3) == 0) {
        msy_builder_kill_own(&image_author.builder, image_draw(own));
    }
    if (image_draw(300) == 0) {
        image_kill(&(struct msy_tip){.actor = {{9}}, .seq = 3, .hash = {1}}, 0);
    }
}

/* The vector of a CLEAR op. Without forks it may omit entries, so that epochs are implied. */
static meshsync_bytes random_vector(const struct model_set *seen, bool forks)
{
    struct msy_vector vector;
    msy_vector_init(&vector, &lab->alloc);
    for (uint32_t i = lab->base_count; i < model->count; i++) {
        const struct msy_tip tip = image_tip(i);
        if (model_set_has(seen, i) && (forks || image_draw(3) == 0)) {
            image_must(msy_vector_raise(&vector, &tip));
        }
    }
    msy_buf_reset(&lab->value);
    image_must(msy_mp_put_array(&lab->value, vector.count));
    for (uint32_t i = 0; i < vector.count; i++) {
        image_must(msy_mp_put_array(&lab->value, 2));
        image_must(msy_mp_put_bin(&lab->value, msy_bytes(vector.tips[i].actor.id, 16)));
        image_must(msy_mp_put_uint(&lab->value, vector.tips[i].seq));
    }
    msy_vector_fini(&vector);
    return msy_buf_bytes(&lab->value);
}

static void random_op(const struct model_set *seen, bool forks, bool plain)
{
    static const char *const records[] = {"tag", "tag", "seen", NULL, "invite", "erased"};
    static const char *const settings[] = {"policy", "layout", "schema", "schema"};
    static const uint8_t no_columns[] = {0xc7, 11, 2, 0x9a, 1, 1, 1, 0xa0, 0, 0, 1, 0, 0x90, 1};
    static const uint32_t kinds[] = {MSY_OP_ERASE, MSY_OP_ERASE,  MSY_OP_CLEAR,  MSY_OP_ADD,
                                     MSY_OP_RESET, MSY_OP_MEMBER, MSY_OP_MARKER, 9};
    static const uint8_t nil = 0xc0, empty = 0x90, five = 5;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    const uint32_t place = plain ? 20 : image_draw(60);
    const char *collection = place < 6    ? ""
                             : place == 6 ? "meshsync.schemas"
                             : place < 16 ? "y"
                                          : "x";
    const char *key = place == 3           ? settings[image_draw(4)]
                      : place < 6          ? records[place]
                      : image_draw(3) == 0 ? "a"
                                           : "ab";
    const char *field = place < 6 || image_draw(3) == 0 ? "f" : NULL;
    const uint32_t kind =
        place < 6 || plain || image_draw(3) > 0 ? MSY_OP_VALUE : kinds[image_draw(8)];
    if (!plain || image_draw(20) == 0) {
        random_kills(seen, collection, make_path(path, key, field));
    }
    image_op(collection, kind, key, field,
             kind == MSY_OP_CLEAR                         ? random_vector(seen, forks)
             : place == 3 && image_draw(2) == 0           ? msy_bytes(no_columns, sizeof no_columns)
             : kind == MSY_OP_RESET                       ? msy_bytes(&empty, 1)
             : kind == MSY_OP_ADD || kind == MSY_OP_VALUE ? msy_bytes(&five, 1)
                                                          : msy_bytes(&nil, 1));
}

/* Writes a change after `before`, or as the first of a device if that is -1. */
static uint32_t random_change(uint32_t device, int32_t before, bool new_epoch, bool forks,
                              bool valid)
{
    struct model_set seen = {{0}};
    struct msy_change_header *header = &image_author.header;
    const struct msy_tip tip = image_tip(before < 0 ? 0 : (uint32_t)before);
    const uint32_t head = model->count - 1 - image_draw(4);
    image_begin(device, before < 0 ? NULL : &tip, new_epoch);
    if (before >= 0) {
        model_close_over(model, &seen, (uint32_t)before);
    }
    if (!model_set_has(&seen, head) && image_draw(4) > 0 && naive_is_signed(model, head)) {
        header->heads[header->heads_count++] = image_tip(head);
        memset(header->heads[0].hash + MSY_HEAD_HASH_BYTES, 0, 32 - MSY_HEAD_HASH_BYTES);
        model_close_over(model, &seen, head);
    }
    const uint32_t ops = image_draw(150) == 0 ? MANY_OPS
                         : image_draw(2) == 0 ? 1
                                              : 1 + image_draw(4);
    for (uint32_t i = 0; i < ops; i++) {
        random_op(&seen, forks, ops == MANY_OPS);
    }
    image_finish(device, valid);
    return image_add();
}

/* Writes another first change for the epoch that the change `first` begins. */
static uint32_t fork_at_start(uint32_t device, uint32_t first)
{
    const struct model_set none = {{0}};
    const struct msy_tip tip = image_tip(first);
    image_begin(device, &tip, false);
    const uint64_t hlc = image_author.header.hlc;
    image_author.header = model->changes[first].parsed.header;
    image_author.header.hlc = hlc;
    random_op(&none, true, true);
    image_finish(device, true);
    return image_add();
}

void image_random_history(uint32_t count, bool forks)
{
    static uint32_t made[LAB_REPLICAS_MAX][MODEL_CHANGES_MAX];
    uint32_t counts[LAB_REPLICAS_MAX] = {0};
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t device =
            IMAGE_FIRST_AUTHOR + image_draw(LAB_REPLICAS_MAX - IMAGE_FIRST_AUTHOR);
        const uint32_t had = counts[device];
        const bool goes_back = had > 0 && image_draw(forks ? 6 : 15) == 0;
        const bool new_epoch = had == 0 || (goes_back && !forks) || image_draw(10) == 0;
        int32_t before =
            had == 0 ? -1 : (int32_t)made[device][goes_back ? image_draw(had) : had - 1];
        if (goes_back && forks && image_tip((uint32_t)before).seq == 1 && image_draw(2) == 0) {
            made[device][counts[device]++] = fork_at_start(device, (uint32_t)before);
            continue;
        }
        bool valid = new_epoch || goes_back || forks || image_draw(8) > 0;
        before = (int32_t)random_change(device, before, new_epoch, forks, valid);
        while (!valid) {
            valid = image_draw(3) > 0;
            before = (int32_t)random_change(device, before, false, forks, valid);
        }
        made[device][counts[device]++] = (uint32_t)before;
    }
}

void image_deliver(uint32_t replica)
{
    const struct model_set *has = &lab->replicas[replica].accepted;
    while (model_set_count(has) < model->count) {
        uint32_t run[64];
        uint32_t count = 0;
        uint32_t at = image_draw(model->count);
        bool ready = !model_set_has(has, at) && naive_is_signed(model, at - 1);
        for (bool more = ready; more; at++) { /* An unsigned change needs its successor. */
            const struct model_change *change = &model->changes[at];
            for (uint32_t i = 0; i < change->causes_count; i++) {
                const uint32_t cause = (uint32_t)change->causes[i];
                ready = ready && (model_set_has(has, cause) || (count > 0 && cause >= run[0]));
            }
            run[count++] = at;
            more = !naive_is_signed(model, at);
        }
        if (ready) {
            lab_deliver(lab, replica, run, count, LAB_TOGETHER);
        }
    }
}

struct naive_cut image_random_cut(uint32_t tips)
{
    struct naive_cut cut = {.model = model};
    for (uint32_t i = 0; i < lab->base_count; i++) {
        model_set_put(&cut.changes, i);
    }
    for (uint32_t i = 0; i < tips; i++) {
        model_close_over(model, &cut.changes,
                         lab->base_count + image_draw(model->count - lab->base_count));
    }
    return cut;
}

/* ---- Building ---- */

struct image_store image_open(uint32_t replica)
{
    struct image_store store = {.space = lab->replicas[replica].space};
    image_must(msy_store_memory_clone(lab->replicas[replica].store, &store.store));
    image_must(msy_store_begin(store.store, MSY_TXN_WRITE, &store.txn));
    image_must(msy_store_load_flags(store.txn));
    return store;
}

void image_close(struct image_store *store)
{
    msy_store_abort(store->txn);
    msy_store_close(store->store);
}

uint64_t image_lsn(const struct image_store *store, uint32_t index)
{
    const struct msy_tip tip = image_tip(index);
    uint64_t lsn = 0;
    const meshsync_status status =
        msy_history_find(store->txn, store->space, &tip.actor, tip.seq, tip.hash, &lsn);
    image_must(status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status);
    return status == MESHSYNC_OK ? lsn : 0;
}

struct msy_pins image_slot_at(const struct image_store *store, const struct msy_vector *cut,
                              uint32_t flags)
{
    struct msy_pins pins = {store->txn, store->space, 0};
    struct msy_cert cert = {.flags = flags};
    image_must(msy_image_describe(store->txn, store->space, cut, &lab->ours, &lab->theirs));
    cert.tips = msy_buf_bytes(&lab->ours);
    cert.excluded = msy_buf_bytes(&lab->theirs);
    memcpy(cert.space, model->changes[0].parsed.header.space, sizeof cert.space);
    memcpy(cert.signer, model->founder, sizeof cert.signer);
    msy_buf_reset(&lab->bytes);
    image_must(msy_cert_write(&cert, NULL, NULL, &lab->bytes));
    image_must(msy_pins_put_slot(&pins, MSY_SLOT_SNAPSHOT, MSY_SLOT_BUILDING,
                                 msy_buf_bytes(&lab->bytes), &lab->alloc));
    return pins;
}

struct msy_pins image_slot(const struct image_store *store, const struct naive_cut *cut,
                           uint32_t flags)
{
    struct msy_vector vector;
    msy_vector_init(&vector, &lab->alloc);
    image_must(msy_log_need(store->txn, MSY_NEED_EXCLUDED));
    for (uint32_t i = 0; i < model->count; i++) {
        struct msy_tip tip = image_tip(i);
        image_must(msy_excluded_mark(store->txn, store->space, image_lsn(store, i),
                                     !model_set_has(&cut->excluded, i)));
        if (naive_is_tip(cut, i)) {
            image_must(msy_history_resolve_tip(store->txn, store->space, &tip));
            image_must(msy_vector_raise(&vector, &tip));
        }
    }
    const struct msy_pins pins = image_slot_at(store, &vector, flags);
    msy_vector_fini(&vector);
    return pins;
}

struct msy_image_job *image_job(const struct msy_pins *pins)
{
    struct msy_image_job *job = msy_image_job_new(&lab->alloc, pins->space, pins->slot,
                                                  (const uint8_t *)"sixteen letters.");
    assert_non_null(job);
    return job;
}

struct countdown {
    struct msy_replica_limiter limiter;
    uint32_t left;
};

static bool counted_down(struct msy_replica_limiter *limiter)
{
    return --((struct countdown *)(void *)limiter)->left == 0;
}

struct msy_image_result image_step(struct msy_image_job *job, struct msy_store_txn *txn,
                                   uint32_t pieces)
{
    struct countdown countdown = {{counted_down}, pieces};
    struct msy_image_result result;
    lab_must(lab, msy_image_job_step(job, txn, &countdown.limiter, &result), "a step of the job");
    return result;
}

struct msy_image_result image_build(const struct msy_pins *pins)
{
    struct msy_image_job *job = image_job(pins);
    struct msy_image_result result = {.outcome = MSY_IMAGE_MORE};
    if (image_draw(4) == 0) {
        (void)image_step(job, pins->txn, 1 + image_draw(200));
        msy_image_job_free(job);
        job = image_job(pins);
    }
    while (result.outcome == MSY_IMAGE_MORE) {
        result = image_step(job, pins->txn, 1 + image_draw(40));
    }
    msy_image_job_free(job);
    return result;
}

void image_hold(struct msy_pins *pins, const struct msy_image_result *result)
{
    struct msy_slot slot;
    image_must(msy_pins_get_slot(pins, &slot));
    memcpy(slot.cert.digest, result->digest, sizeof result->digest);
    slot.cert.hlc = result->hlc;
    slot.cert.image_bytes = result->image_bytes;
    msy_buf_reset(&lab->bytes);
    image_must(msy_cert_write(&slot.cert, sign, &lab->base[0], &lab->bytes));
    image_must(msy_pins_put_slot(pins, MSY_SLOT_SNAPSHOT, MSY_SLOT_HELD, msy_buf_bytes(&lab->bytes),
                                 &lab->alloc));
}

void image_expect(const struct msy_pins *pins, const struct msy_image_result *result,
                  const struct naive_cut *cut)
{
    static const uint8_t scratch = MSY_PIN_SCRATCH;
    uint8_t digest[32];
    struct msy_image_row row = {.key = {NULL, 0}};
    struct msy_store_row left;
    size_t at = 0;
    if (result->outcome != MSY_IMAGE_DONE) {
        lab_fail(lab, "the builder ended with outcome %d", (int)result->outcome);
    }
    msy_buf_reset(&lab->theirs);
    msy_buf_reset(&lab->ours);
    naive_image(cut, &lab->theirs, digest);
    while (msy_pins_next(pins, row.key, &row) == MESHSYNC_OK) {
        image_must(msy_buf_append_u8(&lab->ours, (uint8_t)row.key.len));
        image_must(msy_buf_append(&lab->ours, row.key.data, row.key.len));
        image_must(msy_buf_append_be32(&lab->ours, (uint32_t)row.value.len));
        image_must(msy_buf_append(&lab->ours, row.value.data, row.value.len));
        if (lab->ours.len > lab->theirs.len ||
            memcmp(lab->ours.data + at, lab->theirs.data + at, lab->ours.len - at) != 0) {
            lab_fail(lab, "the oracle differs at a row of type %d: change %d, flags %u",
                     (int)row.type, model_find_hash(model, row.change.tip.hash), row.change.flags);
        }
        at = lab->ours.len;
    }
    if (at != lab->theirs.len || memcmp(digest, result->digest, sizeof digest) != 0) {
        lab_fail(lab, "the oracle has more rows, or another digest");
    }
    assert_int_equal(msy_pins_seek(pins, msy_bytes(&scratch, 1), &left), MESHSYNC_E_END);
}

void image_download(const struct msy_pins *pins, const uint8_t *digest, size_t budget_bytes,
                    struct msy_buf *out)
{
    struct msy_image_position position = {0};
    while (!msy_image_at_end(&position)) {
        const size_t start = out->len;
        struct msy_cursor cursor;
        struct msy_image_row row;
        image_must(msy_image_read(pins->txn, pins->space, digest, &position, budget_bytes, out));
        msy_cursor_init(&cursor, msy_bytes(out->data + start, out->len - start));
        image_must(msy_image_row_read(&cursor, &row));
        assert_true(out->len - start <= budget_bytes || msy_cursor_left(&cursor) == 0);
    }
}

/* ---- Altering the log ---- */

void image_trim(const struct image_store *store, uint32_t index, const uint8_t *forms)
{
    const uint64_t lsn = image_lsn(store, index);
    struct msy_change *change = &image_author.change;
    struct msy_buf *value = &lab->bytes;
    struct msy_record record;
    uint8_t key[8];
    uint8_t flags = 0;
    image_must(msy_history_record(store->txn, lsn, &record));
    image_must(msy_change_parse(change, record.change, NULL));
    for (uint32_t i = 0; i < change->ops_count; i++) {
        flags |= forms[i] == MSY_OP_INTACT ? 0 : MSY_RECORD_TRIMMED;
        flags |= forms[i] == MSY_OP_DROPPED ? MSY_RECORD_PARTIAL : 0;
    }
    if (flags == 0) {
        return;
    }
    msy_buf_reset(value);
    image_must(msy_buf_append(value, record.all.data, MSY_RECORD_HEAD_BYTES));
    image_must(msy_change_trim(&msy_hasher_default, change, forms, value));
    value->data[1] |= flags;
    msy_put_be32(value->data + MSY_RECORD_HEAD_BYTES - 4,
                 (uint32_t)(value->len - MSY_RECORD_HEAD_BYTES));
    image_must(msy_buf_append(value, record.trailer.data, record.trailer.len));
    image_must(msy_record_add_checksum(value, lsn));
    image_must(msy_store_put(store->txn, MSY_TABLE_LOG, msy_key_log(key, lsn), msy_buf_bytes(value),
                             MSY_PUT_ANY));
}

void image_discard(const struct image_store *store, uint32_t index, bool stub)
{
    const uint64_t lsn = image_lsn(store, index);
    const struct msy_tip tip = image_tip(index);
    uint8_t key[MSY_BY_ACTOR_KEY_BYTES];
    image_must(msy_log_need(store->txn, MSY_NEED_COMPACTED));
    image_must(msy_store_del(store->txn, MSY_TABLE_LOG, msy_key_log(key, lsn)));
    if (stub) {
        image_must(msy_stubs_put(store->txn, store->space, lsn, &tip, 0));
        return;
    }
    image_must(msy_store_del(store->txn, MSY_TABLE_BY_ACTOR,
                             msy_key_by_actor(key, store->space, &tip.actor, tip.seq, tip.hash)));
    image_must(msy_history_raise_floor(store->txn, store->space, &tip.actor, tip.seq));
}
