/* SPDX-License-Identifier: Apache-2.0 */
#include "base/inherit.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <unistd.h>

#include "base/limits.h"

enum { INHERIT_WORD_BITS = 64, INHERIT_WORDS = MSY_DESCRIPTORS_MAX / INHERIT_WORD_BITS };

static _Atomic uint64_t inherit_noted[INHERIT_WORDS]; /* A bit for each descriptor. */
static _Atomic int32_t inherit_pid; /* Whose notes they are; negative: that process begins now. */

static void inherit_close_word(int word, uint64_t bits)
{
    for (int fd = word * INHERIT_WORD_BITS; bits != 0; fd++, bits >>= 1) {
        if ((bits & 1) != 0) {
            (void)close(fd); /* The parent has its own copy. */
        }
    }
}

/* Begins the notes of this process, if it has none yet. closes: closes what the parent noted. */
static void inherit_begin(bool closes)
{
    int32_t pid = (int32_t)getpid();
    int32_t found = atomic_load(&inherit_pid);
    while (found != pid) {
        if (found == -pid) { /* Another thread is doing it, which takes microseconds. */
            found = atomic_load(&inherit_pid);
        } else if (atomic_compare_exchange_weak(&inherit_pid, &found, -pid)) {
            for (int i = 0; i < INHERIT_WORDS; i++) {
                uint64_t bits = atomic_load(&inherit_noted[i]);
                if (bits != 0) {
                    atomic_store(&inherit_noted[i], 0);
                    inherit_close_word(i, closes ? bits : 0);
                }
            }
            atomic_store(&inherit_pid, pid);
            return;
        }
    }
}

void msy_inherit_note(int fd)
{
    inherit_begin(false);
    if (fd >= 0 && fd < MSY_DESCRIPTORS_MAX) {
        (void)atomic_fetch_or(&inherit_noted[fd / INHERIT_WORD_BITS],
                              UINT64_C(1) << fd % INHERIT_WORD_BITS);
    }
}

void msy_inherit_close(int fd)
{
    if (fd < 0) {
        return;
    }
    if (fd < MSY_DESCRIPTORS_MAX) {
        /* First, because another thread may get this number as soon as it is free. */
        (void)atomic_fetch_and(&inherit_noted[fd / INHERIT_WORD_BITS],
                               ~(UINT64_C(1) << fd % INHERIT_WORD_BITS));
    }
    (void)close(fd); /* Nothing that could fail was written through it. */
}

void msy_inherit_drop_all(void)
{
    inherit_begin(true);
}
