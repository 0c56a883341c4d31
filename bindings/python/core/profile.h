/* SPDX-License-Identifier: Apache-2.0 */
/* Declares the registration of the profile functions. */
#ifndef CORE_PROFILE_H
#define CORE_PROFILE_H

#include "core.h"

int core_add_profile(PyObject *module);

#endif
