/* SPDX-License-Identifier: Apache-2.0 */
/* Public structs begin with their size, so that later releases can add members. */
#ifndef MSY_BASE_SIZED_H
#define MSY_BASE_SIZED_H

#include <stddef.h>

#include <meshsync/status.h>

/*
 * Copies a struct from the application into `full`, which holds the defaults. Both structs begin
 * with a size_t field that gives their size. Returns E_INVALID if the application did not set the
 * size. Returns E_UNSUPPORTED if the application set a field that only a newer release supports.
 */
meshsync_status msy_check_read_sized(const void *given, void *full, size_t full_size,
                                     const char *what, meshsync_error *error);
/* Copies `full` into the application's struct, up to the size given in that struct's first field.
 * Returns E_INVALID if the size is not set. */
meshsync_status msy_check_write_sized(void *given, const void *full, size_t full_size,
                                      const char *what, meshsync_error *error);
/* Returns E_INVALID if the application passed a result struct without setting its size. Call this
 * first, so that an operation cannot take effect and then fail on this check. */
meshsync_status msy_check_result(const void *given, const char *what, meshsync_error *error);

#endif
