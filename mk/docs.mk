# SPDX-License-Identifier: Apache-2.0
# The manual as a site with search. It needs clang, which parses the public headers.

PACKAGES_docs := 'mkdocs>=1.6,<2' pymdown-extensions pygments 'griffelib>=2,<3'
PACKAGES_docs += markdown-it-py  # The test compares the site with this renderer.
$(O)/venv-docs/packages: mk/docs.mk

.PHONY: docs
docs: $(O)/venv-docs/packages
	@$(O)/venv-docs/bin/mkdocs build --site-dir $(abspath $(O))/site
	@echo 'Open file://$(abspath $(O))/site/index.html'
