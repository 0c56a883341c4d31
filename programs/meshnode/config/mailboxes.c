/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and resizes the configured mailboxes. Removing a section deletes nothing. */
#include "config/mailboxes.h"

#include <string.h>

#include "commands/mailbox.h"

void mailbox_section_open(struct settings *settings, const struct config_entry *header)
{
    const size_t len =
        strspn(header->value, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");
    if (header->value[len] != '\0' || len >= MESHSYNC_MAILBOX_NAME_BYTES_MAX) {
        config_problem(&settings->file, header->line,
                       "the name of a mailbox has up to 63 letters, digits, '.', '_' or '-'");
    }
}

bool mailbox_section_set(struct settings *settings, const struct config_entry *entry)
{
    uint64_t quota = 0;
    const bool known = strcmp(entry->key, "quota") == 0;
    if (known && !mailbox_parse_quota(entry->value, &quota)) {
        config_problem(&settings->file, entry->line,
                       "quota takes " MAILBOX_QUOTA_HINT ", not '%.64s'", entry->value);
    }
    return known;
}

/* `setting` is the section's quota, or NULL. */
static meshsync_status mailboxes_ensure(meshsync_node *node, const char *name, const char *setting,
                                        meshsync_error *error)
{
    meshsync_mailbox_info info = {.size = sizeof info};
    uint64_t quota = MAILBOX_DEFAULT_QUOTA_BYTES;
    const bool given = setting != NULL && mailbox_parse_quota(setting, &quota);
    const meshsync_status status = meshsync_mailbox_get_info(node, name, &info, error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        daemon_log(MESHSYNC_LOG_INFO, "config",
                   "creating a mailbox; get its ticket with 'meshnode relay ticket %s'", name);
        return meshsync_mailbox_create(node, name, quota, NULL, NULL, error);
    }
    return status == MESHSYNC_OK && given && info.quota_bytes != quota
               ? meshsync_mailbox_set_quota(node, name, quota, error)
               : status;
}

static meshsync_status mailboxes_apply(struct daemon *daemon, const struct settings *settings,
                                       meshsync_error *error)
{
    const size_t count = settings->file.entries_count;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const struct config_entry *at = &settings->file.entries[i];
        if (at->header && strcmp(at->key, "mailbox") == 0) {
            status = mailboxes_ensure(daemon->node, at->value,
                                      i + 1 < count && !at[1].header ? at[1].value : NULL, error);
        }
    }
    return status;
}

const struct daemon_service mailboxes_service = {.start = mailboxes_apply,
                                                 .reload = mailboxes_apply};
