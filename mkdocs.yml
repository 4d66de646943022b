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
  - Install: guides/install.md
  - Resize a site's pictures:
      - By path: guides/sources.md
      - Recipes: recipes.md
      - Use a CDN: guides/cdn.md
  - Take uploads:
      - First steps: guides/first-steps.md
      - Let your users upload: guides/uploads.md
      - Avatars: guides/avatar.md
      - By link: guides/links.md
      - Webhooks: guides/webhooks.md
  - Run it:
      - One server: guides/one-server.md
      - The full stack: operations/deployment.md
      - operations/backup.md
      - operations/runbook.md
      - operations/upgrading.md
  - Other tasks:
      - Pictures:
          - A picture is slow or wrong: guides/slow.md
          - Put a title on a picture: guides/text.md
          - PDFs, videos and camera raw files: guides/video.md
          - A step of your own: guides/plugins.md
      - Your library:
          - The web page: guides/page.md
          - Tags and keys: guides/tags.md
          - Captions and dates: guides/captions.md
          - Process a folder: guides/push.md
          - Import a collection: guides/import.md
          - Export your pictures: guides/export.md
          - Change sizes and repair pictures: guides/remake.md
      - Who sees what:
          - Private pictures: guides/private.md
          - Keep records: guides/records.md
          - Take a picture down: guides/takedown.md
          - Erase an account or a user: guides/erase.md
          - Logins and API keys: guides/login.md
      - Applications:
          - Events: guides/events.md
          - Documents and OCR: guides/documents.md
          - Test your application: guides/testing.md
          - Upload widgets: guides/widgets.md
          - Django: guides/django.md
          - Next.js: guides/nextjs.md
          - Astro, Nuxt and SvelteKit: guides/unpic.md
      - Leave another service:
          - Move from imgproxy, thumbor or imgix: guides/move.md
          - Move from Cloudinary: guides/cloudinary.md
      - Other ways to run it:
          - Run it without a disk: guides/platforms.md
          - operations/kubernetes.md
          - operations/more-workers.md
          - operations/machines.md
          - operations/proxy.md
          - Your S3 bucket: guides/s3.md
          - Your PostgreSQL: guides/postgresql.md
          - operations/brokers.md
          - operations/upgrading-from-1.md
  - Reference:
      - concepts.md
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
  - For operators:
      - operations/limits.md
      - operations/scaling.md
      - operations/observability.md
      - operations/reliability.md
      - operations/security.md
      - operations/pillow.md
  - Project:
      - architecture.md
      - repository/CONTRIBUTING.md
      - repository/CHANGELOG.md
      - repository/SECURITY.md
