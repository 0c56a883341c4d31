# SPDX-License-Identifier: Apache-2.0
# The site that 'make docs' builds. Its navigation comes from the index, docs/README.md.
site_name: meshsync
site_dir: build/site
strict: true
use_directory_urls: false  # Links must work without a web server.
hooks: [mk/site/hooks.py]
theme:
  name: null
  custom_dir: mk/site/theme
  include_search_page: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
markdown_extensions:
  - sane_lists
  - pymdownx.superfences
  - pymdownx.highlight
  - toc:
      anchorlink: true
