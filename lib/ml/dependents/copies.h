/* SPDX-License-Identifier: Apache-2.0 */
/* The searches for copies that do not need the erased values. */
#ifndef MSY_ML_DEPENDENTS_COPIES_H
#define MSY_ML_DEPENDENTS_COPIES_H

#include "ml/dependents/command.h"

/* Reports the stores that a repair set aside in call->options.folder. */
meshsync_status msy_copies_report_damaged(struct msy_command *call, const char *space,
                                          const char *collection);
/* Reports the erased files that pushed paths still have. */
meshsync_status msy_copies_of_pushed(meshsync_space *space,
                                     const meshsync_dependents_options *options,
                                     meshsync_error *error);
/* Reports the sources and clones of a shared file or table that are older than an erasure. */
meshsync_status msy_copies_of_shared(meshsync_space *space,
                                     const meshsync_dependents_options *options,
                                     meshsync_error *error);
/* Reports the files that synced folders hold back, because they may contain erased data. */
meshsync_status msy_copies_of_folders(meshsync_space *space,
                                      const meshsync_dependents_options *options,
                                      meshsync_error *error);

#endif
