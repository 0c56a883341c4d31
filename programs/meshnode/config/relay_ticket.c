/* SPDX-License-Identifier: Apache-2.0 */
/* Each start records the configured ticket and the space's relay. A ticket is added only if it has
 * changed since then and the relay has not, which shows that the edit is the later decision. */
#include "config/relay_ticket.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands/pasted_ticket.h"
#include "daemon/daemon.h"
#include "files/output_file.h"

enum {
    SEEN_HASH_BYTES = 16,
    /* A ticket begins with its checksum. Text after the ticket must not make it look new. */
    SEEN_TICKET_BYTES = 32
};

/* The contents of the file relay-ticket-HASH. Zeros mean none. */
struct seen {
    uint8_t ticket[SEEN_HASH_BYTES], relay[SEEN_HASH_BYTES];
};

struct start {
    const struct settings_space *wanted;
    meshsync_space *space;
    meshsync_space_info info;
    struct seen last, now;
    char path[PATH_MAX];
    meshsync_error error;
};

/* Keyed with the space's id, so that the disk of an encrypted node does not reveal the relay. */
static void seen_hash(const struct start *start, const void *data, size_t len, uint8_t *hash)
{
    (void)crypto_generichash(hash, SEEN_HASH_BYTES, data, len, start->info.id,
                             sizeof start->info.id);
}

/* Without a readable record, this counts as the first start, which replaces no relay. */
static void seen_load(struct start *start, const char *dir)
{
    uint8_t hash[SEEN_HASH_BYTES];
    char hex[SEEN_HASH_BYTES + 1];
    seen_hash(start, "", 0, hash);
    (void)snprintf(start->path, sizeof start->path, "%s/relay-ticket-%s", dir,
                   sodium_bin2hex(hex, sizeof hex, hash, sizeof hash / 2));
    const int fd = open(start->path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        struct seen found;
        if (read(fd, &found, sizeof found) == (ssize_t)sizeof found) {
            start->last = start->now = found;
        }
        (void)close(fd);
    }
}

static void seen_save(const struct start *start)
{
    struct output_file file;
    if (memcmp(&start->last, &start->now, sizeof start->now) == 0) {
        return;
    }
    if (access(start->path, W_OK) != 0) {
        (void)unlink(start->path); /* Root may have written it. */
    }
    const int fd = output_file_begin(&file, start->path);
    if (fd < 0 || !io_write_all(fd, &start->now, sizeof start->now) ||
        !output_file_finish(&file, fd)) {
        daemon_log(MESHSYNC_LOG_WARN, "config",
                   "[space %s]: cannot write %s: %s; to change the relay, use 'meshnode relay add'",
                   start->wanted->name, start->path, strerror(errno));
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    output_file_fini(&file);
}

static meshsync_status start_note_relay(struct start *start)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    uint8_t place[sizeof relay.mailbox + sizeof relay.address];
    const meshsync_status status = meshsync_space_relay_get(start->space, &relay, &start->error);
    memset(start->now.relay, 0, SEEN_HASH_BYTES);
    if (status == MESHSYNC_OK) {
        memcpy(place, relay.mailbox, sizeof relay.mailbox);
        memcpy(place + sizeof relay.mailbox, relay.address, sizeof relay.address);
        seen_hash(start, place, sizeof relay.mailbox + strlen(relay.address), start->now.relay);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* A ticket that fails is not recorded, so the next start tries it again. */
static meshsync_status start_use_ticket(struct start *start, const char *text)
{
    const struct settings_space *wanted = start->wanted;
    uint8_t hash[SEEN_HASH_BYTES];
    meshsync_status status = MESHSYNC_OK;
    char *ticket = pasted_ticket(text, true);
    if (ticket == NULL) {
        return daemon_fail(&start->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const bool is_ticket = strncmp(ticket, "msm", 3) == 0;
    seen_hash(start, ticket, strnlen(ticket, SEEN_TICKET_BYTES), hash);
    free(ticket);
    if (memcmp(hash, start->last.ticket, sizeof hash) == 0) {
        return MESHSYNC_OK;
    }
    /* For any other text, the library says what is wrong. */
    if (is_ticket && memcmp(start->now.relay, start->last.relay, sizeof hash) != 0) {
        daemon_log(
            MESHSYNC_LOG_WARN, "config",
            "[space %s]: relay_ticket_file is not applied, because the relay was set or removed "
            "by a command or another node; to override that, run 'meshnode relay add'",
            wanted->name);
    } else {
        status = space_relay_add_pasted(start->space, text, wanted->relay_label, &start->error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        daemon_log(MESHSYNC_LOG_INFO, "config", "[space %s]: added the relay", wanted->name);
        status = start_note_relay(start);
    }
    memcpy(start->now.ticket, hash, sizeof hash);
    return status;
}

int config_relay_apply(struct cli_context *ctx, const struct settings_space *wanted)
{
    struct start start = {.wanted = wanted, .info.size = sizeof start.info};
    struct config_file scratch = {.path = NULL};
    const char *reason = NULL;
    if (wanted->relay_ticket_path == NULL ||
        meshsync_space_find(ctx->node, wanted->name, &start.space, NULL) != MESHSYNC_OK) {
        return CLI_EXIT_DONE;
    }
    const char *path = settings_shown_path(wanted->relay_ticket_path);
    meshsync_status status = meshsync_space_get_info(start.space, &start.info, &start.error);
    if (status == MESHSYNC_OK) {
        seen_load(&start, ctx->dir);
        status = start_note_relay(&start);
    }
    if (status == MESHSYNC_OK) {
        const bool is_needed = sodium_is_zero((const uint8_t *)&start.now, sizeof start.now) == 1;
        const char *text = config_read(&scratch, wanted->relay_ticket_path, NULL, &reason);
        status = text != NULL ? start_use_ticket(&start, text)
                              : daemon_fail(&start.error, MESHSYNC_E_INVALID, "%s", reason);
        config_fini(&scratch);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_REFUSED && is_needed) {
            return cli_fail(ctx, status, "[space %s]: cannot use relay_ticket_file %s: %s",
                            wanted->name, path, start.error.message);
        }
    }
    if (status == MESHSYNC_OK) {
        seen_save(&start);
    } else {
        daemon_log(MESHSYNC_LOG_WARN, "config", "[space %s]: cannot use relay_ticket_file %s: %s",
                   wanted->name, path, start.error.message);
    }
    return CLI_EXIT_DONE;
}
