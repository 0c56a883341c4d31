/* SPDX-License-Identifier: Apache-2.0 */
/* Profiles merge in any order, rarely raise false alarms, and reject malformed input. */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <stdlib.h>

#include "ml/profile/profile.h"

enum { PACKED_BYTES = 1 << 16 };

static meshsync_error error;
static uint64_t seed;

static double uniform(void)
{
    seed = seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (double)(seed >> 11) / 0x1p53;
}

static meshsync_profile *empty(void)
{
    meshsync_profile *profile = NULL;
    API_OK(meshsync_profile_new(NULL, &profile, &error));
    return profile;
}

static meshsync_bytes packed(const meshsync_profile *profile, uint8_t *bytes)
{
    size_t len = PACKED_BYTES;
    API_OK(meshsync_profile_pack(profile, bytes, &len, &error));
    return (meshsync_bytes){bytes, len};
}

static meshsync_profile *sample(int rows, double scale)
{
    meshsync_profile *profile = empty();
    for (int i = 0; i < rows; i++) {
        const char text[2] = {(char)('a' + 12 * pow(uniform(), 2)), '\0'};
        meshsync_cell cells[3];
        cells[0] = meshsync_cell_float("real", scale * uniform());
        cells[1] = meshsync_cell_string("text", uniform() < 0.5 ? text : NULL);
        cells[2] = meshsync_cell_bool("flag", uniform() < 0.5);
        API_OK(meshsync_profile_add_row(profile, cells, 3, &error));
    }
    return profile;
}

static int32_t note_drift(void *drifted, const meshsync_drift *column)
{
    *(int *)drifted |= column->drifted != 0;
    return 0;
}

/* Frees both profiles. */
static int alarms(meshsync_profile *before, meshsync_profile *after, double threshold)
{
    int drifted = 0;
    API_OK(meshsync_profile_drift(before, after, threshold, note_drift, &drifted, &error));
    meshsync_profile_free(before);
    meshsync_profile_free(after);
    return drifted;
}

static void false_alarms_are_rare_and_real_drift_is_found(void **state)
{
    int count = 0;
    (void)state;
    seed = 1;
    for (int i = 0; i < 2000; i++) {
        meshsync_profile *before = sample(i % 50 == 0 ? 3000 : 5 + i % 200, 1);
        count += alarms(before, sample(5 + i % 170, 1), 0);
    }
    assert_in_range(count, 0, 20);
    for (int i = 0; i < 20; i++) {
        meshsync_profile *before = sample(1000, 1);
        assert_true(alarms(before, sample(1000, 1.25), MESHSYNC_DRIFT_THRESHOLD));
    }
}

static void assert_same(const struct msy_summary *a, const struct msy_summary *b)
{
    static struct msy_buckets sorted[2];
    msy_histogram_sort(&a->histogram, 0, &sorted[0]);
    msy_histogram_sort(&b->histogram, 0, &sorted[1]);
    assert_int_equal(sorted[0].shift, sorted[1].shift);
    assert_int_equal(sorted[0].count, sorted[1].count);
    assert_memory_equal(sorted[0].items, sorted[1].items,
                        sorted[0].count * sizeof(struct msy_bucket));
    assert_memory_equal(a->registers, b->registers, sizeof a->registers);
    assert_memory_equal(&a->min.value, &b->min.value, sizeof(double));
    assert_memory_equal(&a->max.value, &b->max.value, sizeof(double));
    assert_true(fabs(a->mean - b->mean) < 1e-9 && fabs(a->squares - b->squares) < 1e-6);
}

static void any_split_and_merge_order_gives_the_same_histogram(void **state)
{
    static const double special[] = {-0.0, 0.0, HUGE_VAL, -HUGE_VAL, (double)NAN, 5e-324};
    static uint8_t bytes[PACKED_BYTES];
    (void)state;
    seed = 2;
    for (int rows = 3; rows < 12000; rows += rows / 2) {
        meshsync_profile *whole = empty();
        meshsync_profile *parts[6] = {empty(), empty(), empty(), empty(), empty(), empty()};
        for (int i = 0; i < rows; i++) {
            char text[16];
            (void)snprintf(text, sizeof text, "%d", (int)(uniform() * rows));
            const meshsync_cell cells[] = {
                meshsync_cell_float("x", i % 99 < 6 ? special[i % 99] : uniform() - 0.5),
                meshsync_cell_string("s", text), meshsync_cell_null("none")};
            API_OK(meshsync_profile_add_row(whole, cells, 3, &error));
            API_OK(meshsync_profile_add_row(parts[(int)(5 * pow(uniform(), 3))], cells, 3, &error));
        }
        for (int last = 5; last > 0; last--) {
            const int from = (int)(uniform() * (last + 1));
            meshsync_profile *copy = NULL;
            API_OK(meshsync_profile_unpack(packed(parts[from], bytes), &copy, &error));
            meshsync_profile_free(parts[from]);
            parts[from] = parts[last];
            API_OK(meshsync_profile_merge(parts[(int)(uniform() * last)], copy, &error));
            meshsync_profile_free(copy);
        }
        for (int i = 0; i < 2; i++) {
            const int type = i == 0 ? MESHSYNC_PROFILE_NUMBER : MESHSYNC_PROFILE_STRING;
            assert_same(whole->columns[i].summaries[type], parts[0]->columns[i].summaries[type]);
        }
        assert_int_equal(meshsync_profile_rows(parts[0]), rows);
        assert_false(alarms(whole, parts[0], 0));
    }
}

