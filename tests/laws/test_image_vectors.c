/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that the library accepts the signed snapshots in tests/vectors/snapshots.json, computes
 * their images from their changes, and rejects every altered certificate. With --write, it
 * regenerates the file.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>
#include <jansson.h>

#include "laws/image_lab.h"

#define VECTORS_FILE "tests/vectors/snapshots.json"

enum { BYTES_MAX = 1 << 14, CHANGES = 30 };

static struct lab *const lab = &image_lab;
static struct model *const model = &image_lab.model;

static json_t *hex_of(meshsync_bytes bytes)
{
    static char text[2 * BYTES_MAX + 1];
    assert_true(bytes.len <= BYTES_MAX);
    msy_hex_encode(text, bytes.data, bytes.len);
    return json_string(text);
}

static meshsync_bytes bytes_of(const json_t *hex, uint8_t out[BYTES_MAX])
{
    const char *text = json_string_value(hex);
    const size_t len = json_string_length(hex) / 2;
    assert_true(len <= BYTES_MAX);
    for (size_t i = 0; i < len; i++) {
        const char pair[] = {text[2 * i], text[2 * i + 1], 0};
        out[i] = (uint8_t)strtoul(pair, NULL, 16);
    }
    return msy_bytes(out, len);
}

static json_t *rows_of(const struct msy_pins *pins)
{
    json_t *rows = json_array();
    struct msy_image_row row = {.key = {NULL, 0}};
    while (msy_pins_next(pins, row.key, &row) == MESHSYNC_OK) {
        json_t *key = hex_of(row.key);
        json_array_append_new(rows, json_pack("[oo]", key, hex_of(row.value)));
    }
    return rows;
}

static json_t *make_vector(const char *name, uint64_t seed, bool forks)
{
    uint8_t id[MSY_CERT_ID_BYTES];
    struct msy_slot slot;
    struct msy_space_row_descriptor space;
    uint32_t first = 0;
    json_t *changes = json_array();
    lab_begin(lab, seed, 1);
    image_random_history(CHANGES, forks);
    image_deliver(0);
    struct naive_cut cut = image_random_cut(12);
    struct image_store store = image_open(0);
    for (uint32_t i = 0; i < model->count; i++) {
        const struct model_change *change = &model->changes[i];
        json_array_append_new(changes, hex_of(msy_bytes(change->bytes, change->bytes_len)));
        if (i >= lab->base_count && model_set_has(&cut.changes, i) && image_draw(6) == 0) {
            model_set_put(&cut.excluded, i);
        }
    }
    struct msy_pins pins = image_slot(&store, &cut, 0);
    const struct msy_image_result result = image_build(&pins);
    image_expect(&pins, &result, &cut);
    image_hold(&pins, &result);
    image_must(msy_pins_get_slot(&pins, &slot));
    msy_cert_id(&msy_hasher_default, &slot.cert, id);
    image_must(msy_history_next_space(store.txn, &first, &space));
    json_t *vector =
        json_pack("{s:s, s:o, s:o, s:o, s:o, s:o, s:o}", "name", name, "founder",
                  hex_of(msy_bytes(space.founder, 32)), "nonce", hex_of(msy_bytes(space.nonce, 16)),
                  "changes", changes, "certificate", hex_of(slot.cert.bytes), "id",
                  hex_of(msy_bytes(id, sizeof id)), "rows", rows_of(&pins));
    image_close(&store);
    lab_end(lab);
    return vector;
}

static void write_vectors(void **state)
{
    (void)state;
    json_t *first = make_vector("epochs", 3, false);
    json_t *made = json_pack("{s:[oo]}", "snapshots", first, make_vector("forks", 2, true));
    assert_int_equal(json_dump_file(made, VECTORS_FILE, JSON_INDENT(1) | JSON_PRESERVE_ORDER), 0);
    json_decref(made);
}

