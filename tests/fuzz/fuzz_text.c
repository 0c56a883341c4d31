/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes positions, the word diff, and edits of fields that a peer wrote. The input is two strings
 * with '|' between them, which serve as positions, texts, notes and other records. */
#include <stdlib.h>
#include <string.h>

#include "ml/text/diff.h"
#include "ml/text/items.h"
#include "node_fixture.h"

enum { ORACLE_WORDS_MAX = 200 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static void check_positions(meshsync_bytes left, meshsync_bytes right, uint8_t kind)
{
    static const uint8_t device[MESHSYNC_NODE_ID_BYTES] = {11, 11, 11, 11, 11}; /* AAAAA */
    struct msy_position_author author;
    struct msy_position made;
    msy_position_author_init(&author, kind, device);
    left.len = msy_position_valid(left, kind) ? left.len : 0;
    right.len =
        msy_position_valid(right, kind) && msy_bytes_compare(left, right) < 0 ? right.len : 0;
    if (msy_position_between(&author, left, right, &made)) {
        must(msy_bytes_compare(left, msy_position_bytes(&made)) < 0);
        msy_position_add_nonce(&made, UINT32_MAX, 65535);
        const meshsync_bytes position = msy_position_bytes(&made);
        must(right.len == 0 || msy_bytes_compare(position, right) < 0);
        must(position.len > MESHSYNC_PATH_BYTES_MAX || msy_position_valid(position, kind));
    }
}

static size_t longest_common(const struct msy_words *a, const struct msy_words *b)
{
    size_t row[ORACLE_WORDS_MAX + 1] = {0};
    for (size_t x = 0; x < a->count; x++) {
        for (size_t y = 0, diagonal = 0; y < b->count; y++) {
            const size_t above = row[y + 1];
            row[y + 1] = msy_bytes_equal(a->at[x].bytes, b->at[y].bytes) ? diagonal + 1
                         : above > row[y]                                ? above
                                                                         : row[y];
            diagonal = above;
        }
    }
    return row[b->count];
}

static size_t keep_common(struct msy_words *words)
{
    size_t count = 0;
    for (size_t i = 0; i < words->count; i++) {
        if (words->at[i].common) {
            words->at[count++] = words->at[i];
        }
    }
    return count;
}

static void check_diff(meshsync_bytes before, meshsync_bytes after)
{
    struct msy_words a = {0};
    struct msy_words b = {0};
    must(msy_words_add(&a, before, 0, NULL) == MESHSYNC_OK);
    must(msy_words_add(&b, after, 0, NULL) == MESHSYNC_OK);
    must(msy_words_diff(&a, &b, NULL) == MESHSYNC_OK);
    const size_t least = a.count + b.count <= ORACLE_WORDS_MAX ? longest_common(&a, &b) : 0;
    const size_t common = keep_common(&a);
    must(keep_common(&b) == common && common >= least);
    for (size_t i = 0; i < common; i++) {
        must(msy_bytes_equal(a.at[i].bytes, b.at[i].bytes));
    }
    free(a.at);
    free(b.at);
}

static void check_write(meshsync_txn *txn, meshsync_bytes key, meshsync_bytes wanted)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_text *text = NULL;
    const meshsync_status status = meshsync_txn_text_write(txn, "texts", key, wanted, NULL, NULL);
    if (status != MESHSYNC_E_TYPE && msy_utf8_valid(wanted)) {
        must(status == MESHSYNC_OK && meshsync_txn_snapshot(txn, &snapshot, NULL) == MESHSYNC_OK);
        must(meshsync_text_read(snapshot, "texts", key, &text, NULL) == MESHSYNC_OK);
        must(msy_bytes_equal(msy_bytes(text->text, text->len), wanted));
        meshsync_text_free(text);
    }
}

