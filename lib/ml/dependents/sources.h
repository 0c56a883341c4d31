/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the source whose upstream system still has the rows that are to be dropped or erased. */
#ifndef MSY_ML_DEPENDENTS_SOURCES_H
#define MSY_ML_DEPENDENTS_SOURCES_H

#include "ml/dependents/command.h"

/* `erasure` is NULL for a drop. */
meshsync_status msy_sources_report(struct msy_command *call, meshsync_space *space,
                                   const char *collection, const meshsync_erasure *erasure);

#endif
