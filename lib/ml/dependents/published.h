/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the Parquet and Delta copies that Python's Table.publish() has recorded. */
#ifndef MSY_ML_DEPENDENTS_PUBLISHED_H
#define MSY_ML_DEPENDENTS_PUBLISHED_H

#include "ml/dependents/command.h"

/* Reports each place to which any member has published the collection. */
meshsync_status msy_published_report(struct msy_command *call, meshsync_space *space,
                                     const char *collection);

#endif