static void damaged_bytes_are_rejected_or_usable(void **state)
{
    static uint8_t bytes[PACKED_BYTES];
    (void)state;
    seed = 3;
    meshsync_profile *profile = sample(30, 1);
    const meshsync_bytes all = packed(profile, bytes);
    meshsync_profile_free(profile);
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_profile_unpack(msy_bytes(bytes, all.len + 1), &profile, &error));
    for (size_t i = 0; i < all.len; i++) {
        API_FAILS(MESHSYNC_E_INVALID,
                  meshsync_profile_unpack(msy_bytes(bytes, i), &profile, &error));
        assert_null(profile);
        bytes[i] ^= (uint8_t)(1u << i % 8);
        if (meshsync_profile_unpack(all, &profile, NULL) == MESHSYNC_OK) {
            (void)alarms(profile, sample(5, 1), 0);
        }
        bytes[i] ^= (uint8_t)(1u << i % 8);
    }
    bytes[4] = 2;
    API_FAILS(MESHSYNC_E_UNSUPPORTED, meshsync_profile_unpack(all, &profile, &error));
}

static void a_failed_call_changes_nothing(void **state)
{
    static uint8_t bytes[2][PACKED_BYTES];
    const meshsync_cell bad[] = {meshsync_cell_int("new", 1),
                                 meshsync_cell_int(NULL, 1),
                                 meshsync_cell_int("\xff", 1),
                                 meshsync_cell_string("s", "\xff"),
                                 {.name = "d", .type.kind = MESHSYNC_KIND_DECIMAL},
                                 {.name = "k", .type.kind = 99}};
    meshsync_profile *profile = sample(10, 1);
    meshsync_profile *wide = empty();
    const meshsync_bytes before = packed(profile, bytes[0]);
    meshsync_profile_stats unsized = {0};
    meshsync_quantile quantile;
    (void)state;
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        const meshsync_cell cells[] = {meshsync_cell_int("real", 1), bad[0], bad[i]};
        API_FAILS(MESHSYNC_E_INVALID, meshsync_profile_add_row(profile, cells, 3, &error));
    }
    for (int i = 0; i < MESHSYNC_PROFILE_COLUMNS_MAX; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%d", i);
        const meshsync_cell cell = meshsync_cell_int(name, i);
        API_OK(meshsync_profile_add_row(wide, &cell, 1, &error));
    }
    API_FAILS(MESHSYNC_E_LIMIT, meshsync_profile_merge(profile, wide, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_profile_merge(profile, profile, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_profile_merge(profile, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_profile_column(profile, "real", &unsized, &error));
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_profile_quantile(profile, "real", (double)NAN, &quantile, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND,
              meshsync_profile_quantile(profile, "new", 0, &quantile, &error));
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_profile_drift(profile, wide, 2, note_drift, NULL, &error));
    assert_true(msy_bytes_equal(before, packed(profile, bytes[1])));
    meshsync_profile_free(profile);
    meshsync_profile_free(wide);
}

static int32_t cancel(void *user)
{
    (void)user;
    return 1;
}

static void a_collection_is_profiled_unless_cancelled(void **state)
{
    const meshsync_profile_options cancelling = {.size = sizeof cancelling, .interrupt = cancel};
    meshsync_profile_stats stats = {.size = sizeof stats};
    meshsync_profile *profile = NULL;
    meshsync_snapshot *snapshot = NULL;
    char folder[API_PATH_BYTES_MAX];
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    api_put(space, "a", "text");
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    api_put(space, "b", "later");
    API_FAILS(MESHSYNC_E_CANCELLED,
              meshsync_profile_take(space, snapshot, "r", &cancelling, &profile, &error));
    API_FAILS(MESHSYNC_E_TYPE, meshsync_profile_take(space, snapshot, "t", NULL, &profile, &error));
    API_OK(meshsync_profile_take(space, snapshot, "r", NULL, &profile, &error));
    meshsync_snapshot_close(snapshot);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    API_OK(meshsync_profile_column(profile, "value", &stats, &error));
    assert_int_equal(stats.count, 1);
    assert_string_equal(stats.frequent[0].label, "text");
    meshsync_profile_free(profile);
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(false_alarms_are_rare_and_real_drift_is_found),
        cmocka_unit_test(any_split_and_merge_order_gives_the_same_histogram),
        cmocka_unit_test(damaged_bytes_are_rejected_or_usable),
        cmocka_unit_test(a_failed_call_changes_nothing),
        cmocka_unit_test(a_collection_is_profiled_unless_cancelled),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
