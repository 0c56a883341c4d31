/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the versions of the library, its formats and its dependencies. */
#ifndef MSY_NODE_BUILD_INFO_H
#define MSY_NODE_BUILD_INFO_H

/* Returns the versions as one line of JSON in a static buffer. */
const char *msy_build_info(void);

#endif
