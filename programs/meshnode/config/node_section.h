/* SPDX-License-Identifier: Apache-2.0 */
/* The [node] section, whose keys are the long options of 'run'. */
#ifndef MESHNODE_CONFIG_NODE_SECTION_H
#define MESHNODE_CONFIG_NODE_SECTION_H

#include "daemon/settings.h"

/* Returns false if the key is unknown. Other problems are recorded in settings->file. */
bool node_section_set(struct settings *settings, const struct config_entry *entry);
/* Overrides the section with the command line, and checks the combination. */
void node_section_finish(struct settings *settings, const struct cli_args *flags);

#endif
