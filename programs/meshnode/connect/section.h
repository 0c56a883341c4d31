/* SPDX-License-Identifier: Apache-2.0 */
/* The [source NAME] and [sink NAME] sections of a configuration file. */
#ifndef MESHNODE_CONNECT_SECTION_H
#define MESHNODE_CONNECT_SECTION_H

#include "connect/connector.h"

void connector_section_open(struct settings *settings, const struct config_entry *header);
/* Always returns true, because the driver validates the keys that the engine does not know. */
bool connector_section_set(struct settings *settings, const struct config_entry *entry);
/* Reports what the sections lack, and applies the defaults. */
void connector_sections_finish(struct settings *settings);
/* Returns true if `settings`, which may be NULL, has this connector without any difference. */
bool connector_sections_have(const struct settings *settings,
                             const struct connector_settings *wanted);
const char *connector_role_name(enum connector_role role);
/* Returns the source whose changes a sink skips, or NULL. */
const struct connector_settings *connector_section_twin(const struct settings *settings,
                                                        const struct connector_settings *sink);

#endif
