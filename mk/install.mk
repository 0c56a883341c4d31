# SPDX-License-Identifier: Apache-2.0
# pkg-config and CMake files, install, uninstall, dist.

# make would split such a path, and install or delete files under each part.
ifneq ($(filter install% uninstall,$(MAKECMDGOALS)),)
$(foreach name,DESTDIR PREFIX bindir libdir includedir mandir docdir pkgconfigdir, \
    $(if $(word 2,$($(name))),$(error $(name) contains a space; use a symbolic link to it)))
endif

# The files that tell a program's build where the library is, and with what.
FILL = sed -e 's|@PREFIX@|$(abspath $(PREFIX))|' -e 's|@LIBDIR@|$(abspath $(libdir))|' \
    -e 's|@INCLUDEDIR@|$(abspath $(includedir))|' -e 's|@VERSION@|$(VERSION)|' \
    -e 's|@SOVERSION@|$(SOVERSION)|' -e 's|@MSGPACK_PC@|$(MSGPACK_PC)|' \
    -e 's|@UV_PRIVATE_PC@|$(UV_PRIVATE_PC)|' -e 's|@DEP_LIBS@|$(DEP_LIBS)|' \
    -e 's|@ML_LIBS@|$(ML_LIBS)|' -e 's|@LMDB_PC@|$(LMDB_PC)|' \
    -e 's|@LMDB_LIBS@|$(if $(LMDB_PC),, -llmdb)|'
PC_FILES := meshsync.pc $(if $(SIM_SOURCES),meshsync-sim.pc)
CMAKE_FILES := meshsync-config.cmake meshsync-config-version.cmake
CMAKE_DIR := cmake/meshsync
# The folder for the files that depend on PREFIX. The package build uses one of its own.
GENERATED := $(O)

# Regenerated when PREFIX or another installation folder changes.
$(GENERATED)/%.pc: pkgconfig/%.pc.in $(O)/config.mk FORCE
	@$(FILL) $< | cmp -s - $@ || $(FILL) $< >$@
$(GENERATED)/$(CMAKE_DIR)/%.cmake: cmake/%.cmake.in $(O)/config.mk FORCE
	@mkdir -p $(@D)
	@$(FILL) $< | cmp -s - $@ || $(FILL) $< >$@

.PHONY: pc installed-files install install-lib install-ml uninstall dist
pc: $(addprefix $(GENERATED)/,$(PC_FILES) meshsync-ml.pc) \
    $(addprefix $(GENERATED)/$(CMAKE_DIR)/,$(CMAKE_FILES) meshsync-ml.cmake)

# Installed with the repository's layout, so that the README's links work.
DOCUMENTS := README.md CHANGELOG.md CONTRIBUTING.md LICENSE $(wildcard bench/results/*.md) \
    $(wildcard docs/*.md docs/*/*.md docs/*/*/*.md docs/*/*.svg docs/*/*.png) lib/README.md \
    $(wildcard examples/*.md examples/*.c examples/*.cpp examples/*.mjs examples/*.py)
# Each folder precedes its parent, so that uninstall can remove them in this order.
DOCUMENT_DIRS = $(addprefix $(docdir)/,$(sort $(dir $(wildcard docs/*/*/*.md))) \
    $(sort $(dir $(wildcard docs/*/*.md))) docs examples bench/results bench lib)

LDCONFIG = if [ -z "$(DESTDIR)" ] && [ "$$(id -u)" -eq 0 ]; then ldconfig 2>/dev/null || :; fi

# 'make install' copies nothing unless everything could be built.
install-lib: $(if $(filter install,$(MAKECMDGOALS)),installed-files) lib pc
	$(INSTALL) -d $(addprefix $(DESTDIR),$(libdir)/$(CMAKE_DIR) $(pkgconfigdir) \
	    $(includedir)/meshsync $(DOCUMENT_DIRS))
	$(INSTALL) -m 644 $(filter-out $(ML_HEADERS),$(PUBLIC_HEADERS)) $(DESTDIR)$(includedir)/meshsync
	$(INSTALL) -m 644 $(STATIC) $(SIM_STATIC) $(DESTDIR)$(libdir)
	$(INSTALL) -m 755 $(O)/$(SHARED_FILE) $(DESTDIR)$(libdir)
	ln -sf $(SHARED_FILE) $(DESTDIR)$(libdir)/$(SONAME)
	ln -sf $(SONAME) $(DESTDIR)$(libdir)/libmeshsync.so
	$(INSTALL) -m 644 $(addprefix $(GENERATED)/,$(PC_FILES)) $(DESTDIR)$(pkgconfigdir)
	$(INSTALL) -m 644 $(addprefix $(GENERATED)/$(CMAKE_DIR)/,$(CMAKE_FILES)) \
	    $(DESTDIR)$(libdir)/$(CMAKE_DIR)
	@for file in $(DOCUMENTS); do \
	    $(INSTALL) -m 644 $$file $(DESTDIR)$(docdir)/$$file || exit 1; done
	@$(LDCONFIG)

