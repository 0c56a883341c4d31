/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that stores with the stubs of release 0.2 compute the same image as one with the full
 * history. That release wrote the three stores in tests/vectors/stubs-0.2.tar.gz. They have the
 * same 124 changes to registers, a counter and a map: "full" was never compacted, "compacted" was,
 * and "newcomer" received the stubs from it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "laws/image_lab.h"
#include "unit/api/api_kit.h"

static struct msy_image_result build_in(const char *folder, const char *name)
{
    char path[API_PATH_BYTES_MAX];
    const struct msy_store_options options = {.alloc = &image_lab.alloc,
                                              .path = path,
                                              .map_bytes = 1 << 26,
                                              .bytes_max = 1 << 25,
                                              .readers_max = 8};
    struct image_store store = {.space = 1};
    struct msy_vector cut;
    api_join(path, folder, name);
    image_must(msy_store_open_lmdb(&options, &store.store, NULL));
    image_must(msy_store_begin(store.store, MSY_TXN_WRITE, &store.txn));
    image_must(msy_store_load_flags(store.txn));
    msy_vector_init(&cut, &image_lab.alloc);
    image_must(msy_history_vector(store.txn, store.space, &cut));
    const struct msy_pins pins = image_slot_at(&store, &cut, 0);
    const struct msy_image_result result = image_build(&pins);
    assert_int_equal(result.outcome, MSY_IMAGE_DONE);
    msy_vector_fini(&cut);
    image_close(&store);
    return result;
}

static void test_stubs_give_the_digest_of_the_full_history(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char command[2 * API_PATH_BYTES_MAX];
    (void)state;
    api_folder(folder);
    (void)snprintf(command, sizeof command,
                   "tar -xzf tests/vectors/stubs-0.2.tar.gz --no-same-owner -C '%s'", folder);
    assert_int_equal(system(command), 0); /* NOLINT(cert-env33-c) */
    const struct msy_image_result full = build_in(folder, "full");
    const struct msy_image_result compacted = build_in(folder, "compacted");
    const struct msy_image_result newcomer = build_in(folder, "newcomer");
    api_remove(folder);
    assert_true(full.exact && !compacted.exact && !newcomer.exact);
    assert_memory_equal(compacted.digest, full.digest, sizeof full.digest);
    assert_memory_equal(newcomer.digest, full.digest, sizeof full.digest);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stubs_give_the_digest_of_the_full_history)};
    return cmocka_run_group_tests(tests, image_setup, image_teardown);
}
