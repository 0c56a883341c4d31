/* SPDX-License-Identifier: Apache-2.0 */
/* Real nodes with contents, driven through the public API. Site 0 founds the space of api_space(),
 * and the others connect only to the sites that a test names. */
#ifndef FILES_SITES_H
#define FILES_SITES_H

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "unit/api/api_kit.h"

enum { SITES = 6, KIB = 1024, MIB = 1024 * 1024, LARGE = MIB + 200 * KIB };

extern struct site {
    char path[API_PATH_BYTES_MAX], address[MESHSYNC_ADDRESS_BYTES_MAX];
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_options options;       /* May be changed before opening. */
    const meshsync_cold_tier *tier; /* Likewise. */
    meshsync_node *node;
    meshsync_space *space;
} sites[SITES];
/* For a wait that must succeed, and for one that must not. */
extern const meshsync_content_options patient, hasty;

#define SITE_TEST(name) cmocka_unit_test_setup_teardown(name, sites_setup, sites_teardown)
#define EVENTUALLY(condition)                                                                      \
    for (int tries = 0; !(condition); tries++) {                                                   \
        assert_true(tries < API_WAIT_MS / 10);                                                     \
        sites_pause();                                                                             \
    }
#define SAYS(expected, words, call)                                                                \
    do {                                                                                           \
        assert_string_equal(meshsync_status_name(call), #expected);                                \
        assert_string_equal(strstr(error.message, words) != NULL ? (words) : error.message,        \
                            words);                                                                \
    } while (0)

int sites_setup(void **state);
int sites_teardown(void **state);
void sites_pause(void);
/* Returns a path beside the nodes, which is valid until the next call. */
const char *sites_scratch(const char *name);
/* Returns incompressible bytes (up to 8 MiB), which are valid until the next call. */
uint8_t *sites_bytes(uint64_t seed, size_t len);
void sites_write_file(const char *path, uint64_t seed, size_t len);
void sites_check_file(const char *path, uint64_t seed, size_t len);

/* Opens a site, and starts it if it is an owner. */
void site_open(int site);
void site_close(int site);
/* Opens a site and joins it. The rule is set before the site receives anything. */
void site_join(int site, int inviter, meshsync_want want);
void site_connect(int site, int other);
/* Waits until `to` has the changes of `from`; site_settle() also waits for the wanted contents. */
void site_bring(int from, int to);
void site_settle(int from, int to);
void site_want(int site, meshsync_want want, uint32_t until);
/* Adds a content, and puts it into "r" unless the key is NULL. */
void site_put(int site, const char *key, const uint8_t *bytes, size_t len, meshsync_reference *out);
void site_put_random(int site, const char *key, uint64_t seed, size_t len, meshsync_reference *out);
/* Reads a content in pieces, and compares it with sites_bytes(). */
void site_check(int site, const meshsync_reference *reference, uint64_t seed, size_t len);
/* The results of these two are valid until the next call. */
const meshsync_content_info *site_info(int site, const meshsync_reference *reference,
                                       uint64_t flags);
const meshsync_content_status *site_status(int site);
bool site_has(int site, const meshsync_reference *reference);
/* Waits until fetching a content stalls for this reason. */
void site_stalls(int site, const meshsync_reference *reference, meshsync_stall stall);
/* Overwrites a byte of a large stored content. */
void site_damage(int site, const meshsync_reference *reference);

#endif
