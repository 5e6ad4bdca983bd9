# For `make site`. site.py adds the pages and the menu.
site_name: halo-forge
site_dir: ../../site
strict: true
use_directory_urls: false
extra_css: [site.css]

theme:
  name: material
  font: false  # no request leaves the site
  features: [content.code.copy, navigation.indexes, navigation.tabs, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: black}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: black}

markdown_extensions:
  - mdx_truly_sane_lists  # nests lists by two spaces, as GitHub does
  - pymdownx.superfences
  - toc: {permalink: true, toc_depth: 3}

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
