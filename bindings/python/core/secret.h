/* SPDX-License-Identifier: Apache-2.0 */
/* Secrets in guarded memory, and the options through which the library asks for them. */
#ifndef CORE_SECRET_H
#define CORE_SECRET_H

#include "core.h"

#include <meshsync/encryption.h>

/* Makes the library call supplier(is_new), which returns a secret. The supplier may be None. If it
 * raises, the exception is still set when the library call returns. */
void core_secret_attach(meshsync_options *options, PyObject *supplier);
int core_add_secret(PyObject *module);

#endif
