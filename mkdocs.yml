# The manual as a site: `scripts/docs` serves it, and `scripts/check` builds it.
site_name: image-processor
strict: true
hooks: [scripts/lib/docs_site.py]
theme:
  name: material
  font: false # would come from another host
  features: [content.code.copy, navigation.footer, search.highlight]
markdown_extensions: [pymdownx.superfences, sane_lists, tables, toc]
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

# The hook puts files from outside docs/ below repository/, if a page links to them.
not_in_nav: /repository/
nav:
  - Home: index.md
  - Concepts: concepts.md
  - Recipes: recipes.md
  - Start:
      - Install: guides/install.md
      - First steps: guides/first-steps.md
      - Process a folder: guides/push.md
      - The web page: guides/page.md
      - Run it on one server: guides/one-server.md
      - Run it without a disk: guides/platforms.md
  - Get pictures in:
      - Tickets, direct uploads and URLs: guides/uploads.md
      - Upload widgets: guides/widgets.md
      - Import a collection: guides/import.md
      - Export your pictures: guides/export.md
      - Tags and keys: guides/tags.md
      - Captions and dates: guides/captions.md
  - Show pictures:
      - By path: guides/sources.md
      - A picture is slow or wrong: guides/slow.md
      - By link: guides/links.md
      - Change sizes and repair pictures: guides/remake.md
      - Private pictures: guides/private.md
      - Take a picture down: guides/takedown.md
      - Erase an account or a user: guides/erase.md
      - Put a title on a picture: guides/text.md
      - PDFs, videos and camera raw files: guides/video.md
      - Move from imgproxy, thumbor or imgix: guides/move.md
      - Move from Cloudinary: guides/cloudinary.md
      - A step of your own: guides/plugins.md
  - Connect:
      - Events: guides/events.md
      - Webhooks: guides/webhooks.md
      - Test your application: guides/testing.md
      - Use a CDN: guides/cdn.md
      - Django: guides/django.md
      - Next.js: guides/nextjs.md
      - Astro, Nuxt and SvelteKit: guides/unpic.md
      - Logins and API keys: guides/login.md
      - Your S3 bucket: guides/s3.md
      - Your PostgreSQL: guides/postgresql.md
  - Reference:
      - reference/api.md
      - reference/processing.md
      - reference/visibility.md
      - reference/parameters.md
      - reference/imgproxy.md
      - reference/thumbor.md
      - reference/cloudinary.md
      - reference/cloudinary-api.md
      - reference/errors.md
      - Python client: repository/client/README.md
      - JavaScript client: repository/client/js/README.md
      - reference/commands.md
      - reference/configuration.md
      - reference/performance.md
      - Benchmarks: repository/bench/README.md
      - reference/compatibility.md
  - Operations:
      - operations/deployment.md
      - operations/kubernetes.md
      - operations/more-workers.md
      - operations/machines.md
      - operations/proxy.md
      - operations/brokers.md
      - operations/limits.md
      - operations/scaling.md
      - operations/runbook.md
      - operations/backup.md
      - operations/upgrading.md
      - operations/observability.md
      - operations/reliability.md
      - operations/security.md
      - operations/pillow.md
  - Project:
      - architecture.md
      - repository/CONTRIBUTING.md
      - repository/CHANGELOG.md
      - repository/SECURITY.md
