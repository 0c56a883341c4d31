/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the setting `command`, with the quoting of a shell and nothing else of it. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/exec/exec.h"

/* Unquotes the word at *text, and advances past it. */
static const char *command_word(char **text)
{
    char *from = *text;
    char *to = from;
    char quote = '\0';
    for (; *from != '\0' && (quote != '\0' || strchr(" \t", *from) == NULL); from++) {
        if (*from == quote) {
            quote = '\0';
        } else if (quote == '\0' && strchr("'\"", *from) != NULL) {
            quote = *from;
        } else if (*from == '\\' && from[1] == '\0') {
            return "ends with a backslash; write the command on one line";
        } else if (*from == '\\' &&
                   (quote == '\0' || (quote == '"' && strchr("\"\\$`", from[1]) != NULL))) {
            *to++ = *++from;
        } else if ((quote != '\'' && strchr("$`", *from) != NULL) ||
                   (quote == '\0' &&
                    strchr(from == *text ? "|&;<>*~#" : "|&;<>*", *from) != NULL)) {
            return "runs without a shell, so | & ; < > * ~ # $ and ` have no meaning; put them in "
                   "single quotes, or use sh -c '...'";
        } else {
            *to++ = *from;
        }
    }
    *text = from + (*from != '\0');
    *to = '\0';
    return quote != '\0' ? "has an unclosed quote; note that # or ; after a space starts a "
                           "comment, unless the whole value is in quotes"
                         : NULL;
}

const char *exec_split(char *command, char *argv[EXEC_WORDS_MAX + 1])
{
    const char *problem = NULL;
    size_t count = 0;
    while (problem == NULL && *(command += strspn(command, " \t")) != '\0') {
        if (count == EXEC_WORDS_MAX) {
            return "has too many words; move them into a script";
        }
        argv[count++] = command;
        problem = command_word(&command);
    }
    argv[count] = NULL;
    return count == 0 ? "is empty; name a program" : problem;
}

static bool command_is_program(const char *path)
{
    struct stat about;
    return stat(path, &about) == 0 && S_ISREG(about.st_mode) && access(path, X_OK) == 0;
}

/* The kernel would report these mistakes only at the first event, and obscurely. */
static const char *command_check_script(const char *path)
{
    char start[256] = "";
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return NULL; /* A binary need not be readable. */
    }
    const size_t len = fread(start, 1, sizeof start - 1, file);
    (void)fclose(file);
    if (strncmp(start, "#!", 2) != 0) {
        return strlen(start) == len
                   ? "must start with a line such as #!/bin/sh, without a byte order mark"
                   : NULL;
    }
    if (start[strcspn(start, "\r\n")] == '\r') {
        return "has Windows line endings; save it with LF";
    }
    char *interpreter = start + 2 + strspn(start + 2, " \t");
    interpreter[strcspn(interpreter, " \t\n")] = '\0';
    return command_is_program(interpreter) ? NULL
                                           : "names a missing interpreter; correct its #! line";
}

const char *exec_check(const char *name)
{
    const char *missing =
        strchr(name, '=') != NULL
            ? "is not an executable file; to set a variable, write env NAME=VALUE PROGRAM"
            : "is not an executable file; check its mode, and write ./NAME for a program beside "
              "the configuration file";
    const char *folders = getenv("PATH");
    if (strchr(name, '/') != NULL) {
        return command_is_program(name) ? command_check_script(name) : missing;
    }
    for (const char *at = folders != NULL ? folders : "/bin:/usr/bin";; at++) {
        char path[PATH_MAX];
        const int len = (int)strcspn(at, ":");
        if (snprintf(path, sizeof path, "%.*s%s%s", len, at, len > 0 ? "/" : "", name) < PATH_MAX &&
            command_is_program(path)) {
            return command_check_script(path);
        }
        at += len;
        if (*at == '\0') {
            return missing;
        }
    }
}
