# SPDX-License-Identifier: Apache-2.0
# meshsync: a library for peer-to-peer mesh replication. 'make help' lists the targets.
#
# You can set PREFIX, DESTDIR, bindir, libdir, includedir, mandir, docdir, CC, CFLAGS, CPPFLAGS,
# LDFLAGS and PKG_CONFIG. The build adds its own flags to yours. O is the output folder, and FLAVOUR
# selects a build variant from mk/flags.mk.

VERSION := $(shell sed -n 's/.*VERSION_STRING "\(.*\)"/\1/p' include/meshsync/export.h)
SOVERSION := 0

MAKEFLAGS += --no-builtin-rules --no-builtin-variables --no-print-directory
.SUFFIXES:
.DELETE_ON_ERROR:
SHELL := /bin/sh

prefix ?= /usr/local
PREFIX ?= $(prefix)
bindir ?= $(PREFIX)/bin
LIBDIR ?= $(PREFIX)/lib
libdir ?= $(LIBDIR)
includedir ?= $(PREFIX)/include
mandir ?= $(PREFIX)/share/man
docdir ?= $(PREFIX)/share/doc/meshsync
pkgconfigdir ?= $(libdir)/pkgconfig

O ?= build
FLAVOUR ?= plain
PYTHON ?= python3
PKG_CONFIG ?= pkg-config
INSTALL ?= install
ifneq ($(filter undefined default,$(origin CC)),)
CC := cc
endif
ifneq ($(filter undefined default,$(origin AR)),)
AR := ar
endif
# The checks set this. It is off by default because a newer compiler may have new warnings.
WERROR ?= 0
# 0 builds meshnode without its HTTP API, dashboard and metrics, and so without libmicrohttpd.
HTTP ?= 1
JOBS ?= $(shell nproc 2>/dev/null || echo 2)

.PHONY: all
all:

include mk/cross.mk

# Dependencies are probed into $(O)/config.mk, once and again after packages are installed. The
# goals below skip the probe, because they must work before any dependency is installed.
PYTHON_GOALS := python-check python-campaign
BARE_GOALS := help deps% check campaign soak demo asan ubsan tsan coverage fuzz valgrind lint \
    tidy format clean dist uninstall abi-accept packaging bench bench-% $(PYTHON_GOALS) \
    $(O)/venv-% aarch64 aarch64-guest wheels images extended docs
# The core library needs no Jansson, PCRE2, inih, SQLite or zlib, and only tests need cmocka.
LIB_GOALS := lib pc install-lib
ML_GOALS := $(LIB_GOALS) ml install-ml
GOALS := $(filter-out $(BARE_GOALS),$(or $(MAKECMDGOALS),all))
NEEDED := $(if $(filter-out $(LIB_GOALS),$(GOALS)),jansson libpcre2-8) \
    $(if $(filter-out $(ML_GOALS),$(GOALS)),inih sqlite3 zlib \
        $(if $(filter 0,$(HTTP)),,libmicrohttpd)) \
    $(if $(filter tests $(O)/tests/%,$(GOALS)),cmocka)
ifneq ($(GOALS),)
include $(O)/config.mk
endif
PACKAGES_STATUS ?= /var/lib/dpkg/status
OF_OTHER_TOOLS = $(if $(filter $(CONFIG_KEY),$(subst $() ,_,$(CC) $(PKG_CONFIG))),,FORCE)
TOO_LITTLE = $(if $(filter-out $(FOUND),$(NEEDED)),FORCE)
$(O)/config.mk: mk/probe.sh $(wildcard $(PACKAGES_STATUS)) $(OF_OTHER_TOOLS) $(TOO_LITTLE)
	@mkdir -p $(@D)
	@sh mk/probe.sh "$(CC)" "$(PKG_CONFIG)" $(NEEDED) >$@.$$$$ && mv $@.$$$$ $@ || \
	    { rm -f $@.$$$$; exit 1; }

.PHONY: FORCE
FORCE:

include mk/flags.mk
include mk/compile.mk
include mk/tests.mk
include mk/build.mk
include mk/drivers.mk
include mk/qemu.mk
include mk/install.mk
include mk/deploy.mk
include mk/python.mk
include mk/docs.mk
include mk/check.mk

all: lib ml pc meshnode drivers examples $(GENERATED)/meshnode.1

.PHONY: help
help:
	@echo 'meshsync $(VERSION): make targets'
	@echo '  all          build the libraries, meshnode, its drivers and the examples'
	@echo '  drivers      build the drivers and the S3 client whose libraries are installed'
	@echo '  demo         replicate data among three nodes through partitions and crashes'
	@echo '  check        build and run the tests; ARGS=--help lists the options'
	@echo '  campaign     run the rest of CI: sanitizers, compatibility and lint'
	@echo '  extended     repeat tests in the configurations that CI omits'
	@echo '  soak         run randomized tests and fuzzers until interrupted, or for HOURS=n'
	@echo '  bench-data   measure copies between sites, SQL, training and start-up (needs root)'
	@echo '  bench        measure keys and values'
	@echo '  bench-large  measure 50 million rows and 1,000 simulated nodes'
	@echo '  bench-page   run these three, which update docs/reference/performance.md'
	@echo '  bench-features  measure individual features and update bench/results'
	@echo '  bench-ageing    age a mesh by 730 days, or fewer with ARGS=--days=N'
	@echo '  bench-links     measure slow and distant links (needs root)'
	@echo '  bench-ml     compare the ML features with other libraries'
	@echo '  python       build the Python package in $(O)/python; python-check tests it'
	@echo '  docs         build the manual as a site with search in $(O)/site'
	@echo '  install      install into $$DESTDIR$$PREFIX (PREFIX=$(PREFIX)); uninstall reverses it'
	@echo '  install-lib  install only the core library, its headers and the manual'
	@echo '  install-ml   the same, and libmeshsync-ml'
	@echo '  deb          build Debian packages in $(O)/deb'
	@echo '  image        build the OCI image $(O)/image/meshnode.tar'
	@echo '  aarch64      cross-compile into build/aarch64; CROSS=aarch64 does so for one goal'
	@echo '  images       build the OCI image for this machine and for aarch64'
	@echo '  wheels       build manylinux_2_28 wheels for x86-64 and aarch64 in build/wheels'
	@echo '  packaging    test the packages, the image and the Helm chart; needs root'
	@echo '  dist         create the reproducible archive $(O)/meshsync-$(VERSION).tar.gz'
	@echo '  deps         install missing Debian packages with apt-get'
	@echo '  asan, ubsan, tsan, valgrind   run the tests under that tool'
	@echo '  fuzz         run each fuzzer for FUZZ_SECONDS (default 60)'
	@echo '  coverage     report line and branch coverage of the core in $(O)/coverage'
	@echo '  tidy         check the project rules: layering, sizes, banned calls and terms'
	@echo '  lint         run tidy, clang-format, ruff, clang-tidy and cppcheck'
	@echo '  format       format the sources with clang-format'
	@echo '  abi-accept   record the current public API as the accepted one'
	@echo '  clean        remove build/'
	@echo 'Variables: CC CFLAGS CPPFLAGS LDFLAGS PKG_CONFIG PREFIX DESTDIR libdir includedir O JOBS'
	@echo '           V=1 (show commands) WERROR=0|1 FLAVOUR=plain|asan|ubsan|tsan|coverage|fuzz'
	@echo '           HTTP=0 (meshnode without its HTTP server) CCACHE= (no compiler cache)'
	@echo '           DRIVERS="s3 postgres" (only these drivers; the default is all of them)'

.PHONY: clean
clean:
	rm -rf build
