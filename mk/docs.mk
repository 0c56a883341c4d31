# SPDX-License-Identifier: Apache-2.0
# The manual as a site with search. clang parses the public headers for it, and meshnode lists the
# commands.

PACKAGES_docs := 'mkdocs>=1.6,<2' pymdown-extensions pygments 'griffelib>=2,<3'
PACKAGES_docs += markdown-it-py  # The test compares the site with this renderer.
$(O)/venv-docs/packages: mk/docs.mk

.PHONY: docs
docs: $(O)/venv-docs/packages
	@+$(SUBMAKE) meshnode
	@MESHNODE=$(abspath $(O))/meshnode $(O)/venv-docs/bin/mkdocs build --site-dir $(abspath $(O))/site
	@echo 'Open file://$(abspath $(O))/site/index.html'
