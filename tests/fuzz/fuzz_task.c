/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes all that federated tasks read: definitions, layouts, records, files and rows. */
#include <math.h>
#include <stdlib.h>

#include "import_export/named.h"
#include "ml/federated/layout.h"
#include "ml/npy.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

/* Whatever can be created can be opened. */
static void take_definition(meshsync_bytes bytes)
{
    static const struct msy_fed_member members[] = {
        {{1}, {.device = {1}, .name = "a", .rights = MESHSYNC_ROLE_WRITER}},
        {{2}, {.device = {2}, .name = "b", .rights = MESHSYNC_ROLE_WRITER}},
        {{3}, {.device = {3}, .name = "c", .rights = MESHSYNC_ROLE_WRITER}}};
    static struct msy_fed_definition definition;
    meshsync_error error = {0};
    char *text = NULL;
    if (msy_fed_definition_parse(bytes, &definition, &error) == MESHSYNC_OK) {
        must(definition.minimum >= 2 && definition.minimum <= definition.contributors_count);
    }
    error.message[0] = '\0';
    if (msy_fed_definition_make(bytes, members[0].key, members, 3, &text, &error) == MESHSYNC_OK) {
        must(msy_fed_definition_parse(msy_key_name(text), &definition, &error) == MESHSYNC_OK);
    } else {
        must(error.message[0] != '\0');
    }
    free(text);
}

static void take_records(meshsync_bytes bytes)
{
    static const struct msy_fed_definition definition = {
        .size = 2, .minimum = 2, .contributors_count = 3, .aggregators_count = 2};
    struct msy_fed_record record;
    for (int step = MSY_FED_KEY; step <= MSY_FED_RESULT; step++) {
        if (!msy_fed_record_parse(&definition, (enum msy_fed_step)step, bytes, &record)) {
            continue;
        }
        unsigned listed = 0;
        must(record.body.len < bytes.len && msy_get_be16(record.verdict.blame) < 3);
        for (size_t at = 0; step == MSY_FED_LIST && at < record.body.len; at += 34) {
            const unsigned index = msy_get_be16(record.body.data + at);
            must(index < 3 && (listed >> index & 1) == 0);
            listed |= 1u << index;
        }
        must(step != MSY_FED_LIST || __builtin_popcount(listed) >= 2);
    }
    must(!msy_fed_vault_valid(&definition, bytes) || bytes.len == 112 || bytes.len == 136);
}

/* Merging never frees any budget. */
static void take_account(meshsync_bytes bytes)
{
    struct msy_fed_account account;
    struct msy_fed_account own = {.epsilon = 1, .delta = 0.1, .lives_count = 1, .lives = {{0, 99}}};
    uint8_t again[MSY_FED_ACCOUNT_BYTES_MAX];
    if (msy_fed_account_parse(bytes, &account)) {
        must(msy_bytes_equal(msy_fed_account_encode(&account, again), bytes));
        must(msy_fed_account_left(&account) < MSY_FED_COST_MAX);
        must(!msy_fed_account_merge(&own, &account) ||
             (msy_fed_account_spent(&own) >= 99 &&
              msy_fed_account_spent(&own) >= account.lives[0].cost));
    }
}

static void take_rows(meshsync_bytes bytes)
{
    struct npy npy;
    double row[256];
    int32_t clipped[256];
    if (npy_parse(bytes, &npy) != NULL || npy.columns == 0 || npy.columns > 256) {
        return;
    }
    for (size_t at = 0; at < npy.rows; at++) {
        uint64_t squares = 0;
        npy_get_row(&npy, at, row);
        for (size_t i = 0; i < npy.columns; i++) {
            row[i] = isfinite(row[i]) ? row[i] : 1;
        }
        (void)msy_fed_clip(row, npy.columns, 1, clipped);
        for (size_t i = 0; i < npy.columns; i++) {
            squares += (uint64_t)((int64_t)clipped[i] * clipped[i]);
            must(squares <= UINT64_C(1) << 60);
        }
    }
}

/* A valid layout can be printed, and a match moves each value to a place of its own. */
static bool take_layout(meshsync_bytes text)
{
    struct msy_fed_layout layout = {0};
    struct msy_fed_layout other = {0};
    uint32_t *places = NULL;
    const bool valid = msy_fed_layout_parse(text, &layout, NULL) == MESHSYNC_OK;
    must(msy_fed_layout_parse(msy_key_name("{\"fields\":[\"a\",[\"b\",\"c\",[2]]]}"), &other,
                              NULL) == MESHSYNC_OK);
    if (msy_fed_layout_match(&layout, "x", &other, "y", &places, NULL) == MESHSYNC_OK) {
        must(layout.size == 3);
        must(places == NULL || (places[0] == 1 && places[1] == 2 && places[2] == 0));
    }
    if (valid && layout.size <= 3) {
        json_t *root = json_loads(layout.text, 0, NULL);
        json_t *named = named_values(root, (const double[3]){0});
        must(named != NULL);
        json_decref(named);
        json_decref(root);
    }
    free(places);
    msy_fed_layout_fini(&layout);
    msy_fed_layout_fini(&other);
    return valid;
}

static bool take_named(void *user, const char *layout, const double *row)
{
    (void)user;
    (void)row;
    return take_layout(msy_key_name(layout));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const meshsync_bytes bytes = {data, size};
    take_definition(bytes);
    take_records(bytes);
    take_account(bytes);
    take_rows(bytes);
    (void)take_layout(bytes);
    (void)named_read(&(struct named_reader){.take = take_named, .size = 3}, bytes);
    return 0;
}
