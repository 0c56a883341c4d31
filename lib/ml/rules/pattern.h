/* SPDX-License-Identifier: Apache-2.0 */
/* The regular expressions of "pattern" and "format". */
#ifndef MSY_ML_RULES_PATTERN_H
#define MSY_ML_RULES_PATTERN_H

#include "ml/rules/schema.h"

/* Fails like pcre2_compile(). The pattern of a `model` has the meaning that pydantic gives it. */
pcre2_code *msy_pattern_compile(const char *text, bool model, int *code, PCRE2_SIZE *offset);
/* Returns NULL if no pattern describes the format. */
const char *msy_pattern_of_format(const char *name);

#endif
