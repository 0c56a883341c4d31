/* SPDX-License-Identifier: Apache-2.0 */
/* Test helpers for a child process that opens the same store. */
#ifndef TESTS_CONFORM_STORE_CHILD_H
#define TESTS_CONFORM_STORE_CHILD_H

#include "store_fixture.h"

#include <sys/wait.h>

/* A child talks by bytes over pipes; it must not return into the test. */
struct child {
    pid_t pid;
    int to_child;
    int from_child;
};

static inline void child_start(struct child *child,
                               void (*run)(const struct fixture *, int in, int out),
                               const struct fixture *fixture)
{
    int to_child[2];
    int from_child[2];
    assert_int_equal(pipe(to_child), 0);
    assert_int_equal(pipe(from_child), 0);
    child->pid = fork();
    assert_true(child->pid >= 0);
    if (child->pid == 0) {
        (void)close(to_child[1]);
        (void)close(from_child[0]);
        run(fixture, to_child[0], from_child[1]);
        _exit(0);
    }
    assert_int_equal(close(to_child[0]), 0);
    assert_int_equal(close(from_child[1]), 0);
    child->to_child = to_child[1];
    child->from_child = from_child[0];
}

static inline void child_tell(struct child *child)
{
    assert_int_equal(write(child->to_child, "x", 1), 1);
}

/* The child's next word, one letter; 0 when it has ended. */
static inline char child_hear(struct child *child)
{
    char word = 0;
    ssize_t got = read(child->from_child, &word, 1);
    return got == 1 ? word : 0;
}

static inline void child_end(struct child *child)
{
    int status = 0;
    assert_int_equal(close(child->to_child), 0);
    assert_int_equal(close(child->from_child), 0);
    assert_int_equal(waitpid(child->pid, &status, 0), child->pid);
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 0);
}

/* In the child: wait for the parent, say a word. */
static inline void wait_in_child(int in)
{
    char word = 0;
    if (read(in, &word, 1) != 1) {
        _exit(3);
    }
}

static inline void say_in_child(int out, bool good)
{
    if (write(out, good ? "y" : "n", 1) != 1) {
        _exit(4);
    }
}

#endif
