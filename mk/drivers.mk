# SPDX-License-Identifier: Apache-2.0
# The connectors' drivers and the S3 client: programs/drivers/NAME becomes meshnode-NAME.

# Each driver's client libraries: their names for pkg-config, and their Debian packages.
CLIENT_webhook := libcurl libcurl4-openssl-dev
CLIENT_postgres := libpq libpq-dev
CLIENT_kafka := rdkafka librdkafka-dev
CLIENT_nats := libnats libnats-dev
CLIENT_mqtt := libmosquitto libmosquitto-dev
CLIENT_decode := avro-c libcurl libavro-dev libcurl4-openssl-dev
CLIENT_s3 := libcurl expat libcrypto libcurl4-openssl-dev libexpat1-dev libssl-dev
client = $(filter-out %-dev,$(CLIENT_$(1)))
client_flags = $(foreach library,$(call client,$(2)),$(CLIENT_$(1)_$(library)))
client_missing = pkg-config does not find $(call client,$(1))
client_remedy = sh mk/packages.sh $(sort $(filter %-dev,$(foreach one,$(1),$(CLIENT_$(one)))))

DRIVERS_IN_C := $(sort $(patsubst programs/drivers/%/main.c,%, \
    $(wildcard programs/drivers/*/main.c)))
DRIVERS_UNBUILDABLE := $(foreach name,$(DRIVERS_IN_C), \
    $(if $(filter-out $(FOUND),$(call client,$(name))),$(name)))
DRIVERS_BUILDABLE := $(filter-out $(DRIVERS_UNBUILDABLE),$(DRIVERS_IN_C))
PULSAR_SOURCE := $(wildcard programs/drivers/pulsar/meshnode_pulsar.py)
DRIVERS_KNOWN := $(DRIVERS_IN_C) $(if $(PULSAR_SOURCE),pulsar)

# The drivers that the user wants. A build skips those that lack a library, so that the rest can be
# developed and tested. Whatever installs or packages them depends on require-drivers instead.
DRIVERS ?= $(DRIVERS_KNOWN)
ifneq ($(filter-out $(DRIVERS_KNOWN),$(DRIVERS)),)
$(error DRIVERS names $(filter-out $(DRIVERS_KNOWN),$(DRIVERS)); choose among $(DRIVERS_KNOWN))
endif
DRIVERS_SKIPPED := $(filter $(DRIVERS_UNBUILDABLE),$(DRIVERS))
DRIVERS_BUILT := $(filter-out $(DRIVERS_SKIPPED),$(DRIVERS))
DRIVER_PROGRAMS := $(DRIVERS_BUILT:%=$(O)/meshnode-%)

driver_objects = $(call objects,$(sort $(wildcard $(1:%=programs/drivers/%/*.c))))
DRIVER_OBJECTS := $(call driver_objects,common $(DRIVERS_BUILDABLE))

.PHONY: drivers require-drivers driver-list
drivers: $(DRIVER_PROGRAMS)
	@$(foreach name,$(DRIVERS_SKIPPED), \
	    echo 'meshsync: skipped meshnode-$(name): $(call client_missing,$(name))'; \
	    $(call client_remedy,$(name));) :
require-drivers:
ifneq ($(DRIVERS_SKIPPED),)
	@exec >&2; $(foreach name,$(DRIVERS_SKIPPED), \
	    echo 'meshsync: cannot build meshnode-$(name): $(call client_missing,$(name))';) \
	    $(call client_remedy,$(DRIVERS_SKIPPED)); \
	    echo '    To do without, name the drivers that you want: DRIVERS="$(DRIVERS_BUILT)"'; exit 1
endif
driver-list:
	@printf '%s\n' $(DRIVER_PROGRAMS)

$(O)/libdriver-common.a: $(call driver_objects,common) \
    $(call objects,$(addprefix lib/foundation/base/,bytes.c calendar.c date.c duration.c error.c \
        json_scan.c)) \
    $(call objects,$(addprefix lib/tables/reader/,json_read.c json_write.c))
# For the fuzz targets of the drivers' parsers. Only these may call a client library.
$(O)/tests/%/fuzz_decode: private MESHNODE_LIBS += $(call client_flags,LIBS,decode)
$(O)/tests/%/fuzz_s3: private MESHNODE_LIBS += $(call client_flags,LIBS,s3)
$(O)/libdrivers.a: $(filter-out %/main.o,$(DRIVER_OBJECTS))

# Both ends of meshnode-s3's protocol.
S3_SHARED := $(call objects,$(addprefix lib/foundation/bucket/,protocol.c url.c))
$(O)/meshnode-s3: $(S3_SHARED)

$(O)/obj/programs/drivers/s3/exchange.o: private DEP_CFLAGS += \
    $(if $(filter nettle,$(CLIENT_s3)),-DS3_NETTLE)

define driver_rules
$(O)/obj/programs/drivers/$(1)/%.o: private DEP_CFLAGS += $(call client_flags,CFLAGS,$(1))
$(O)/meshnode-$(1): $(call driver_objects,$(1)) $(O)/libdriver-common.a
	$$(call say,LD)$$(LINK) $$(filter %.o,$$^) $$(filter %.a,$$^) -Wl,--as-needed \
	    $(call client_flags,LIBS,$(1)) $$(JANSSON_LIBS) $$(SODIUM_LIBS) -lm $(THREAD_STACKS) \
	    -o $$(PUBLISH)
endef
$(foreach name,$(DRIVERS_BUILDABLE),$(eval $(call driver_rules,$(name))))

$(DRIVERS_UNBUILDABLE:%=$(O)/meshnode-%): $(O)/meshnode-%: FORCE
	@echo 'meshsync: cannot build meshnode-$*: $(call client_missing,$*)' >&2; \
	    $(call client_remedy,$*) >&2; exit 1

# The installed program is one file, so the module's text replaces its import.
$(O)/meshnode-pulsar: $(PULSAR_SOURCE) programs/drivers/pulsar/meshnode_driver.py
	$(call say,GEN){ sed 1q $< && cat $(word 2,$^) && sed -e 1d -e '/^from __future__/d' \
	    -e '/^from meshnode_driver import (/,/)/d' $<; } >$@.new && chmod 755 $@.new && mv $@.new $@

-include $(DRIVER_OBJECTS:.o=.d)

# The tests' way to the client for buckets. It finds meshnode-s3 beside itself.
$(O)/s3-client: $(O)/obj/tests/s3/client.o $(S3_SHARED) \
    $(call objects,lib/foundation/bucket/bucket.c $(addprefix lib/foundation/base/,alloc.c \
        callback_wrappers.c close_on_fork.c interrupt.c)) \
    $(addprefix $(O)/obj/programs/,meshnode/bucket/unity.o \
        $(addprefix drivers/s3/,backoff.o container_url.o profile.o settings.o sign.o)) \
    $(O)/libdriver-common.a | $(O)/meshnode-s3
	$(call say,LD)$(LINK) $^ $(JANSSON_LIBS) $(SODIUM_LIBS) -ldl -lm -o $(PUBLISH)
-include $(O)/obj/tests/s3/client.d