install-ml: install-lib ml
	$(INSTALL) -m 644 $(ML_HEADERS) $(DESTDIR)$(includedir)/meshsync
	$(INSTALL) -m 644 $(ML_STATIC) $(DESTDIR)$(libdir)
	$(INSTALL) -m 755 $(O)/$(ML_SHARED_FILE) $(DESTDIR)$(libdir)
	ln -sf $(ML_SHARED_FILE) $(DESTDIR)$(libdir)/$(ML_SONAME)
	ln -sf $(ML_SONAME) $(DESTDIR)$(libdir)/libmeshsync-ml.so
	$(INSTALL) -m 644 $(GENERATED)/meshsync-ml.pc $(DESTDIR)$(pkgconfigdir)
	$(INSTALL) -m 644 $(GENERATED)/$(CMAKE_DIR)/meshsync-ml.cmake $(DESTDIR)$(libdir)/$(CMAKE_DIR)
	@$(LDCONFIG)

installed-files: require-drivers lib ml pc meshnode drivers $(GENERATED)/meshnode.1

install: installed-files install-ml
	$(INSTALL) -d $(DESTDIR)$(bindir) $(DESTDIR)$(mandir)/man1
	$(INSTALL) -m 755 $(O)/meshnode $(DRIVER_PROGRAMS) $(DESTDIR)$(bindir)
	$(INSTALL) -m 644 $(GENERATED)/meshnode.1 $(DESTDIR)$(mandir)/man1

# meshnode prints its own manual page. If this machine cannot run the result of the build, name a
# meshnode of the same release that it can run.
MAN_MESHNODE ?= $(EMULATOR) $(O)/meshnode
$(GENERATED)/meshnode.1: meshnode $(EMULATOR) FORCE
	@$(MAN_MESHNODE) help --man >$@ || { echo 'meshsync: cannot run meshnode for its manual' \
	    'page; set MAN_MESHNODE to a meshnode that runs on this machine' >&2; exit 1; }
	@echo 'The manual is in $(docdir).' | sed 's/-/\\-/g' >>$@

uninstall:
	rm -f $(addprefix $(DESTDIR)$(includedir)/meshsync/,$(notdir $(PUBLIC_HEADERS)))
	rm -f $(addprefix $(DESTDIR)$(libdir)/,libmeshsync.a libmeshsync-sim.a $(SHARED_FILE) \
	    $(SONAME) libmeshsync.so $(addprefix $(CMAKE_DIR)/,$(CMAKE_FILES)))
	rm -f $(addprefix $(DESTDIR)$(libdir)/,libmeshsync-ml.a $(ML_SHARED_FILE) $(ML_SONAME) \
	    libmeshsync-ml.so $(CMAKE_DIR)/meshsync-ml.cmake)
	rm -f $(addprefix $(DESTDIR)$(pkgconfigdir)/,$(PC_FILES) meshsync-ml.pc)
	rm -f $(addprefix $(DESTDIR)$(docdir)/,$(DOCUMENTS))
	rm -f $(DESTDIR)$(bindir)/meshnode $(DESTDIR)$(mandir)/man1/meshnode.1
	rm -f $(addprefix $(DESTDIR)$(bindir)/meshnode-,$(DRIVERS_KNOWN))
	rmdir $(addprefix $(DESTDIR),$(includedir)/meshsync $(libdir)/$(CMAKE_DIR) \
	    $(DOCUMENT_DIRS) $(docdir)) 2>/dev/null || :

# The committed tree, nothing of the working folder: the same commit gives the same bytes.
DIST := meshsync-$(VERSION)
dist:
	@test -e .git || { echo 'meshsync: make dist needs a git clone' >&2; exit 1; }
	@mkdir -p $(O)
	git archive --format=tar --prefix=$(DIST)/ HEAD | gzip -9n >$(O)/$(DIST).tar.gz
	cd $(O) && sha256sum $(DIST).tar.gz >$(DIST).tar.gz.sha256