/* Reads and edits a text for which two devices have concurrently written these notes. */
static void check_notes(meshsync_txn *txn, const meshsync_bytes halves[2])
{
    static const char *const names[] = {"\377edit:00001AAAAAxyz", "\377edit:00001BBBBBxyz",
                                        ",9AAAAA9", ",9AAAAAB", ",9AAAAAD"};
    const meshsync_bytes key = meshsync_bytes_of("noted");
    const meshsync_value values[] = {{.type = MESHSYNC_VALUE_BYTES, .bytes = halves[0]},
                                     {.type = MESHSYNC_VALUE_BYTES, .bytes = halves[1]},
                                     meshsync_value_string(" a"),
                                     meshsync_value_string("\n\nb"),
                                     meshsync_value_string(" b")};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const meshsync_bytes parts[] = {key, meshsync_bytes_of(names[i])};
        must(meshsync_txn_put(txn, "texts", &(meshsync_path){parts, 2}, &values[i], NULL, NULL) ==
             MESHSYNC_OK);
    }
    check_write(txn, key, meshsync_bytes_of("a c\nnew\n\nb"));
}

/* Reads and edits a conflict of adjacent words, whose edits have these records of removed words. */
static void check_removed_words(meshsync_txn *txn, const meshsync_bytes halves[2])
{
#define LITERAL(text)                                                                              \
    {                                                                                              \
        (const uint8_t *)(text), sizeof(text) - 1                                                  \
    }
    const meshsync_bytes fields[][2] = {
        {LITERAL("\377edit:\0\0\0\0\0AAAAAxyz01"), halves[0]},
        {LITERAL("\377edit:\0\0\0\0\0BBBBBxyz01"), halves[1]},
        {LITERAL("\377edit:00001AAAAAxyz"), LITERAL("\0\2\0\0\10,9AAAAA9\10\10\0079AAAAA9\1")},
        {LITERAL("\377edit:00001BBBBBxyz"), LITERAL("\0\2\0\0\10,9AAAAAA\10\10\0079BBBBB9\1")},
        {LITERAL(",9AAAAA99AAAAA9"), LITERAL(" A")},
        {LITERAL(",9AAAAAA9BBBBB9"), LITERAL(" B")}};
#undef LITERAL
    const meshsync_bytes key = meshsync_bytes_of("recorded");
    meshsync_snapshot *snapshot = NULL;
    meshsync_text *text = NULL;
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
        const meshsync_bytes parts[] = {key, fields[i][0]};
        const meshsync_value value = {.type = fields[i][0].data[0] == ',' ? MESHSYNC_VALUE_STRING
                                                                          : MESHSYNC_VALUE_BYTES,
                                      .bytes = fields[i][1]};
        must(meshsync_txn_put(txn, "texts", &(meshsync_path){parts, 2}, &value, NULL, NULL) ==
             MESHSYNC_OK);
    }
    must(meshsync_txn_snapshot(txn, &snapshot, NULL) == MESHSYNC_OK);
    const meshsync_status status = meshsync_text_read(snapshot, "texts", key, &text, NULL);
    must(status == MESHSYNC_OK
             ? text->conflicts_count == 1 && msy_utf8_valid(msy_bytes(text->text, text->len))
             : status == MESHSYNC_E_TYPE || status == MESHSYNC_E_FORGOTTEN);
    meshsync_text_free(text);
    check_write(txn, key, meshsync_bytes_of("new\na B"));
}

/* Each part of a well-formed list is that part of the whole. */
static void check_windows(meshsync_txn *txn, meshsync_bytes key)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_list *all = NULL;
    must(meshsync_txn_snapshot(txn, &snapshot, NULL) == MESHSYNC_OK);
    const meshsync_status whole = meshsync_list_read(
        snapshot, "texts", key, (meshsync_list_range){0, MESHSYNC_LIST_ALL}, &all, NULL);
    for (int64_t index = -3; index < 3; index++) {
        meshsync_list *one = NULL;
        const meshsync_status status =
            meshsync_list_read(snapshot, "texts", key, (meshsync_list_range){index, 1}, &one, NULL);
        must(status == MESHSYNC_OK || (status == MESHSYNC_E_TYPE && whole == status));
        must(whole != MESHSYNC_OK ||
             (one->count == 1 && one->values->integer == all->values[(index + 3) % 3].integer));
        meshsync_list_free(one);
    }
    meshsync_list_free(all);
}

