/* SPDX-License-Identifier: Apache-2.0 */
/* Object storage in a directory, with faults, and helpers for sites that use it as a cold tier. */
#ifndef FILES_OBJECTS_H
#define FILES_OBJECTS_H

#include <stdatomic.h>

#include "unit/files/sites.h"

enum objects_fault {
    OBJECTS_WORK,
    OBJECTS_DOWN,         /* Every call fails. */
    OBJECTS_HANG,         /* Calls wait until the fault ends or they are cancelled. */
    OBJECTS_LOSE_REPLIES, /* A put stores its object, and then fails. */
    OBJECTS_GARBLE_ONCE   /* The next get of data has a wrong byte. */
};
extern struct objects {
    char path[API_PATH_BYTES_MAX];
    _Atomic enum objects_fault fault;
    atomic_uint puts, gets, removes;
    atomic_size_t got_bytes;
    atomic_bool is_cancelled;
} objects;
extern const meshsync_cold_tier objects_tier;

enum { HUB = 0, BUDGET = 4 * MIB };
#define COLD_TEST(name) cmocka_unit_test_setup_teardown(name, objects_setup, sites_teardown)
/* Sets the sites up, and gives HUB the tier and a budget of BUDGET. */
int objects_setup(void **state);
/* Opens HUB. */
void hub_open(void);
/* Waits for the uploads, and then drops the local copies. */
void hub_freeze(void);
/* The result is valid until the next call. */
const meshsync_cold_status *hub_status(void);
uint64_t hub_verify(void);
void hub_clean(uint64_t flags);
meshsync_status site_erase(int site, const char *key, meshsync_error *error);

/* Counts the objects with data, and their bytes. */
size_t objects_count(void);
uint64_t objects_bytes(void);
/* Returns the path of the largest object, which is valid until the next call. */
const char *objects_largest(void);
void objects_flip(const char *path, uint64_t offset);
/* Returns the path of any name, which is valid until the next call. */
const char *objects_path(const char *name);

#endif
