/* SPDX-License-Identifier: Apache-2.0 */
/* The PostgreSQL driver: change data capture as a source, and replica tables as a sink. */
#include <sodium.h>

#include "drivers/postgres/client.h"

int main(void)
{
    static struct driver driver;
    driver_start(&driver);
    if (sodium_init() < 0) {
        driver_fail(DRIVER_RETRY, "cannot initialize libsodium");
    }
    if (driver.is_source) {
        pg_source_run(&driver);
    } else {
        pg_sink_run(&driver);
    }
    return 0;
}
