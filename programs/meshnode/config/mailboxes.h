/* SPDX-License-Identifier: Apache-2.0 */
/* The [mailbox NAME] sections, and the service that applies them. */
#ifndef MESHNODE_CONFIG_MAILBOXES_H
#define MESHNODE_CONFIG_MAILBOXES_H

#include "daemon/daemon.h"

void mailbox_section_open(struct settings *settings, const struct config_entry *header);
bool mailbox_section_set(struct settings *settings, const struct config_entry *entry);

extern const struct daemon_service mailboxes_service;

#endif
