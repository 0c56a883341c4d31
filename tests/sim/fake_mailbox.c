/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the calls of relay/mailbox.h that a courier makes. */
#include "sim/fake_mailbox.h"

#include <stdlib.h>

#include "base/error.h"

/* clang-format off */
#define WRAP(name, type, ...) \
    type __wrap_msy_mailbox_##name(__VA_ARGS__); \
    type __wrap_msy_mailbox_##name(__VA_ARGS__)
/* clang-format on */

struct fake_mailbox fake;

void fake_roll_back(uint64_t last)
{
    for (; fake.last > last; fake.last--) {
        free(fake.items[fake.last].data);
    }
    fake.first = fake.first <= last ? fake.first : last + 1;
}

void fake_reset(void)
{
    fake_roll_back(0);
    for (int i = 0; i < FAKE_DEVICES; i++) {
        free(fake.clients[i].upload.data);
    }
    memset(&fake, 0, sizeof fake);
    fake.first = 1;
    fake.quota = 1u << 30;
    fake.page_items = FAKE_ITEMS_MAX;
}

void fake_append(struct fake_item item)
{
    uint8_t *copy = malloc(item.len + 1);
    if (copy == NULL || fake.last + 1 == FAKE_ITEMS_MAX) {
        abort();
    }
    item.data = memcpy(copy, item.data, item.len);
    item.at = (struct msy_mailbox_position){++fake.last, ++fake.marks};
    if (item.is_join) { /* As at a real relay, a request repeats the mark before it. */
        item.at.mark = fake.items[fake.last - 1].at.mark;
    }
    fake.items[fake.last] = item;
}

uint64_t fake_bytes_from(uint64_t first)
{
    uint64_t bytes = 0;
    for (uint64_t seq = first > fake.first ? first : fake.first; seq <= fake.last; seq++) {
        bytes += fake.items[seq].len;
    }
    return bytes;
}

static meshsync_status reply(struct msy_mailbox *client, uint8_t needs, meshsync_error *error)
{
    client->state = (struct msy_mailbox_state){.role = client->role,
                                               .version = fake.version,
                                               .first = fake.first,
                                               .last = fake.last,
                                               .quota_bytes = fake.quota,
                                               .envelope_bytes = fake_bytes_from(0),
                                               .envelopes = fake.last + 1 - fake.first};
    for (uint64_t seq = fake.first; seq <= fake.last; seq++) {
        const struct fake_item *item = &fake.items[seq];
        client->state.has_request |=
            item->is_join && !item->hidden && &fake.clients[item->sender] == client;
    }
    return client->role >= needs ? MESHSYNC_OK : msy_fail(error, MESHSYNC_E_REFUSED, "not listed");
}

WRAP(connected, bool, const struct msy_mailbox *client)
{
    return client->state.quota_bytes != 0;
}

WRAP(state, const struct msy_mailbox_state *, const struct msy_mailbox *client)
{
    return &client->state;
}

WRAP(refresh, meshsync_status, struct msy_mailbox *client, meshsync_error *error)
{
    return reply(client, MSY_MAILBOX_GUEST, error);
}

WRAP(claim, meshsync_status, struct msy_mailbox *client, const uint8_t *secret,
     meshsync_bytes purpose, meshsync_error *error)
{
    (void)secret;
    (void)purpose;
    client->role = fake.claimed ? client->role : MSY_MAILBOX_ADMIN;
    fake.claimed = true;
    return reply(client, MSY_MAILBOX_ADMIN, error);
}

WRAP(allow, meshsync_status, struct msy_mailbox *client, const struct msy_mailbox_device *devices,
     uint32_t count, bool replace, meshsync_error *error)
{
    const uint8_t own = client->role;
    for (struct msy_mailbox *at = fake.clients; at < fake.clients + FAKE_DEVICES; at++) {
        at->role = replace && own == MSY_MAILBOX_ADMIN && !fake.never_removes ? 0 : at->role;
        for (uint32_t i = 0; i < count; i++) {
            const uint8_t role = devices[i].role < own ? devices[i].role : own;
            if (memcmp(devices[i].key, at->device, 32) == 0 && role > at->role) {
                at->role = role;
            }
        }
    }
    return reply(client, MSY_MAILBOX_LISTED, error);
}

