/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for tests of the content store: sample contents, and a transfer between two stores. */
#ifndef TESTS_UNIT_CONTENT_STORE_STORE_KIT_H
#define TESTS_UNIT_CONTENT_STORE_STORE_KIT_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "content_store/content_store.h"

#define OK(call) assert_int_equal(call, MESHSYNC_OK)
enum { MIB = 1 << 20, STORE_SAMPLE_BYTES = 12 << 20 };

extern struct msy_alloc store_alloc;
extern struct msy_cstore *store_peer; /* In memory. The source of store_fetch(). */
extern const uint8_t *store_key;      /* That of store_options(), or NULL. */
extern uint64_t store_now_ms;
extern _Atomic int store_damage_count;

/* Give each test a peer and a temporary directory, and check for leaks. */
int store_setup(void **state);
int store_teardown(void **state);
#define STORE_TEST(name) cmocka_unit_test_setup_teardown(name, store_setup, store_teardown)
int store_setup_encrypted(void **state);
#define ENCRYPTED_TEST(name)                                                                       \
    {                                                                                              \
#name " (encrypted)", name, store_setup_encrypted, store_teardown, NULL                    \
    }
#define STORE_TESTS(name) STORE_TEST(name), ENCRYPTED_TEST(name)

/* A path in that directory. The last 16 results are valid. */
const char *store_path(const char *name);
struct msy_cstore_options store_options(const char *name, uint64_t bytes_max);
struct msy_cstore *store_open(const char *name, uint64_t bytes_max);
/* Pseudorandom bytes, which differ for each `which`. */
meshsync_bytes store_sample(size_t which, size_t len);
struct msy_content_root store_add(struct msy_cstore *store, meshsync_bytes bytes);
struct msy_cstore_info store_info(struct msy_cstore *store, struct msy_content_root root);
struct msy_cstore_totals store_totals(struct msy_cstore *store);
/* Copies the lists, and the chunks that overlap a range, from the peer. */
meshsync_status store_fetch(struct msy_cstore *store, struct msy_content_root root, uint64_t first,
                            uint64_t end);
/* Returns the status of reading the whole content. The bytes that it gets must be right. */
meshsync_status store_read(struct msy_cstore *store, struct msy_content_root root,
                           meshsync_bytes expected);
/* Makes `root`, or nothing if it is NULL, the live content of a key. Returns the base. */
struct msy_content_root store_use(struct msy_cstore *store, const char *key,
                                  const struct msy_content_root *root);
/* Verifies all contents, and compares the totals with their records. */
void store_check(struct msy_cstore *store);
void store_write_file(const char *path, uint64_t offset, meshsync_bytes bytes);
/* The first path in that directory that matches a glob. Only the last result is valid. */
const char *store_first_match(const char *pattern);
/* Copies the store `from`, which has store_key, to `to`, and makes `key` the store_key. */
void store_convert(const char *from, const char *to, const uint8_t *key);
/* The sum of the sizes of the files below a directory. */
uint64_t store_tree_bytes(const char *path);
/* True if one of those files holds the first 64 bytes. */
bool store_tree_has(const char *path, meshsync_bytes bytes);

#endif
