/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes schemas and the values checked against them. The input is a schema, a newline and a value.
 * A stored schema must always compile, and must agree with the strict form if that compiles too. */
#include <stdlib.h>
#include <string.h>

#include "ml/rules/check.h"
#include "ml/rules/large_json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static void check_all(struct msy_ruleset *stored, struct msy_ruleset *strict, meshsync_bytes value)
{
    static const uint8_t device[MESHSYNC_NODE_ID_BYTES];
    const meshsync_bytes fields[] = {meshsync_bytes_of("a"), meshsync_bytes_of("b"), value};
    uint8_t raw[16] = {0};
    double real = 0;
    memcpy(raw, value.data, value.len < sizeof raw ? value.len : sizeof raw);
    memcpy(&real, raw, sizeof real);
    const meshsync_cell cells[] = {
        {.name = "a", .type.kind = MESHSYNC_KIND_JSON, .bytes = value},
        {.name = "b", .type.kind = MESHSYNC_KIND_BYTES, .bytes = value},
        {.name = "c", .type.kind = MESHSYNC_KIND_TIME, .integer = (int64_t)msy_get_be64(raw)},
        meshsync_cell_float("d", real),
        meshsync_cell_vector("e", (meshsync_kind)(MESHSYNC_KIND_I1 + raw[0] % 11), raw, 2)};
    const meshsync_candidate forms[] = {
        {.cells = cells,
         .cells_count = 5,
         .device = device,
         .form = MESHSYNC_CANDIDATE_ROW,
         .reserved = raw[2] & 1},
        {.cells = cells + 1,
         .cells_count = 2,
         .device = device,
         .form = MESHSYNC_CANDIDATE_COLUMNS},
        {.cells = cells, .cells_count = 1, .device = device},
        {.cells = cells, .cells_count = 1, .device = device, .fields = {fields, 1 + raw[1] % 3U}}};
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        meshsync_error reason = {.status = MESHSYNC_OK};
        const meshsync_status verdict = msy_ruleset_check(stored, &forms[i], &reason);
        must(verdict == reason.status && (verdict == MESHSYNC_OK || verdict == MESHSYNC_E_REFUSED));
        must(msy_utf8_valid(meshsync_bytes_of(reason.message)) &&
             strchr(reason.message, 0x1b) == NULL);
        must(msy_ruleset_check(strict != NULL ? strict : stored, &forms[i], NULL) == verdict);
        must((msy_ruleset_compare(stored, &forms[0], &forms[i]) > 0) ==
             (msy_ruleset_compare(stored, &forms[i], &forms[0]) < 0));
    }
}

/* Large containers have a parser of their own. White space must not change the verdict. */
static void check_padded(struct msy_ruleset *rules, meshsync_bytes value)
{
    static const uint8_t device[MESHSYNC_NODE_ID_BYTES];
    static uint8_t padded[2 * MSY_LARGE_JSON_BYTES_MIN];
    size_t head = 0;
    while (head < value.len && (value.data[head] == '[' || value.data[head] == '{')) {
        head++;
    }
    if (head == 0 || value.len > MSY_LARGE_JSON_BYTES_MIN) {
        return;
    }
    meshsync_cell cell = {.name = "a", .type.kind = MESHSYNC_KIND_JSON, .bytes = value};
    const meshsync_candidate form = {.cells = &cell, .cells_count = 1, .device = device};
    const meshsync_status verdict = msy_ruleset_check(rules, &form, NULL);
    memcpy(padded, value.data, head);
    memset(padded + head, ' ', MSY_LARGE_JSON_BYTES_MIN);
    memcpy(padded + head + MSY_LARGE_JSON_BYTES_MIN, value.data + head, value.len - head);
    cell.bytes = msy_bytes(padded, value.len + MSY_LARGE_JSON_BYTES_MIN);
    must(msy_ruleset_check(rules, &form, NULL) == verdict);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size > 0 ? memchr(data, '\n', size) : NULL;
    const meshsync_bytes text = {data, end != NULL ? (size_t)(end - data) : size};
    struct msy_ruleset *stored = NULL;
    struct msy_ruleset *strict = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    must(msy_ruleset_new(text, MSY_RULESET_STORED, &stored, NULL) == MESHSYNC_OK);
    const meshsync_status status = msy_ruleset_new(
        text, size % 4 == 0 ? MSY_RULESET_MAP : MSY_RULESET_REGISTER, &strict, &error);
    must(status == error.status && (strict == NULL || stored != NULL));
    if (stored != NULL && end != NULL) {
        const meshsync_bytes value = msy_bytes(end + 1, size - text.len - 1);
        struct msy_ruleset *old = NULL;
        (void)msy_ruleset_new(text, MSY_RULESET_LEGACY, &old, NULL);
        /* Rules that are stored without a dialect must mean the same in both. */
        const bool same = strict != NULL &&
                          (strict->legacy == stored->legacy || (old != NULL && !strict->ambiguous));
        check_all(stored, same ? strict : old, value);
        check_padded(stored, value);
        if (strict != NULL && !same) {
            check_all(strict, NULL, value);
        }
        msy_ruleset_free(old);
    }
    msy_ruleset_free(stored);
    msy_ruleset_free(strict);
    return 0;
}