/* Reverses a list to which a peer has added this record and mark. */
static void check_order(meshsync_txn *txn, const meshsync_bytes halves[2])
{
    static const char *const names[] = {"!order-needs-0.6:000000000001abcdef01",
                                        "~order-needs-0.6:000000000001abcdef01", "+9AAAAA9",
                                        "+9AAAAAA", "+9AAAAAB"};
    const meshsync_bytes key = meshsync_bytes_of("moved");
    const meshsync_list_range all = {0, MESHSYNC_LIST_ALL}, end = {MESHSYNC_LIST_END, 0};
    const meshsync_value values[] = {{.type = MESHSYNC_VALUE_BYTES, .bytes = halves[0]},
                                     {.type = MESHSYNC_VALUE_BYTES, .bytes = halves[1]},
                                     meshsync_value_int(3),
                                     meshsync_value_int(2),
                                     meshsync_value_int(1)};
    const meshsync_value wanted[] = {values[4], values[3], values[2], meshsync_value_int(4)};
    meshsync_snapshot *snapshot = NULL;
    meshsync_list *list = NULL;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const meshsync_bytes parts[] = {key, meshsync_bytes_of(names[i])};
        must(meshsync_txn_put(txn, "texts", &(meshsync_path){parts, 2}, &values[i], NULL, NULL) ==
             MESHSYNC_OK);
    }
    check_windows(txn, key);
    meshsync_status status =
        meshsync_txn_list_splice(txn, "texts", key, end, (meshsync_list){wanted + 3, 1}, NULL);
    must(status == MESHSYNC_OK || status == MESHSYNC_E_TYPE);
    status = meshsync_txn_list_splice(txn, "texts", key, all, (meshsync_list){wanted, 4}, NULL);
    if (status != MESHSYNC_E_TYPE) {
        must(status == MESHSYNC_OK && meshsync_txn_snapshot(txn, &snapshot, NULL) == MESHSYNC_OK);
        must(meshsync_list_read(snapshot, "texts", key, all, &list, NULL) == MESHSYNC_OK);
        must(list->count == 4);
        for (size_t i = 0; i < list->count; i++) {
            must(list->values[i].integer == wanted[i].integer);
        }
        meshsync_list_free(list);
    }
}

static void check_edits(const meshsync_bytes halves[2])
{
    meshsync_space *space = place_get()->space;
    meshsync_txn *txn = NULL;
    const meshsync_bytes key = meshsync_bytes_of("k");
    must(meshsync_collection_ensure(space, "texts", MESHSYNC_MAP, MESHSYNC_VIEW_LWW, NULL, 0,
                                    NULL) == MESHSYNC_OK);
    must(meshsync_txn_begin(space, &txn, NULL) == MESHSYNC_OK);
    for (int i = 0; i < 2; i++) {
        const meshsync_bytes parts[] = {key, halves[i]};
        const meshsync_value value = meshsync_value_string(i == 0 ? " a b" : " c");
        const meshsync_status status =
            meshsync_txn_put(txn, "texts", &(meshsync_path){parts, 2}, &value, NULL, NULL);
        must(status == MESHSYNC_OK || status == MESHSYNC_E_LIMIT || status == MESHSYNC_E_INVALID);
    }
    check_write(txn, key, meshsync_bytes_of("1 a b 2 c 3"));
    check_write(txn, meshsync_bytes_of("new"), halves[0]);
    check_write(txn, meshsync_bytes_of("new"), halves[1]);
    check_notes(txn, halves);
    check_removed_words(txn, halves);
    check_order(txn, halves);
    meshsync_txn_abort(txn);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *bar = size > 0 ? memchr(data, '|', size) : NULL;
    if (bar != NULL) {
        const size_t len = (size_t)(bar - data);
        const meshsync_bytes halves[] = {{data, len}, {bar + 1, size - len - 1}};
        check_positions(halves[0], halves[1], MSY_POSITION_TEXT);
        check_diff(halves[0], halves[1]);
        check_edits(halves);
    }
    return 0;
}
