/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the columns whose values are also in the table's Arrow schema, which no erasure changes. */
#ifndef MSY_ML_DEPENDENTS_CATEGORIES_H
#define MSY_ML_DEPENDENTS_CATEGORIES_H

#include "ml/dependents/command.h"

meshsync_status msy_categories_report(struct msy_command *call, meshsync_space *space,
                                      const char *collection);

#endif
