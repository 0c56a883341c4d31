/* SPDX-License-Identifier: Apache-2.0 */
/* The threads that scan, upload, sweep and fetch. */
#ifndef MSY_COLD_JOBS_H
#define MSY_COLD_JOBS_H

#include "cold/tier.h"

void *msy_cold_jobs_main(void *user);
/* Needs the lock. Finds the discarding of the objects that this file names. */
struct msy_cold_discard **msy_cold_discard_find(struct msy_cold *cold, const char *path);
void msy_cold_discard_free(struct msy_cold *cold, struct msy_cold_discard **link);

#endif