static void check_certificate(uint8_t *bytes, size_t len, const json_t *expected_id)
{
    uint8_t id[MSY_CERT_ID_BYTES];
    struct msy_cert cert;
    image_must(msy_cert_parse(msy_bytes(bytes, len), &cert));
    image_must(msy_cert_verify(&cert, msy_verify, &lab->alloc));
    msy_cert_id(&msy_hasher_default, &cert, id);
    json_t *found = hex_of(msy_bytes(id, sizeof id));
    assert_true(json_equal(found, expected_id));
    json_decref(found);
    assert_int_equal(msy_cert_parse(msy_bytes(bytes, len + 1), &cert), MESHSYNC_E_PROTOCOL);
    for (size_t at = 0; at < len; at++) {
        assert_int_equal(msy_cert_parse(msy_bytes(bytes, at), &cert), MESHSYNC_E_PROTOCOL);
        bytes[at] ^= (uint8_t)(1U << at % 8);
        assert_true(msy_cert_parse(msy_bytes(bytes, len), &cert) != MESHSYNC_OK ||
                    msy_cert_verify(&cert, msy_verify, &lab->alloc) == MESHSYNC_E_PROTOCOL);
        bytes[at] ^= (uint8_t)(1U << at % 8);
    }
}

/* Opens a store that has joined the vector's space and received its changes. */
static struct image_store receive(const json_t *vector)
{
    static uint8_t bytes[BYTES_MAX];
    static struct msy_ticket ticket = {.name = "vector"};
    const json_t *changes = json_object_get(vector, "changes");
    struct lab_replica replica = {.identity = lab->base[1].identity};
    struct image_store store = {.space = 1};
    memcpy(ticket.founder, bytes_of(json_object_get(vector, "founder"), bytes).data, 32);
    memcpy(ticket.nonce, bytes_of(json_object_get(vector, "nonce"), bytes).data, 16);
    msy_space_id(ticket.space, ticket.founder, ticket.nonce);
    msy_buf_reset(&lab->bytes);
    for (size_t i = 0; i < json_array_size(changes); i++) {
        const meshsync_bytes change = bytes_of(json_array_get(changes, i), bytes);
        image_must(msy_buf_append_be32(&lab->bytes, (uint32_t)change.len));
        image_must(msy_buf_append(&lab->bytes, change.data, change.len));
    }
    const struct msy_replica_event events[] = {
        {.type = MSY_REPLICA_JOIN, .ticket = &ticket},
        {.type = MSY_REPLICA_CHANGES, .space = store.space, .bytes = msy_buf_bytes(&lab->bytes)}};
    lab->now_ms += 2 * 86400 * 1000;
    msy_prng_init(&replica.prng, 1);
    image_must(msy_store_open_memory(&lab->alloc, &replica.store, NULL));
    lab_machine_open(lab, &replica);
    for (size_t i = 0; i < 2; i++) {
        image_must(msy_replica_step(replica.machine, &events[i], 1, lab->now_ms, NULL, NULL,
                                    &lab->effects));
    }
    msy_replica_close(replica.machine);
    store.store = replica.store;
    image_must(msy_store_begin(store.store, MSY_TXN_WRITE, &store.txn));
    return store;
}

static void test_the_vectors_are_reproduced(void **state)
{
    static uint8_t bytes[BYTES_MAX];
    json_t *file = json_load_file(VECTORS_FILE, 0, NULL);
    const json_t *vectors = json_object_get(file, "snapshots");
    (void)state;
    assert_int_equal(json_array_size(vectors), 2);
    for (size_t i = 0; i < json_array_size(vectors); i++) {
        const json_t *vector = json_array_get(vectors, i);
        const meshsync_bytes encoded = bytes_of(json_object_get(vector, "certificate"), bytes);
        struct msy_cert cert;
        check_certificate(bytes, encoded.len, json_object_get(vector, "id"));
        struct image_store store = receive(vector);
        struct msy_pins pins = {store.txn, store.space, 0};
        image_must(
            msy_pins_put_slot(&pins, MSY_SLOT_SNAPSHOT, MSY_SLOT_BUILDING, encoded, &lab->alloc));
        const struct msy_image_result result = image_build(&pins);
        image_must(msy_cert_parse(encoded, &cert));
        assert_int_equal(result.outcome, MSY_IMAGE_DONE);
        assert_memory_equal(result.digest, cert.digest, sizeof cert.digest);
        assert_int_equal(result.hlc, cert.hlc);
        json_t *rows = rows_of(&pins);
        assert_true(json_equal(rows, json_object_get(vector, "rows")));
        json_decref(rows);
        image_close(&store);
    }
    json_decref(file);
}

int main(int argc, char **argv)
{
    const bool writes = argc == 2 && strcmp(argv[1], "--write") == 0;
    const struct CMUnitTest write[] = {cmocka_unit_test(write_vectors)};
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_the_vectors_are_reproduced)};
    return writes ? cmocka_run_group_tests(write, image_setup, image_teardown)
                  : cmocka_run_group_tests(tests, image_setup, image_teardown);
}
