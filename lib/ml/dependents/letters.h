/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the dead letters that meshnode keeps in a local space, and that only it can remove. */
#ifndef MSY_ML_DEPENDENTS_LETTERS_H
#define MSY_ML_DEPENDENTS_LETTERS_H

#include "ml/dependents/command.h"

/* Reports the sources whose letters have no key, and so may hold values of the collection. */
meshsync_status msy_letters_report(struct msy_command *call, meshsync_space *space,
                                   const char *collection);

#endif
