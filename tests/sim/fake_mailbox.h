/* SPDX-License-Identifier: Apache-2.0 */
/* A mailbox in memory that can misbehave. The linker puts it in place of the mailbox client. */
#ifndef TESTS_SIM_FAKE_MAILBOX_H
#define TESTS_SIM_FAKE_MAILBOX_H

#include "relay/mailbox.h"

enum { FAKE_ITEMS_MAX = 4096, FAKE_DEVICES = 6 };

struct fake_item {
    struct msy_mailbox_position at;
    uint32_t sender;
    bool is_join, hidden;
    uint8_t *data;
    size_t len;
};

struct msy_mailbox {
    uint8_t device[32];
    uint8_t role;
    struct msy_mailbox_state state;
    struct fake_item upload;
    uint64_t replace_before;
};

struct fake_mailbox {
    struct msy_mailbox clients[FAKE_DEVICES];
    struct fake_item items[FAKE_ITEMS_MAX]; /* By number. Dropped items stay. */
    uint64_t first, last, marks, version, quota, page_items;
    bool claimed;
    bool never_removes; /* Revoked devices stay on the list. */
    /* Optional. They run when an upload begins, and just before it is stored. */
    void (*begins)(uint32_t sender);
    void (*commits)(const struct fake_item *item);
};
extern struct fake_mailbox fake;

void fake_reset(void);
/* Stores a copy as the next item. */
void fake_append(struct fake_item item);
/* Loses the items after `last`. */
void fake_roll_back(uint64_t last);
uint64_t fake_bytes_from(uint64_t first);

#endif