WRAP(read, meshsync_status, struct msy_mailbox *client, struct msy_mailbox_position after,
     struct msy_mailbox_page *page, meshsync_error *error)
{
    *page = (struct msy_mailbox_page){.more = false};
    page->reset = after.seq > fake.last || fake.items[after.seq].at.mark != after.mark;
    page->skipped = !page->reset && after.seq + 1 < fake.first;
    const uint64_t next = page->reset || page->skipped ? fake.first : after.seq + 1;
    page->items.at = (const uint8_t *)&fake + next; /* A copy of the page iterates by itself. */
    page->more = next + fake.page_items <= fake.last;
    page->end = fake.items[page->more ? next + fake.page_items - 1 : fake.last].at;
    return reply(client, MSY_MAILBOX_LISTED, error);
}

WRAP(page_next, bool, struct msy_mailbox_page *page, struct msy_mailbox_item *item)
{
    const uint8_t *const origin = (const uint8_t *)&fake;
    while (page->items.at <= origin + page->end.seq) {
        const struct fake_item *at = &fake.items[page->items.at++ - origin];
        *item = (struct msy_mailbox_item){
            at->at, at->is_join, fake.clients[at->sender].device, at->len,
            msy_bytes(at->data, at->len <= MSY_MAILBOX_INLINE_BYTES_MAX ? at->len : 0)};
        if (!at->hidden) {
            return true;
        }
    }
    return false;
}

WRAP(read_range, meshsync_status, struct msy_mailbox *client, const struct msy_mailbox_item *item,
     uint64_t offset, void *out, size_t len, meshsync_error *error)
{
    memcpy(out, fake.items[item->at.seq].data + offset, len);
    return reply(client, MSY_MAILBOX_LISTED, error);
}

WRAP(put_begin, void, struct msy_mailbox *client, uint64_t replace_before)
{
    client->upload.len = 0;
    client->upload.sender = (uint32_t)(client - fake.clients);
    client->replace_before = replace_before;
    if (fake.begins != NULL) {
        fake.begins(client->upload.sender);
    }
}

WRAP(put_write, meshsync_status, struct msy_mailbox *client, meshsync_bytes bytes,
     meshsync_error *error)
{
    struct fake_item *upload = &client->upload;
    uint8_t *grown = realloc(upload->data, upload->len + bytes.len + 1);
    if (grown == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    upload->data = grown;
    memcpy(grown + upload->len, bytes.data, bytes.len);
    upload->len += bytes.len;
    return MESHSYNC_OK;
}

WRAP(put_abort, void, struct msy_mailbox *client)
{
    client->upload.len = 0;
}

WRAP(drop, meshsync_status, struct msy_mailbox *client, uint64_t before, meshsync_error *error)
{
    if (client->role == MSY_MAILBOX_ADMIN && before > fake.first) {
        fake.first = before;
        fake.version += 1;
    }
    return reply(client, before > 0 ? MSY_MAILBOX_ADMIN : MSY_MAILBOX_LISTED, error);
}

WRAP(put_commit, meshsync_status, struct msy_mailbox *client, struct msy_mailbox_position *at,
     meshsync_error *error)
{
    if (fake.commits != NULL) {
        fake.commits(&client->upload);
    }
    if (fake_bytes_from(client->replace_before) + client->upload.len > fake.quota) {
        return msy_fail(error, MESHSYNC_E_STORE_FULL, "the mailbox is full");
    }
    if (__wrap_msy_mailbox_drop(client, client->replace_before, error) != MESHSYNC_OK) {
        return MESHSYNC_E_REFUSED;
    }
    fake_append(client->upload);
    *at = fake.items[fake.last].at;
    return reply(client, MSY_MAILBOX_LISTED, error);
}

/* The end-to-end tests cover the delivery of answers. */
WRAP(answer, meshsync_status, struct msy_mailbox *client, const uint8_t *device,
     const uint8_t *answer, meshsync_error *error)
{
    (void)device;
    (void)answer;
    return reply(client, MSY_MAILBOX_LISTED, error);
}

WRAP(join, meshsync_status, struct msy_mailbox *client, meshsync_bytes request,
     meshsync_error *error)
{
    fake_append((struct fake_item){.sender = (uint32_t)(client - fake.clients),
                                   .is_join = true,
                                   .data = (uint8_t *)(uintptr_t)request.data,
                                   .len = request.len});
    return reply(client, MSY_MAILBOX_GUEST, error);
}
