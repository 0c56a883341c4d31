/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a lock-free bitmap of the file descriptors that a forked child must close. */
#include "base/close_on_fork.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <unistd.h>

#include "base/limits.h"

/* File descriptors at or above this number stay open in a forked child. Few systems reach it. */
#define MSY_DESCRIPTORS_MAX (1 << 20)

enum { INHERIT_WORD_BITS = 64, INHERIT_WORDS = MSY_DESCRIPTORS_MAX / INHERIT_WORD_BITS };

static _Atomic uint64_t inherit_noted[INHERIT_WORDS]; /* One bit per descriptor. */
static _Atomic int32_t inherit_pid; /* Id of the process that owns the bitmap. The id is stored
                                       negated while that process is resetting the bitmap. */

static void inherit_close_word(int word, uint64_t bits)
{
    for (int fd = word * INHERIT_WORD_BITS; bits != 0; fd++, bits >>= 1) {
        if ((bits & 1) != 0) {
            (void)close(fd); /* The parent keeps its own copy. */
        }
    }
}

/* Resets the bitmap and claims it for this process, unless this process already owns it. If
 * `closes` is true, also closes the descriptors that the parent had registered. */
static void inherit_begin(bool closes)
{
    int32_t pid = (int32_t)getpid();
    int32_t found = atomic_load(&inherit_pid);
    while (found != pid) {
        if (found == -pid) { /* Spin: another thread's reset takes only microseconds. */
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

void msy_inherit_register(int fd)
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
        /* Unregister the descriptor before closing it, because another thread may then reuse its
         * number. */
        (void)atomic_fetch_and(&inherit_noted[fd / INHERIT_WORD_BITS],
                               ~(UINT64_C(1) << fd % INHERIT_WORD_BITS));
    }
    (void)close(fd); /* Errors are irrelevant, because no unflushed data depends on this. */
}

void msy_inherit_drop_all(void)
{
    inherit_begin(true);
}
