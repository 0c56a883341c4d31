/* SPDX-License-Identifier: Apache-2.0 */
/* Acts on the [folder NAME] sections. */
#ifndef MESHNODE_CONFIG_FOLDERS_H
#define MESHNODE_CONFIG_FOLDERS_H

#include "daemon/daemon.h"

void folder_section_open(struct settings *settings, const struct config_entry *header);
bool folder_section_set(struct settings *settings, const struct config_entry *entry);
/* Reports incomplete sections, and sections that contradict each other. */
void folder_sections_finish(struct settings *settings);
/* Returns true if `next` has a section that `now` lacks or has with other settings. */
bool folder_sections_differ(const struct settings *now, const struct settings *next);
/* Call this before the node starts, so that no scan precedes a new ignore pattern. */
meshsync_status folder_sections_apply(struct daemon *daemon, const struct settings *settings,
                                      meshsync_error *error);

extern const struct daemon_service folders_service;

#endif
