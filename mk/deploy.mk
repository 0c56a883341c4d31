# SPDX-License-Identifier: Apache-2.0
# The Debian packages and the container image. Both reuse the build in $(O).

.PHONY: deb image
deb: require-drivers lib ml meshnode drivers
	@rm -f $(O)/deb/*.deb
	@sh deploy/debian/build.sh $(O) $(O)/deb

# The image has no Python, which the driver for Pulsar needs.
IMAGE_DRIVERS ?= $(filter-out pulsar,$(DRIVERS))
image: $(IMAGE_DRIVERS:%=$(O)/meshnode-%) $(O)/linked/meshnode drivers $(EMULATOR)
	@CC='$(CC)' STRIP='$(STRIP)' SYSROOT='$(abspath $(SYSROOT))' EMULATOR='$(EMULATOR)' \
	    sh deploy/image/build.sh $(O) $(O)/image $(IMAGE_DRIVERS)
